// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

const (
	version = kafka.Kafka41
	// steady is the controller, and is never stopped. replaced gets new disks.
	steady, replaced int32 = 1, 2
	// A segment holds three records, and a record spans several of the plug-in's chunks.
	segmentBytes, recordBytes, chunkBytes, recordsPerSegment = 1 << 20, 300_000, 1 << 17, 3
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{version})) }

// s3Lab is two brokers that upload to S3, and a tiergate with a monitor.
type s3Lab struct {
	stand.Lab
	server *server
	gate   *stand.Gate
	// proxy is tiergate's bootstrap address, and client connects to it.
	proxy  string
	client *kgo.Client
}

func launch(t *testing.T) *s3Lab {
	l := &s3Lab{Lab: stand.NewLab(t)}
	l.launchServer()
	properties := cluster.Properties(2)
	maps.Copy(properties, map[string]string{
		"remote.log.storage.manager.class.name": "io.aiven.kafka.tieredstorage.RemoteStorageManager",
		"remote.log.storage.manager.class.path": l.installPlugin(version),
		"rsm.config.chunk.size":                 fmt.Sprint(chunkBytes),
		"rsm.config.storage.backend.class":      "S3Backend",
		"rsm.config.storage.endpoint":           l.server.endpoint(),
		"rsm.config.storage.bucket":             bucket,
		"rsm.config.storage.access.key":         accessKey,
		"rsm.config.storage.secret.key":         secretKey,
	})
	l.LaunchBrokers(kafka.Options{
		Version: version, TieredStorage: kafka.TieredStorageOn, Properties: properties, JVM: stand.QuietJava(),
		Nodes: []kafka.NodeOptions{{NodeID: steady}, {NodeID: replaced, Role: kafka.RoleBroker}},
	})
	stand.LogBrokersOnFailure(t, l.Kafka())
	l.InstallCommands(l.Jars(), t.TempDir())
	return l
}

func (l *s3Lab) startGate() {
	ports, err := kafka.FreePorts(3)
	l.Must(err)
	l.proxy = kafka.Loopback(ports[0])
	l.gate = stand.Start(l.T, l.Ctx, fmt.Sprintf(`
upstream: {bootstrap_servers: [%q]}
listeners: [{name: clients, bootstrap: %q, nodes: "127.0.0.1:%d-%d", first_node_id: 1, advertised_host: 127.0.0.1}]
monitor: {interval: 1s}
`, l.Node(steady).Address(), l.proxy, ports[1], ports[2]))
	l.client = l.Connect(kgo.SeedBrokers(l.proxy))
}

func (l *s3Lab) execute(program string, args ...string) error {
	if out, err := exec.CommandContext(l.Ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return nil
}

// createTopic creates a tiered topic with one partition, which keeps all records locally. The first replica leads.
func (l *s3Lab) createTopic(topic string, replicas ...int32) {
	l.Must(l.CreateAssigned(l.Ctx, topic, 1, replicas, stand.TieredConfigs(stand.SegmentConfigs("segment.bytes", segmentBytes))))
}

// write writes records through tiergate, each in its own batch.
func (l *s3Lab) write(topic string, records int) {
	_, err := l.Fill(l.client, topic, records, recordBytes)
	l.Must(err)
}

func (l *s3Lab) wantRecords(topic string, want []cluster.Record) {
	l.T.Helper()
	if got := l.Records(topic, cluster.ReadCommitted); !slices.Equal(got, want) {
		l.T.Errorf("%s delivers\n%v, want\n%v", topic, got, want)
	}
}

// awaitOffset waits until the leader returns an offset through tiergate.
func (l *s3Lab) awaitOffset(topic string, timestamp, want int64) {
	l.T.Helper()
	l.Await(fmt.Sprintf("offset %d of %s to be %d", timestamp, topic, want), func(ctx context.Context) error {
		found, err := kafka.ListOffsets(ctx, l.client, []string{topic}, []int32{0}, timestamp)
		if got := found[topic][0].Offset; err == nil && got != want {
			return fmt.Errorf("it is %d", got)
		}
		return err
	})
}

// trim makes the replicas delete the local segments below an offset, which are uploaded. They keep all later ones.
func (l *s3Lab) trim(topic string, below int64, replicas ...int32) {
	l.T.Helper()
	l.awaitOffset(topic, codec.EarliestPendingUploadTimestamp, below)
	l.Must(l.AlterTopicConfigs(l.Ctx, topic, map[string]string{"local.retention.bytes": "1"}))
	for _, node := range replicas {
		l.Await("local retention", func(context.Context) error {
			if log, err := l.LocalLog(node, topic, 0); err != nil || log.Start != below {
				return fmt.Errorf("the log of node %d starts at %d: %w", node, log.Start, err)
			}
			return nil
		})
	}
	l.Must(l.AlterTopicConfigs(l.Ctx, topic, map[string]string{"local.retention.bytes": "-2"}))
}

// awaitMetrics waits until the monitor's series of a topic satisfy a condition. An absent series satisfies none.
func (l *s3Lab) awaitMetrics(topic string, conditions map[string]func(float64) bool) {
	l.T.Helper()
	l.Await("the monitor's metrics of "+topic, func(ctx context.Context) error {
		page, err := l.gate.Get(ctx, "/metrics")
		if err != nil {
			return err
		}
		series := maps.Collect(gate.Series(page))
		for name, holds := range conditions {
			value, found := series[fmt.Sprintf(`tiergate_monitor_%s{partition="0",topic=%q}`, name, topic)]
			if !found || !holds(value) {
				return fmt.Errorf("%s is %v; present: %t", name, value, found)
			}
		}
		return nil
	})
}

// awaitReplicas runs `tiergate replicas --read` until it has an exit code and prints some texts. A broker that has just started
// needs a moment for its metadata, and the first download of a segment can exceed remote.fetch.max.wait.ms.
func (l *s3Lab) awaitReplicas(topic string, code int, texts ...string) (run kafka.Result) {
	l.T.Helper()
	l.Await(fmt.Sprintf("exit code %d and %q", code, texts), func(context.Context) error {
		run = l.Tiergate("replicas", "-b", l.Node(steady).Address(), "--topic", topic, "--read")
		if run.ExitCode != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(run.Stdout, text) }) {
			return fmt.Errorf("%v", run)
		}
		return nil
	})
	l.T.Logf("tiergate replicas --read\n%s%s", run.Stderr, run.Stdout)
	return run
}

// awaitIntact also requires that remote storage was read, and that the remote log was checked.
func (l *s3Lab) awaitIntact(topic string, replicas int) {
	l.T.Helper()
	run := l.awaitReplicas(topic, 0, fmt.Sprintf("%[1]d intact; 0 not in sync. Reads of remote storage: %[1]d ok", replicas))
	if strings.Contains(run.Stdout, "not checked") {
		l.T.Errorf("the remote log of %s was not checked", topic)
	}
}

// prepared is the part of a stand.PrepareResult that the tests compare with ==.
type prepared struct {
	HeldBack           bool `json:"held_back"`
	Prepared, Restored []row
}

type row struct {
	Topic      string
	Start, End int64
}

func (l *s3Lab) prepare(code int, flags ...string) (result prepared) {
	l.T.Helper()
	run := l.Prepare(replaced, steady, append([]string{"--min-saving", "1", "--json"}, flags...)...)
	if run.ExitCode != code {
		l.T.Fatalf("prepare %v: %v\nwant exit code %d", flags, run, code)
	}
	l.DecodeResult(run.Stdout, &result)
	return result
}

// wantNoDirectoryStorage makes sure that the launcher's default plug-in has played no part.
func (l *s3Lab) wantNoDirectoryStorage() {
	if files, _ := filepath.Glob(filepath.Join(l.RemoteDir(), "*")); len(files) > 0 {
		l.T.Errorf("the brokers have uploaded to a directory: %v", files)
	}
}
