// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
)

// A transaction has all of its records or none, so one failed record aborts it. The next transaction commits again.
func TestFailedRecordAbortsItsTransaction(t *testing.T) {
	c, err := sim.New(sim.Options{Brokers: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.AddTopics(sim.Topic{Name: "t", Partitions: []*tierlog.Log{tierlog.New(0)}}); err != nil {
		t.Fatal(err)
	}
	commits := make(chan bool, 100)
	c.Kfake().ControlKey(kmsg.EndTxn.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.Kfake().KeepControl()
		commits <- req.(*kmsg.EndTxnRequest).Commit
		return nil, nil, false
	})

	spec := &Workload{Partitions: 1, RecordSize: 100, Batch: 1000, InFlight: 2, Transaction: 2, Idempotent: true, Acks: AcksAll, Compression: "none"}
	book := newLedger(1)
	p, err := newProducer(t.Context(), spec, access{bootstrap: c.Addresses()}, "t", 0, book, newMeter(closedLoop).gauge())
	if err != nil {
		t.Fatal(err)
	}
	defer p.client.Close()

	// transact sends a small record, and one of the given size.
	transact := func(size int, wantCommit bool, wantSent int64) {
		t.Helper()
		first, second := <-p.free, <-p.free
		first.record.Value = make([]byte, spec.RecordSize)
		second.record.Value = make([]byte, size)
		p.free <- first
		p.free <- second
		if err := p.begin(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		if _, err := p.transaction(t.Context(), nil, nil, kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		if len(commits) != 1 {
			t.Fatalf("%d EndTxn requests, want 1", len(commits))
		}
		if commit := <-commits; commit != wantCommit || book.sent() != wantSent {
			t.Errorf("with a record of %d bytes: commit %t, and %d records must arrive; want %t and %d", size, commit, book.sent(), wantCommit, wantSent)
		}
	}
	transact(100, true, 2)
	transact(2000, false, 2)
	transact(100, true, 4)

	if err := p.failure(); !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("the producer reports %v, want the error of the large record", err)
	}
	var aborted []uint64
	for number := range uint64(6) {
		if book.stream(0, 0).isAborted(number) {
			aborted = append(aborted, number)
		}
	}
	if want := []uint64{2, 3}; !slices.Equal(aborted, want) {
		t.Errorf("the records %v must not arrive, want %v", aborted, want)
	}
}
