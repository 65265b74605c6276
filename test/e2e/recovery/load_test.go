// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/test/kit/stand"
)

// TestCrashesUnderLoad kills one, two or all brokers of twelve partitions, while producers write with acks=all and acks=1.
// Each broker leads some partitions, and follows others. No disk is lost, so no run may hold a broker back.
// The restores must announce each truncation that a broker logs after its start.
func TestCrashesUnderLoad(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			c := launch(t, version, replicaNodes[2], smallCluster, logTruncations...)
			c.move(metadataPartition, survivor)
			l := c.startLoad()
			defer l.stop()
			for seed, victims := range []int{1, 2, 3, 3} {
				l.crash(rand.New(rand.NewPCG(uint64(seed), 0)), victims)
			}
			l.stop()
			l.wantAcknowledged()
			l.wantTruncationsStated()
		})
	}
}

// load writes to each partition with both kinds of acks.
type load struct {
	*operator
	// stop waits for the last responses. It may be called again.
	stop func()
	// stated are the truncations that the restores have announced, and logged are those that the starts have caused.
	stated, logged map[string]bool

	mu sync.Mutex
	// acknowledged are the records with acks=all, by offset. written counts those with acks=1.
	acknowledged map[partition]map[int64]string
	written      map[partition]int
}

func (c *lossLab) startLoad() *load {
	var partitions []partition
	for _, isTiered := range []bool{true, false} {
		for _, minISR := range []string{"1", "2"} {
			configs := c.segmentsOf(8 * segmentBytes)
			configs["remote.storage.enable"] = strconv.FormatBool(isTiered)
			configs["min.insync.replicas"] = minISR
			topic := fmt.Sprintf("tiered-%t.isr%s", isTiered, minISR)
			c.createTopic(topic, configs, assignments[:3]...)
			partitions = append(partitions, partition{topic, 0}, partition{topic, 1}, partition{topic, 2})
		}
	}

	l := &load{operator: newOperator(c, partitions), acknowledged: map[partition]map[int64]string{}, written: map[partition]int{}}
	l.stated = map[string]bool{}
	l.logged = map[string]bool{}
	common := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(time.Second), kgo.DisableIdempotentWrite()}
	allAcks := c.newClient(common...)
	leaderAck := c.newClient(append(common, kgo.RequiredAcks(kgo.LeaderAck()))...)
	ctx, cancel := context.WithCancel(c.Ctx)
	var producers sync.WaitGroup
	for _, p := range partitions {
		acknowledged := map[int64]string{}
		l.acknowledged[p] = acknowledged
		producers.Go(func() {
			l.write(ctx, allAcks, p, "all", func(r *kgo.Record) { acknowledged[r.Offset] = string(r.Value) })
		})
		producers.Go(func() { l.write(ctx, leaderAck, p, "one", func(*kgo.Record) { l.written[p]++ }) })
	}
	l.stop = sync.OnceFunc(func() {
		cancel()
		allAcks.Close()
		leaderAck.Close()
		producers.Wait()
	})
	return l
}

// write produces five records a second. It calls onAck with the lock held.
func (l *load) write(ctx context.Context, client *kgo.Client, p partition, name string, onAck func(*kgo.Record)) {
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()
	for n := int64(0); ctx.Err() == nil; n++ {
		record := &kgo.Record{Topic: p.Topic, Partition: p.Index, Value: []byte(label(name, n))}
		if client.ProduceSync(ctx, record).FirstErr() == nil {
			l.mu.Lock()
			onAck(record)
			l.mu.Unlock()
		}
		<-ticker.C
	}
}

// awaitWrites waits until each partition has taken that many more records with acks=1.
func (l *load) awaitWrites(partitions []partition, records int) {
	counts := func() map[partition]int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return maps.Clone(l.written)
	}
	before := counts()
	l.Await("writes", func(context.Context) error {
		now := counts()
		for _, p := range partitions {
			if now[p] < before[p]+records {
				return fmt.Errorf("%s has taken %d", p, now[p]-before[p])
			}
		}
		return nil
	})
}

// crash kills brokers one after the other, and brings them back in another order.
func (l *load) crash(random *rand.Rand, victims int) {
	l.balance()
	nodes := slices.Clone(replicaNodes[:])
	random.Shuffle(len(nodes), func(a, b int) { nodes[a], nodes[b] = nodes[b], nodes[a] })
	for i, node := range nodes[:victims] {
		followers := nodes[i+1:]
		l.killWithATail(node, followers)
		if len(followers) > 0 {
			l.awaitWrites(l.partitions, 10)
		}
	}

	stopped := slices.Clone(nodes[:victims])
	random.Shuffle(victims, func(a, b int) { stopped[a], stopped[b] = stopped[b], stopped[a] })
	l.T.Logf("the nodes %v were killed, and return in the order %v", nodes[:victims], stopped)
	// Running replicas truncate too, at every election under load. That is no cost of a start.
	beforeStart := map[int32]int{}
	for _, node := range stopped {
		beforeStart[node] = len(l.brokerLog(node))
		for _, flags := range [][]string{{"--protect"}, {"--restore", "--checked=2,3,4"}} {
			res := l.prepare(node, flags...)
			l.noteStated(res)
			if !res.HeldBack {
				continue
			}
			l.T.Errorf("%s holds node %d back: %v", flags[0], node, slices.DeleteFunc(res.Rows, func(r recoveryRow) bool { return !r.Hold }))
			if res.Latched {
				l.runCommand(res.Undo.Command)
			}
		}
		l.startBroker(node)
	}
	l.awaitFullISRs(l.partitions)
	for node, size := range beforeStart {
		for _, match := range truncation.FindAllStringSubmatch(l.brokerLog(node)[size:], -1) {
			l.logged[fmt.Sprintf("node %d: %s at %s", node, match[1], match[2])] = true
		}
	}
}

// balance gives each broker partitions to lead, and waits until it has saved a high watermark for all of its replicas.
func (l *load) balance() {
	l.awaitFullISRs(l.partitions)
	l.Must(l.requestElections(kadm.ElectPreferredReplica, l.partitions))
	l.awaitWrites(l.partitions, 5)
	l.Await("the checkpoints of the high watermarks", func(context.Context) error {
		for _, node := range replicaNodes {
			content, err := os.ReadFile(filepath.Join(l.Node(node).DataDir(), "replication-offset-checkpoint"))
			if err != nil || strings.Count(string(content), "tiered-") < len(l.partitions) || strings.Contains(string(content), " 0\n") {
				return fmt.Errorf("node %d has %q: %w", node, content, err)
			}
		}
		return nil
	})
}

// killWithATail freezes the followers for a moment, so that the broker dies with records that it alone has.
func (l *load) killWithATail(node int32, followers []int32) {
	v := l.view()
	led := slices.DeleteFunc(slices.Clone(l.partitions), func(p partition) bool { return v.leader(p) != node })
	for _, follower := range followers {
		l.Must(cluster.Signal(syscall.SIGSTOP, l.Node(follower)))
	}
	l.awaitWrites(led, 3)
	l.Node(node).Kill()
	for _, follower := range followers {
		l.Must(cluster.Signal(syscall.SIGCONT, l.Node(follower)))
	}
	l.awaitFenced(node)
}

// logTruncations has the logger before Kafka 4.1, and the later one.
var logTruncations = []string{
	"-Dorg.slf4j.simpleLogger.log.kafka.log.UnifiedLog=info",
	"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.storage.internals.log.UnifiedLog=info",
}

var truncation = regexp.MustCompile(`partition=(tiered-[^,]+),.* Truncating to offset (\d+)`)

func (l *load) brokerLog(node int32) string {
	content, err := os.ReadFile(l.Node(node).LogPath())
	l.Must(err)
	return string(content)
}

// noteStated leaves out a log that the run has set aside, as it does if uploads have replaced the tail. Kafka never sees it.
func (l *load) noteStated(res result) {
	for _, row := range res.Dropped {
		isSetAside := slices.ContainsFunc(row.Files, func(file string) bool { return strings.Contains(file, "/tiergate-kept-") })
		if isSetAside {
			l.T.Logf("node %d has set %s aside, with %d records from offset %d on", row.Node, row.partition, row.Records, row.Start)
			continue
		}
		l.stated[fmt.Sprintf("node %d: %s at %d", row.Node, row.partition, row.Start)] = true
	}
}

// wantTruncationsStated compares the announced drops with the brokers' logs.
func (l *load) wantTruncationsStated() {
	l.T.Logf("the starts have truncated %d logs, and the restores have announced %d", len(l.logged), len(l.stated))
	if len(l.logged) == 0 || !maps.Equal(l.logged, l.stated) {
		l.T.Errorf("the starts have truncated\n%q\nbut the restores have announced\n%q",
			slices.Sorted(maps.Keys(l.logged)), slices.Sorted(maps.Keys(l.stated)))
	}
}

// wantAcknowledged reads each partition from each of its replicas.
func (l *load) wantAcknowledged() {
	for range replicaNodes {
		l.awaitFullISRs(l.partitions)
		l.passLeadership(l.partitions)
		l.Await("all records that were acknowledged with acks=all", func(context.Context) error {
			for p, got := range l.readAll(l.view(), l.partitions) {
				if got.err != nil || len(l.acknowledged[p]) == 0 {
					return fmt.Errorf("%s has acknowledged %d records: %w", p, len(l.acknowledged[p]), got.err)
				}
				for offset, want := range l.acknowledged[p] {
					if got.uncommitted[offset] != want {
						return fmt.Errorf("%s has %q at offset %d, want %q", p, got.uncommitted[offset], offset, want)
					}
				}
			}
			return nil
		})
	}

	total := 0
	for _, records := range l.acknowledged {
		total += len(records)
	}
	l.T.Logf("each replica has all of its acknowledged records, which are %d in all partitions", total)
}
