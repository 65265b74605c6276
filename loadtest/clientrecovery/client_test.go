// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"testing"
	"time"
)

func at(second int64) time.Time { return time.Unix(second, 0) }

// newClient returns a client whose records were due at the seconds 0 to 3.
func newClient(began int64) *client {
	c := &client{schedule: newSchedule()}
	for second := range int64(4) {
		c.schedule.add(at(second))
	}
	c.begin(at(began))
	return c
}

func wantOutcome(t *testing.T, c *client, count int, now int64, want Outcome) {
	t.Helper()
	got, _ := c.finish(count, at(now))
	if got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestOnePartitionDoesNotHideAStuckOne(t *testing.T) {
	c := newClient(0)
	c.consumed(1, 0, at(0))
	for offset := range 4 {
		c.consumed(0, offset, at(int64(offset)))
	}
	wantOutcome(t, c, 4, 60, Outcome{Pause: 59 * time.Second, Stuck: true, Records: 5})
}

func TestPauseCountsFromTheStartOfTheClient(t *testing.T) {
	c := newClient(10)
	c.acknowledged(0, at(11))
	c.acknowledged(1, at(13))
	wantOutcome(t, c, 1, 60, Outcome{Pause: 3 * time.Second, Records: 2})
}

func TestConsumerThatSkipsAndRepeats(t *testing.T) {
	c := newClient(0)
	c.consumed(0, 3, at(3))
	c.consumed(0, 3, at(3))
	wantOutcome(t, c, 0, 3, Outcome{Records: 1, Lost: 3, Duplicated: 1})
}

func TestAcknowledgedRecordsMustBeInTheLogOnce(t *testing.T) {
	log := map[record]int{{"a", 0, 0}: 1, {"a", 0, 1}: 3, {"b", 1, 0}: 1, {"a", 0, 2}: 1}
	var got Outcome
	got.verify("a", [partitions]int{2, 1}, log)
	if want := (Outcome{Lost: 1, Duplicated: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestFailedRecordIsNotLost(t *testing.T) {
	f := func(log map[record]int, want int) {
		t.Helper()
		c := newClient(0)
		c.acknowledged(0, at(0))
		c.fail("record 1 is too large")
		c.acknowledged(0, at(2))
		got, acknowledged := c.finish(0, at(3))
		got.verify("a", acknowledged, log)
		if got.Lost != want || got.Error == "" {
			t.Errorf("log %v: %+v, want an error and %d lost", log, got, want)
		}
	}
	f(map[record]int{{"a", 0, 0}: 1, {"a", 0, 2}: 1}, 0)
	f(map[record]int{{"a", 0, 0}: 1}, 1)
}
