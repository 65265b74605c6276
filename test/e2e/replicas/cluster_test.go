// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41, kafka.Kafka44})) }

// proxiedLab is brokers from 1 on, each behind its tiergate.
type proxiedLab struct {
	stand.Lab
	proxies *replication.Cluster
	client  *kgo.Client
	mode    replication.Mode
	// remote is the folder of remote storage, if it is not the launcher's.
	remote string
	// keepsTopics is for tests that stop brokers. A leader that is deleting a topic would wait for the stopped ones.
	keepsTopics bool
	// metadataLost means that the remote logs cannot be checked any more.
	metadataLost bool
}

func launch(t testing.TB, o replication.Options) *proxiedLab {
	t.Helper()
	c := &proxiedLab{Lab: stand.NewLab(t), mode: o.Mode}
	c.Timeout = *waitFlag
	properties := map[string]string{
		"remote.log.manager.copier.thread.pool.size": "16", // an upload mostly waits for its metadata
		"remote.log.reader.threads":                  "4",
		"replica.fetch.backoff.ms":                   "250",
		"replica.fetch.wait.max.ms":                  "100",
	}
	maps.Copy(properties, o.Properties)
	o.Binary, o.Properties, o.YAML = stand.Binary(), properties, "log: {format: json}"
	var err error
	c.proxies, err = replication.Launch(c.Ctx, o)
	c.Must(err)
	t.Cleanup(c.proxies.Close)
	c.Cluster = c.proxies.Cluster
	c.InstallCommands(c.Jars(), t.TempDir())
	t.Cleanup(func() {
		for _, n := range c.Brokers() {
			if id := n.NodeID(); t.Failed() {
				t.Logf("--- log of broker %d\n%s\n--- log of its tiergate\n%s", id, n.LogTail(), c.proxies.Gate(id).LogTail())
			}
		}
	})

	// With these versions a transaction keeps its producer epoch, at any transaction.version (KIP-890).
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.AddPartitionsToTxn), 3)
	versions.SetMaxKeyVersion(int16(kmsg.EndTxn), 4)
	c.client = c.Connect(kgo.MaxVersions(versions))
	return c
}

// run runs a subtest on the same brokers.
func (c *proxiedLab) run(name string, test func(c *proxiedLab)) { stand.Subtest(c, name, test) }

var waitFlag = flag.Duration("wait", kafka.WaitTimeout, "the longest wait for a condition")

// decision is a log line "replica bootstrap".
type decision struct {
	Msg       string `json:"msg"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Replica   int32  `json:"replica"`
	Outcome   string `json:"outcome"`
	Start     int64  `json:"start"`
	Skipped   int64  `json:"skipped_records"`
}

// decisions returns the last decision of a leader's tiergate for each partition of a topic. A
// follower repeats its request until it has read the metadata of the remote segments.
func (c *proxiedLab) decisions(leader int32, topic string) map[int32]decision {
	c.T.Helper()
	log, err := os.ReadFile(c.proxies.Gate(leader).LogPath())
	c.Must(err)
	last := map[int32]decision{}
	for line := range bytes.Lines(log) {
		if !bytes.Contains(line, []byte(`"msg":"replica bootstrap"`)) || !bytes.HasSuffix(line, []byte("\n")) {
			continue
		}
		var d decision
		c.Must(json.Unmarshal(line, &d))
		if d.Topic == topic {
			last[d.Partition] = d
		}
	}
	return last
}

// wantDecision checks the last decision for a partition, and that the follower's log starts there.
func (c *proxiedLab) wantDecision(p *partition, follower int32, outcome string, start int64) {
	c.T.Helper()
	c.Await("the decision in tiergate's log", func(context.Context) error {
		if _, ok := c.decisions(p.leader, p.topic)[p.index]; !ok {
			return fmt.Errorf("none for %v", p)
		}
		return nil
	})
	if d := c.decisions(p.leader, p.topic)[p.index]; d.Outcome != outcome || d.Start != start || d.Replica != follower {
		c.T.Errorf("%v: decision %+v, want %s with start %d for replica %d", p, d, outcome, start, follower)
	}
	c.wantStart(follower, p, start)
	counted, err := c.proxies.Gate(p.leader).Metric(c.Ctx, "tiergate_replica_bootstrap_partitions_total", `outcome="`+outcome+`"`)
	if err != nil || counted == 0 {
		c.T.Errorf("the metric counts %v with the outcome %s (error %v), want at least 1", counted, outcome, err)
	}
}

func (c *proxiedLab) wantStart(id int32, p *partition, start int64) {
	c.T.Helper()
	if got := c.segments(id, p)[0]; got != start {
		c.T.Errorf("%v: the log of broker %d starts at %d, want %d", p, id, got, start)
	}
}

// remoteSegments returns the base offsets of a partition's remote segments in ascending order, each once.
func (c *proxiedLab) remoteSegments(p *partition) []int64 {
	c.T.Helper()
	files, err := filepath.Glob(filepath.Join(cmp.Or(c.remote, c.RemoteDir()), "*", p.String()+"-*", "*.log"))
	c.Must(err)
	bases := make([]int64, len(files))
	for i, file := range files {
		_, err := fmt.Sscanf(filepath.Base(file), "%d-", &bases[i])
		c.Must(err)
	}
	return slices.Compact(bases)
}

// logged counts the lines of a broker's tiergate about a partition that have all the texts.
func (c *proxiedLab) logged(id int32, p *partition, texts ...string) int {
	c.T.Helper()
	log, err := os.ReadFile(c.proxies.Gate(id).LogPath())
	c.Must(err)
	texts, n := append(texts, fmt.Sprintf(`"topic":%q,"partition":%d,`, p.topic, p.index)), 0
	for line := range strings.Lines(string(log)) {
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			n++
		}
	}
	return n
}

func (c *proxiedLab) wantLogged(id int32, p *partition, texts ...string) {
	c.T.Helper()
	c.Await(fmt.Sprintf("%q in the log of tiergate %d", texts, id), func(context.Context) error {
		if c.logged(id, p, texts...) == 0 {
			return fmt.Errorf("no such line for %v", p)
		}
		return nil
	})
}

// segments returns the base offsets of a replica's local segments in ascending order.
func (c *proxiedLab) segments(id int32, p *partition) []int64 {
	c.T.Helper()
	files, err := filepath.Glob(filepath.Join(c.Node(id).DataDir(), p.String(), "*.log"))
	if len(files) == 0 {
		c.T.Fatalf("broker %d has no segment of %v: %v", id, p, cmp.Or(err, os.ErrNotExist))
	}
	bases := make([]int64, len(files))
	for i, file := range files {
		_, err := fmt.Sscanf(filepath.Base(file), "%d.log", &bases[i])
		c.Must(err)
	}
	return bases
}

// request sends a request to a broker on a connection of its own. A broker serves one request of a
// connection at a time, so writes with acks=all on a shared one would wait for each other.
func (c *proxiedLab) request(ctx context.Context, id int32, req kmsg.Request, version int16) (kmsg.Response, error) {
	return cluster.AtVersion(cluster.Address(c.Node(id).Address()), version).Request(ctx, req)
}

// rebuild wipes a follower, starts it, and waits until it is in sync.
func (c *proxiedLab) rebuild(id int32, all []*partition) {
	c.T.Helper()
	c.AwaitFullISRs(c.Brokers())
	c.Must(c.WipeDisk(c.Ctx, id, all[0].topic))
	c.StartNode(id)
	c.AwaitFullISRs(c.Brokers())
}
