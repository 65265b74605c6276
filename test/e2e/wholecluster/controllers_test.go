// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package wholecluster

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// TestIsolatedController has a controller that is no broker, and whose node id is among those
// that a listener has ports for. Requests for controllers go through the brokers; the
// controller's own id and address, which a few responses carry, are no broker's.
func TestIsolatedController(t *testing.T) {
	stand.Tier(t, stand.Release)
	stand.NeedBrokers(t)
	for _, version := range stand.Repeats(kafka.Kafka41, kafka.Kafka43) {
		t.Run(version, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*kafka.WaitTimeout)
			defer cancel()
			const controller = 2
			var options []kafka.NodeOptions
			for id := range int32(nodes) {
				o := kafka.NodeOptions{NodeID: id + 1, Role: kafka.RoleBroker, Listeners: []kafka.Listener{{Name: clients, AdvertisedHost: brokerName(id + 1)}}}
				if o.NodeID == controller {
					o.Role = kafka.RoleController
				}
				options = append(options, o)
			}
			w := &whole{cluster: stand.Brokers(t, kafka.Options{Version: version, TieredStorage: kafka.TieredStorageOn, Logger: progress(), Nodes: options})}
			w = w.open(t, ctx, "auto")

			var seen dialer
			cl := w.franz(t, &seen, kgo.DefaultProduceTopic("isolated"), kgo.ConsumeTopics("isolated"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
			admin := kadm.NewClient(cl)
			admin.SetTimeoutMillis(int32(kafka.WaitTimeout.Milliseconds()))
			// The controller creates and alters; a broker forwards to it.
			_, err := admin.CreateTopic(ctx, 2, 2, nil, "isolated")
			must(t, err)
			_, err = admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("60000")}}, "isolated")
			must(t, err)
			must(t, cl.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr())
			wantValues(t, "records", consume(t, ctx, cl, 2), []string{"a", "b"})
			m, err := admin.BrokerMetadata(ctx)
			must(t, err)
			if ids := m.Brokers.NodeIDs(); !slices.Equal(ids, []int32{1, 3}) || m.Controller == controller {
				t.Errorf("brokers %v, controller %d; want 1 and 3, and one of them for the controller", ids, m.Controller)
			}
			w.compareControllers(t, ctx)
			w.compareQuorumTool(t, ctx)

			if found := seen.targets().elsewhere(w.allowed()); len(found) > 0 {
				t.Errorf("franz-go connected to %v, which are not tiergate", found)
			}
			for metric, want := range map[string]float64{"tiergate_upstream_nodes": 2, "tiergate_unmapped_nodes_total": 0} {
				if got, err := w.gate.Metric(ctx, metric); err != nil || got != want {
					t.Errorf("%s is %v (%v), want %v", metric, got, err, want)
				}
			}
		})
	}
}

// compareControllers compares what a broker says of controllers, directly and through
// tiergate: the address of the controller, and that a broker is not one (KIP-919).
func (w *whole) compareControllers(t *testing.T, ctx context.Context) {
	t.Helper()
	quorum := kmsg.NewPtrDescribeQuorumRequest()
	quorum.Version = 2
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{kmsg.NewDescribeQuorumRequestTopicPartition()}
	quorum.Topics = append(quorum.Topics, topic)
	controllers := kmsg.NewPtrDescribeClusterRequest()
	controllers.Version, controllers.EndpointType = 1, 2
	said := func(addr string) (nodes []kmsg.DescribeQuorumResponseNode, code int16) {
		conn, err := kafka.Dial(ctx, addr, "controllers")
		must(t, err)
		defer conn.Close()
		resp, err := conn.Request(ctx, quorum)
		must(t, err)
		cluster, err := conn.Request(ctx, controllers)
		must(t, err)
		return resp.(*kmsg.DescribeQuorumResponse).Nodes, cluster.(*kmsg.DescribeClusterResponse).ErrorCode
	}
	wantNodes, wantCode := said(w.cluster.Node(1).Address())
	nodes, code := said(w.nodeAddrs[1])
	if len(wantNodes) != 1 || wantNodes[0].NodeID != 2 || len(wantNodes[0].Listeners) != 1 || wantCode == 0 {
		t.Fatalf("the broker says %+v and error code %d, which shows nothing", wantNodes, wantCode)
	}
	if !reflect.DeepEqual(nodes, wantNodes) || code != wantCode {
		t.Errorf("controllers are %+v and error code %d, want %+v and %d", nodes, code, wantNodes, wantCode)
	}
}

// compareQuorumTool compares what kafka-metadata-quorum prints, but for the lines that
// change all the time.
func (w *whole) compareQuorumTool(t *testing.T, ctx context.Context) {
	t.Helper()
	printed := func(addr string) (string, targets) {
		c := watch(t, "MetadataQuorumCommand", jars(t, ctx).Command(kafka.Tool{
			Class: "org.apache.kafka.tools.MetadataQuorumCommand", Args: []string{"--bootstrap-server", addr, "describe", "--status"},
		}, t.TempDir()))
		var kept []string
		for line := range strings.Lines(c.wait(t, ctx)) {
			if name, _, _ := strings.Cut(line, ":"); slices.Contains([]string{"ClusterId", "LeaderId", "LeaderEpoch", "CurrentVoters"}, name) {
				kept = append(kept, line)
			}
		}
		return strings.Join(kept, ""), c.targets(t)
	}
	want, _ := printed(w.cluster.Node(1).Address())
	got, seen := printed(w.bootstrap)
	if got != want || !strings.Contains(got, "LeaderId:") || !strings.Contains(got, w.cluster.Node(2).ControllerAddress()) {
		t.Errorf("kafka-metadata-quorum prints\n%s\nwant\n%s", got, want)
	}
	if found := seen.elsewhere(w.allowed()); len(found) > 0 {
		t.Errorf("kafka-metadata-quorum connected to %v, which are not tiergate", found)
	}
}
