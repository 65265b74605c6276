// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/tierlog"
)

// attempt appends the records of an attempt to copy the offsets 300 to 399 of partition 0, with the later states.
func (c *cluster) attempt(broker int32, second int64, states ...int8) {
	s := tierlog.RemoteSegment{
		Topic: "t", Start: 300, End: 399, Epochs: []tierlog.EpochStart{{Offset: 300}}, Author: &tierlog.Author{Broker: broker, Time: second * 1000},
	}
	s.ID[1] = byte(len(c.records))
	c.records = append(c.records, s.Record())
	for _, state := range states {
		c.records = append(c.records, s.Update(state))
	}
}

func (c *cluster) readTo(t *testing.T, tail *Tail, deep bool) error {
	wanted := func(yield func(ID, bool) bool) { yield(ID{}, deep) }
	return tail.Read(t.Context(), broker{c, 1}, func(node int32) kmsg.Requestor { return broker{c, node} }, wanted)
}

func (c *cluster) read(t *testing.T, tail *Tail) (Copies, error) {
	err := c.readTo(t, tail, true)
	copies, ok := tail.Copies(ID{})
	if ok != (err == nil) {
		t.Errorf("found: %t, but the error is %v", ok, err)
	}
	for _, of := range tail.sources { // The test's records are from 1970.
		of.asked = 0
	}
	copies.segment = [16]byte{}
	copies.Size, copies.TookSize, copies.Took = 0, 0, 0
	return copies, err
}

// A shallow tail cannot tell that a partition has no copy, and a deep one finds a copy that began long ago.
func TestTailDeepens(t *testing.T) {
	c, tail := newCluster(), &Tail{}
	c.attempt(1, 100)
	for range 2 * shallowRecords {
		c.records = append(c.records, nil)
	}
	err := c.readTo(t, tail, false)
	if _, ok := tail.Copies(ID{}); ok || err != nil || c.fetches != shallowRecords {
		t.Errorf("found: %t, %v after %d records; want nothing after %d", ok, err, c.fetches, shallowRecords)
	}
	if got, err := c.read(t, tail); !got.Covers(300) || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

// A copy that appears while the topic is followed is new, even if the broker's clock is far behind.
func TestTailCorrectsTheClock(t *testing.T) {
	c, tail := newCluster(), &Tail{}
	earliest := time.Now().Add(-maxWriteTime).UnixMilli()
	if err := c.readTo(t, tail, true); err != nil {
		t.Fatal(err)
	}
	c.attempt(1, 100)
	if got, err := c.read(t, tail); got.Since < earliest || err != nil {
		t.Errorf("%+v, %v; want a copy since %d or later", got, err, earliest)
	}
}

func TestTail(t *testing.T) {
	c, tail := newCluster(), &Tail{}
	f := func(what string, want Copies) {
		t.Helper()
		want.Start, want.End = 300, 399
		got, err := c.read(t, tail)
		if got.Usual = 0; got != want || err != nil {
			t.Errorf("%s: %+v, %v\nwant %+v", what, got, err, want)
		}
	}
	c.attempt(1, 100)
	f("one copy", Copies{Since: 100_000, Last: 100_000, Broker: 1})

	c.fetches = 0
	c.attempt(1, 130)
	c.records = append(c.records, c.records[len(c.records)-1], nil)
	f("another one, its repetition and a tombstone", Copies{Since: 100_000, Last: 130_000, Broker: 1, Failed: 1, Period: 30 * time.Second, Silent: true})
	if c.fetches != 3 {
		t.Errorf("%d records were fetched, want only the 3 new ones", c.fetches)
	}

	c.attempt(1, 160, tierlog.DeleteSegmentStarted, tierlog.DeleteSegmentFinished)
	f("a recorded failure", Copies{Since: 100_000, Last: 160_000, Broker: 1, Failed: 3, Period: 30 * time.Second, Outcome: Failed, Silent: true})
	c.attempt(2, 190)
	f("a new leader", Copies{Since: 100_000, Last: 190_000, Broker: 2})
	c.attempt(2, 4000, tierlog.CopySegmentFinished)
	f("success after a long pause", Copies{Since: 4_000_000, Last: 4_000_000, Broker: 2, Outcome: Finished})
}

// The records that a tail skips may have ended a copy.
func TestTailIsBounded(t *testing.T) {
	c, tail := newCluster(), &Tail{}
	c.attempt(1, 100)
	if got, err := c.read(t, tail); !got.Covers(300) || err != nil {
		t.Fatalf("%+v, %v", got, err)
	}
	for range TailRecords + 10 {
		c.records = append(c.records, c.records[2])
	}
	c.fetches = 0
	if got, err := c.read(t, tail); got != (Copies{}) || err != nil || c.fetches != TailRecords {
		t.Errorf("%+v, %v after %d records; want nothing after %d", got, err, c.fetches, TailRecords)
	}
}

func TestTailThatCannotRead(t *testing.T) {
	for want, change := range map[error]func(*cluster){
		kerr.TopicAuthorizationFailed: func(c *cluster) { c.code = kerr.TopicAuthorizationFailed.Code },
		ErrNoLeader:                   func(c *cluster) { c.leader = -1 },
		ErrUnreadable:                 func(c *cluster) { c.records = append(c.records, []byte{1, 0, 9}) },
	} {
		c := newCluster()
		change(c)
		if _, err := c.read(t, &Tail{}); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
