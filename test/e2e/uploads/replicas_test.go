// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var (
	replicated = flag.Int("replicated", 6, "partitions with three replicas that `tiergate replicas` reads")
	surveys    = flag.Int("surveys", 12, "how often it reads them while their logs change")
)

// Records are written, uploaded, expired and deleted, and leaders change, while the command runs.
func (f *fleet) testHealthyReplicas(t *testing.T) {
	const topic, busy = "replicated", 5 // the other partitions stay empty
	ctx := t.Context()
	must(t, f.cluster.CreateTopic(ctx, topic, int32(*replicated), brokers, map[string]string{
		"remote.storage.enable": "true", "segment.ms": "300", "local.retention.ms": "1000", "retention.ms": "4000",
	}))
	defer f.cluster.Admin().DeleteTopics(ctx, topic)
	run := func(address string) (out []byte, err error) {
		return exec.CommandContext(ctx, stand.Binary(), "replicas", "-b", address, "-t", topic).CombinedOutput()
	}
	allIntact := func(address string) {
		stand.Await(t, t.Context(), "intact replicas", func(context.Context) error {
			began := time.Now()
			out, err := run(address)
			if want := fmt.Sprintf("%[1]d replicas: %[1]d intact; 0 not in sync.\n", brokers**replicated); err != nil || !bytes.HasSuffix(out, []byte(want)) {
				return fmt.Errorf("output: %.2000s", out)
			}
			t.Logf("%d replicas in %v", brokers**replicated, time.Since(began))
			return nil
		})
	}
	direct := f.cluster.BootstrapServers()[0]
	allIntact(direct)

	client, err := f.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, err)
	defer client.Close()
	writing, stop := context.WithCancel(ctx)
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for i := int32(0); writing.Err() == nil; i++ {
			written, err := client.ProduceSync(writing, &kgo.Record{Topic: topic, Partition: i % busy}).First()
			if err == nil && i%(4*busy) == 0 {
				var before kadm.Offsets
				before.AddOffset(topic, written.Partition, written.Offset, -1)
				_, _ = f.cluster.Admin().DeleteRecords(writing, before) // it fails during a leader change
			}
			time.Sleep(10 * time.Millisecond) //nolint:forbidigo // It paces the records.
		}
	})
	for i := range int32(*surveys) {
		var order kadm.AlterPartitionAssignmentsReq
		order.Assign(topic, i%busy, []int32{1 + i%brokers, 1 + (i+1)%brokers, 1 + (i+2)%brokers})
		must(t, cluster.Prefer(ctx, f.cluster.Admin(), order))
		out, _ := run(direct) // a leader change may leave a replica unknown or suspect
		summary := string(out[bytes.LastIndexByte(bytes.TrimSpace(out), '\n')+1:])
		if strings.Contains(summary, "damaged") || !strings.Contains(summary, " replicas: ") {
			t.Fatalf("%.2000s", out)
		}
		t.Log(strings.TrimSpace(summary))
		time.Sleep(500 * time.Millisecond) //nolint:forbidigo // It paces the leader changes.
	}
	stop()
	writer.Wait()
	allIntact(kafka.Loopback(f.ports[0]))
}
