// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package wholecluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/rig/kafka"
)

// testUpgrade upgrades the nodes from 4.1.1 to 4.3.0, one after the other, while clients
// work and request -6. In between, when one node is new and two are old, clients of each
// kind do all that they do.
func testUpgrade(t *testing.T, ctx context.Context, w *whole) {
	p := createPending(t, ctx, w, "upgraded")
	for partition := range int32(pendingPartitions) {
		// Something uploaded, something not, nothing that moves by itself.
		for range 2 + partition {
			p.appendSegment(t, ctx, partition)
		}
		p.awaitUpload(t, ctx, partition)
	}
	numbers := startNumbered(t, ctx, w, "upgraded")
	requested := startAskers(t, ctx, w, p.name, pendingPartitions, true)
	java := watch(t, "Java", w.java(t, ctx, "pending", w.bootstrap, p.name, fmt.Sprint(pendingPartitions)))

	for id := int32(1); id <= nodes; id++ {
		node := w.cluster.Node(id)
		must(t, node.Stop(ctx))
		must(t, node.SetVersion(ctx, kafka.Kafka43))
		must(t, node.Start(ctx))
		numbers.awaitProgress(t, ctx)
		requested.awaitRounds(t, ctx)
		// The leaders are back among all, so that every node gets requests.
		w.moveLeaders(t, ctx, shifted(int(id), pendingPartitions, p.name))
		for partition := range int32(pendingPartitions) {
			p.awaitUpload(t, ctx, partition) // a leader that was restarted reads in the background what is uploaded
		}
		requested.awaitRounds(t, ctx)
		t.Run(fmt.Sprintf("node %d of %d upgraded", id, nodes), func(t *testing.T) { testWhoAnswers(t, ctx, w, p.name) })
		if id == 1 {
			t.Run("calls", func(t *testing.T) { testCalls(t, ctx, w, "mixed") })
		}
	}
	numbers.end(t)
	java.end(t)
	checkJavaResponses(t, requested, java.wait(t, ctx))
	w.checkTargets(t, "Java, asking for -6", java.targets(t))
	reportResponses(t, requested.end(t))
	finalizeMetadata(t, ctx, w)
}

// testWhoAnswers asks each node for -6 through a tiergate of its own and counts what that
// one with responses from lookups: the requests to the older nodes, and no others.
func testWhoAnswers(t *testing.T, ctx context.Context, w *whole, topic string) {
	const requests = 5
	w = w.open(t, ctx, "auto")
	older := 0
	// The newest first, so that what a native broker got is counted when the last is.
	for id := int32(1); id <= nodes; id++ {
		a := &asker{askers: &askers{whole: w, topic: topic, partitions: pendingPartitions}, nodeID: id, spans: make([][]span, pendingPartitions)}
		must(t, a.open(ctx))
		if want := w.cluster.Node(id).Version() == kafka.Kafka43; a.native != want {
			t.Errorf("node %d of Kafka %s is native: %v, want %v", id, w.cluster.Node(id).Version(), a.native, want)
		}
		if !a.native {
			older++
		}
		for range requests {
			got, err := a.send(ctx, a.through)
			must(t, err)
			want, err := a.own(ctx)
			must(t, err)
			if fmt.Sprint(got) != fmt.Sprint(want.pending) {
				t.Errorf("node %d (native %v): tiergate answers %v, the node itself %v", id, a.native, got, want.pending)
			}
		}
		a.close()
	}
	var responded float64
	waiting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	must(t, kafka.Poll(waiting, "metrics of tiergate", func(ctx context.Context) error {
		all, err := w.gate.Metric(ctx, "tiergate_frames_total", `api="ListOffsets",direction="requests"`)
		if err == nil && all < nodes*requests {
			err = fmt.Errorf("%v requests counted", all)
		}
		if err == nil {
			responded, err = w.gate.Metric(ctx, "tiergate_pending_upload_seconds_count")
		}
		if err == nil && responded < float64(older*requests) {
			err = fmt.Errorf("%v with responses from lookups, of %d to older nodes", responded, older*requests)
		}
		return err
	}))
	if responded != float64(older*requests) {
		t.Errorf("tiergate made %v responses from lookups, want %d: those to the %d older nodes", responded, older*requests, older)
	}
	t.Logf("%d of %d requests with responses from lookups, those to %d older nodes", int(responded), nodes*requests, older)
}

// checkJavaResponses compares what the Java client was answered, over the whole upgrade on
// one Admin, with what nodes themselves said at that time.
func checkJavaResponses(t *testing.T, requested *askers, out string) {
	t.Helper()
	results := 0
	for line := range strings.Lines(out) {
		var began, ended int64
		var partition int32
		var got result
		if _, err := fmt.Sscan(line, &began, &ended, &partition, &got.Offset, &got.Epoch); err != nil {
			t.Fatalf("the Java client says %q: %v", line, err)
		}
		results++
		if !requested.saidAround(partition, got, time.UnixMilli(began), time.UnixMilli(ended)) {
			t.Errorf("the Java client was answered %v for partition %d, which no node said at the time", got.Position, partition)
		}
	}
	t.Logf("a Java client got %d responses over the upgrade", results)
	if results < 100 {
		t.Errorf("the Java client got %d responses in all", results)
	}
}

// finalizeMetadata ends the upgrade: metadata.version of the new release.
func finalizeMetadata(t *testing.T, ctx context.Context, w *whole) {
	t.Helper()
	versions, err := w.admin.ApiVersions(ctx)
	must(t, err)
	level := int16(0)
	versions.Each(func(v kadm.BrokerApiVersions) {
		for _, f := range v.Raw().SupportedFeatures {
			if f.Name == "metadata.version" {
				level = f.MaxVersion
			}
		}
	})
	must(t, w.cluster.SetFeature(ctx, "metadata.version", level))
}
