// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/upstream/login"
)

// A row has about 600 bytes. With the copy of the metadata that kgo keeps, it would have 1,700.
func TestMemoryOfATable(t *testing.T) {
	const topics, mostBytesEach = 3000, 1000
	options := sim.Options{Brokers: 3}
	configs := map[string]string{"retention.ms": "-1"} // Without it, kfake searches all other topics for each new one.
	for i := range topics {
		options.Topics = append(options.Topics, sim.Topic{
			Name: fmt.Sprint("topic-", i), Records: sim.NoRecords, Configs: configs, Partitions: []*tierlog.Log{tierlog.New(0)},
		})
	}
	cluster, err := sim.New(options)
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	client, err := bootstrap.Open(t.Context(), cluster.Addresses(), login.Flags{}, bootstrap.Options{ClientID: "test", Software: "1", Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	heap := func() int64 {
		runtime.GC()
		runtime.GC() // The second one empties the pools.
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heap()
	table, err := locate(t.Context(), client, nil)
	if err != nil {
		t.Fatal(err)
	}
	if each := (heap() - before) / topics; len(table.rows) != topics || each > mostBytesEach {
		t.Errorf("%d rows of %d bytes, want %d of at most %d", len(table.rows), each, topics, mostBytesEach)
	}
}
