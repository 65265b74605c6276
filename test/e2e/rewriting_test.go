// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/addresses"
	"tiergate/test/kit/recorder"
)

// testRewriting has ordinary clients talk through the listener that rewrites addresses.
// They must find everything, and never be given an address of the broker.
func testRewriting(t *testing.T, ctx context.Context, s *rig, versions ...string) {
	testControllersStay(t, ctx, s)
	franzTraffic(t, ctx, s.rewriteA.Address(), "rewriting-franz-go")
	for _, v := range versions {
		javaTraffic(t, ctx, jars(t, ctx, v), s.rewriteA.Address(), "rewriting-java-"+v)
	}
	advertised := make(map[string]int)
	frames := 0
	for _, r := range []*recorder.Recorder{s.rewriteA, s.rewriteNodeA} {
		must(t, r.AwaitEnd(ctx))
		frames += advertisedAddresses(t, r, advertised)
	}
	t.Logf("rewriting before Kafka %s, clients franz-go and Java %v: %d responses name %v",
		s.cluster.Jars().Version, versions, frames, advertised)
	if n := advertised[s.rewriteNodeA.Address()]; n == 0 || len(advertised) != 1 {
		t.Errorf("%v was advertised, want only %s", advertised, s.rewriteNodeA.Address())
	}
	if len(s.rewriteNodeA.Sessions()) == 0 {
		t.Error("no client followed the address that it was given")
	}
}

// testControllersStay requests the quorum, as kafka-metadata-quorum does: the addresses of
// controllers come as the broker gives them, also that of the node that is a broker too,
// and none counts as a broker without an address.
func testControllersStay(t *testing.T, ctx context.Context, s *rig) {
	t.Helper()
	quorum := kmsg.NewPtrDescribeQuorumRequest()
	quorum.Version = 2
	topic, partition := kmsg.NewDescribeQuorumRequestTopic(), kmsg.NewDescribeQuorumRequestTopicPartition()
	topic.Topic, topic.Partitions = "__cluster_metadata", append(topic.Partitions, partition)
	quorum.Topics = append(quorum.Topics, topic)
	nodes := func(addr string) []kmsg.DescribeQuorumResponseNode {
		conn := dial(t, ctx, addr)
		resp, err := conn.Request(ctx, quorum)
		must(t, err)
		conn.Close() // the recorder waits for the end of all sessions
		return resp.(*kmsg.DescribeQuorumResponse).Nodes
	}
	want := nodes(s.cluster.Node(nodeID).Address())
	got := nodes(s.rewriteA.Address())
	if len(want) == 0 || len(want[0].Listeners) == 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("nodes of the quorum are %+v, want %+v", got, want)
	}
	unmapped, err := s.gate.Metric(ctx, "tiergate_unmapped_nodes_total")
	must(t, err)
	if unmapped != 0 {
		t.Errorf("%v nodes without an address were counted, want none", unmapped)
	}
}

// advertisedAddresses counts the brokers' addresses in all responses that clients got, and returns the number of responses.
// It leaves out the controllers, and the port -1 or 0 of a coordinator that was not found.
func advertisedAddresses(t *testing.T, r *recorder.Recorder, advertised map[string]int) (responses int) {
	t.Helper()
	for _, session := range r.Sessions() {
		exchanges, err := session.Exchanges()
		must(t, err)
		for _, e := range exchanges {
			if e.Response == nil {
				continue
			}
			responses++
			resp, err := kafka.DecodeResponse(e.Key(), e.Version(), e.Response)
			if err != nil {
				t.Errorf("%v: %v", e, err)
				continue
			}
			for _, a := range addresses.In(resp) {
				if a.Port > 0 && e.Key() != int16(kmsg.DescribeQuorum) {
					advertised[a.String()]++
				}
			}
		}
	}
	return responses
}
