// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"cmp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCommitBeforeThePartitionsAreStored(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()

	// The client partitions all waiting records before it stores the partitions, so the blocker holds that back.
	blocker := &kgo.Record{Topic: "orders"}
	release := make(chan struct{})
	partitioner := kgo.BasicConsistentPartitioner(func(string) func(*kgo.Record, int) int {
		return func(r *kgo.Record, _ int) int {
			if r == blocker {
				<-release
				return -1 // This fails the record, so that it is no part of the transaction.
			}
			return 0
		}
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.TransactionalID("t"), kgo.RecordPartitioner(partitioner))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	buffered := make(chan struct{})
	var committed atomic.Bool
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		<-buffered
		if end, ok := req.(*kmsg.EndTxnRequest); ok {
			committed.Store(end.Commit)
		}
		return nil, nil, false
	})
	acknowledged := make(chan error, 1)
	client.Produce(t.Context(), &kgo.Record{Topic: "orders"}, func(_ *kgo.Record, err error) { acknowledged <- err })
	client.Produce(t.Context(), blocker, nil)
	close(buffered)
	produceErr := <-acknowledged

	time.AfterFunc(100*time.Millisecond, func() { close(release) })
	endErr := EndTransaction(t.Context(), client, "orders", kgo.TryCommit)
	if err := cmp.Or(produceErr, endErr); err != nil || !committed.Load() {
		t.Errorf("error %v, committed: %t; want a commit", err, committed.Load())
	}
}
