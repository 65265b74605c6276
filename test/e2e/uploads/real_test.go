// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var silence = flag.Duration("silence", 30*time.Second, "how long one broker responds to nothing")

var version = flag.String("kafka", kafka.Kafka41, "the version of the brokers, 3.9 or later")

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }

// Each topic has one partition on each broker.
const (
	brokers = 3
	// uploaded has closed records in remote storage only, and open ones in its active segment.
	uploaded     = "uploaded"
	closed, open = 20, 10
	// fresh has open records and no upload, so its -6 needs the topic's config from some broker.
	fresh = "fresh"
)

// fleet is tiergate with its monitor in front of real brokers.
type fleet struct {
	cluster *kafka.Cluster
	gate    *stand.Gate
	ports   []int                      // tiergate's: the bootstrap port, then one for each node
	leads   map[string]map[int32]int32 // partitions, by topic and leader
}

func TestUploadsOfRealBrokers(t *testing.T) {
	stand.Tier(t, stand.Suite)
	f := newFleet(t)
	t.Run("one broker is silent", f.testSilentBroker)
	t.Run("timestamps in the future", f.testKept)
	t.Run("healthy replicas", f.testHealthyReplicas)
	t.Run("a leader does not know what is uploaded", f.testUnawareLeader)
}

func newFleet(t *testing.T) *fleet {
	t.Helper()
	properties := kafka.Undisturbed()
	properties["broker.session.timeout.ms"] = "600000" // the silent broker stays in the broker list
	f := &fleet{leads: map[string]map[int32]int32{}, cluster: stand.Brokers(t, kafka.Options{
		Version: *version, TieredStorage: kafka.TieredStorageOn, HeapMiB: 256, Properties: properties,
		Nodes: []kafka.NodeOptions{{NodeID: 1}, {NodeID: 2, Role: kafka.RoleBroker}, {NodeID: 3, Role: kafka.RoleBroker}},
	})}
	f.fill(t)
	var err error
	f.ports, err = kafka.FreePorts(1 + brokers)
	must(t, err)
	f.gate = stand.Start(t, t.Context(), fmt.Sprintf(`
upstream: {bootstrap_servers: ["%s"]}
listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.1:%d-%d", first_node_id: 1, advertised_host: 127.0.0.1}]
monitor: {interval: 1s}
`, strings.Join(f.cluster.BootstrapServers(), `", "`), kafka.Loopback(f.ports[0]), f.ports[1], f.ports[brokers]))
	stand.Await(t, t.Context(), "all partitions", func(ctx context.Context) error { return f.scrape(ctx, 1, 2, 3) })
	return f
}

// fill creates both topics, and waits until the closed records have left the brokers' disks.
func (f *fleet) fill(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	must(t, f.cluster.CreateTopics(ctx, []string{uploaded, fresh}, brokers, 1, map[string]string{
		"remote.storage.enable": "true", "segment.ms": "3600000", "local.retention.ms": "7200000", "retention.ms": "-1",
	}))
	client, err := f.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, err)
	defer client.Close()
	produce := func(topic string, count int, at time.Time) {
		var records []*kgo.Record
		for i := range int32(count * brokers) {
			records = append(records, &kgo.Record{Topic: topic, Partition: i % brokers, Timestamp: at})
		}
		must(t, client.ProduceSync(ctx, records...).FirstErr())
	}
	produce(uploaded, closed, time.Now().Add(-24*time.Hour)) // the next records close their segment
	for _, topic := range []string{uploaded, fresh} {
		produce(topic, open, time.Now())
		described, err := kafka.TopicMetadata(ctx, client, topic)
		must(t, err)
		f.leads[topic] = map[int32]int32{}
		for _, p := range described.Partitions {
			f.leads[topic][p.Leader] = p.Partition
		}
		if len(f.leads[topic]) != brokers {
			t.Fatalf("partitions of %s by leader: %v", topic, f.leads[topic])
		}
	}
	stand.Await(t, t.Context(), "the uploads", func(ctx context.Context) error {
		all, err := kafka.LookUp(ctx, client, uploaded, brokers)
		for _, l := range all {
			if l.Local.Offset != closed {
				return fmt.Errorf("offsets %v", l)
			}
		}
		return err
	})
}

// A stopped process accepts connections, since the kernel does that, and responds to nothing.
func (f *fleet) testSilentBroker(t *testing.T) {
	pid := f.cluster.Node(3).PID()
	must(t, syscall.Kill(pid, syscall.SIGSTOP))
	defer syscall.Kill(pid, syscall.SIGCONT)
	end := time.Now().Add(*silence)
	stand.Await(t, t.Context(), "the first timeout", func(ctx context.Context) error {
		return f.gauge(ctx, `tiergate_monitor_partitions_unknown{reason="no_offsets"}`, 2)
	})
	rounds := 0
	for ; rounds < 20 || time.Now().Before(end); rounds++ {
		for _, node := range []int32{1, 2} {
			must(t, f.pendingUpload(t.Context(), node, uploaded, closed))
			must(t, f.pendingUpload(t.Context(), node, fresh, 0))
		}
		must(t, f.scrape(t.Context(), 1, 2))
		time.Sleep(250 * time.Millisecond) //nolint:forbidigo // The results must stay right while time passes.
	}
	t.Logf("%d responses to -6 and %d scrapes, all right", 4*rounds, rounds)
	must(t, syscall.Kill(pid, syscall.SIGCONT))
	stand.Await(t, t.Context(), "the broker's return", func(ctx context.Context) error { return f.scrape(ctx, 1, 2, 3) })
}

// The leader's metadata manager cannot start, so it returns -4 above 0 and no offset for -5.
func (f *fleet) testUnawareLeader(t *testing.T) {
	ctx, node := t.Context(), f.cluster.Node(1) // the controller: another node would wait for the end of its session
	stand.RestartUnaware(t, node, func() {
		stand.Await(t, t.Context(), "an unknown partition", func(ctx context.Context) error {
			return f.gauge(ctx, `tiergate_monitor_partitions_unknown{reason="leader_unaware"}`, 1)
		})
	})
	stand.Await(t, t.Context(), "all leaders", func(ctx context.Context) error {
		return f.gauge(ctx, `tiergate_monitor_partitions_without_offsets`, 1)
	})
	must(t, f.pendingUpload(ctx, 1, uploaded, -1))
	series, err := f.series(ctx)
	must(t, err)
	labels := f.labels(uploaded, 1)
	for _, name := range []string{"records_pending" + labels, "oldest_pending_age_seconds" + labels, `topic_records_pending{topic="uploaded"}`} {
		if value, found := series["tiergate_monitor_"+name]; found {
			t.Errorf("%s is %v, want no series", name, value)
		}
	}
	if got := series["tiergate_monitor_local_log_start_offset"+labels]; got != closed {
		t.Errorf("the local log start is %v, want %d", got, closed)
	}

	out, err := exec.CommandContext(ctx, stand.Binary(), "offsets", "--bootstrap-servers", kafka.Loopback(f.ports[0]), "--topic", uploaded, "--json").Output()
	must(t, err)
	if bytes.Contains(out, []byte(`"computed"`)) {
		t.Errorf("the proxy does not serve -6:\n%s", out)
	}
	got := map[int32]string{}
	for line := range bytes.Lines(out) {
		var row struct {
			Partition int32           `json:"partition"`
			Pending   json.RawMessage `json:"records_pending"`
		}
		must(t, json.Unmarshal(line, &row))
		got[row.Partition] = string(row.Pending)
	}
	leads := f.leads[uploaded]
	if want := map[int32]string{leads[1]: "null", leads[2]: fmt.Sprint(open), leads[3]: fmt.Sprint(open)}; !maps.Equal(got, want) {
		t.Errorf("tiergate offsets: pending records %v, want %v", got, want)
	}
}

// pendingUpload requests -6 of the partition that node leads, once, on a new connection.
func (f *fleet) pendingUpload(ctx context.Context, node int32, topic string, want int64) error {
	req := kafka.ListOffsetsRequest([]string{topic}, []int32{f.leads[topic][node]}, codec.EarliestPendingUploadTimestamp)
	req.Version, req.TimeoutMillis = 11, 30_000
	resp, err := cluster.Address(kafka.Loopback(f.ports[node])).Request(ctx, req)
	if err != nil {
		return err
	}
	if p := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; p.ErrorCode != 0 || p.Offset != want {
		return fmt.Errorf("-6 of %s at node %d: %d with error code %d, want %d", topic, node, p.Offset, p.ErrorCode, want)
	}
	return nil
}

// scrape checks the pending records of one scrape: right for these leaders, absent for the others.
func (f *fleet) scrape(ctx context.Context, leaders ...int32) error {
	got, err := f.series(ctx)
	if err != nil {
		return err
	}
	maps.DeleteFunc(got, func(name string, _ float64) bool {
		return !strings.HasPrefix(name, "tiergate_monitor_records_pending{")
	})
	want := map[string]float64{}
	for _, node := range leaders {
		want["tiergate_monitor_records_pending"+f.labels(uploaded, node)] = open
		want["tiergate_monitor_records_pending"+f.labels(fresh, node)] = open
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

func (f *fleet) gauge(ctx context.Context, name string, want float64) error {
	series, err := f.series(ctx)
	if err == nil && series[name] != want {
		return fmt.Errorf("%s is %v, want %v", name, series[name], want)
	}
	return err
}

func (f *fleet) series(ctx context.Context) (map[string]float64, error) {
	page, err := f.gate.Get(ctx, "/metrics")
	return maps.Collect(gate.Series(page)), err
}

func (f *fleet) labels(topic string, leader int32) string {
	return fmt.Sprintf(`{partition="%d",topic=%q}`, f.leads[topic][leader], topic)
}

var must = stand.Must
