// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package oldbrokers

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/stand"
	"tiergate/upstream"
	"tiergate/upstream/remotemetadata"
)

var versions = flag.String("versions", "", "versions of Kafka, comma-separated, instead of those that a test has by default")

func TestMain(m *testing.M) {
	os.Exit(stand.Main(m, []string{kafka.Kafka36, kafka.Kafka38, kafka.Kafka43}))
}

// bench is a cluster whose brokers' memory can be read, and a reader of its metadata topic.
type bench struct {
	cluster *kafka.Cluster
	reader  *upstream.Cluster
	gate    map[int32]string // where a tiergate leads to each node; see serve
	debug   map[int32]int    // port of each node
	paused  map[int32]bool   // nodes whose process is stopped: nobody can look into it

	total compared
}

// compared is the result of comparisons.
type compared struct {
	partitions int
	// uploaded is the number of partitions of which the broker has an offset, not -1.
	uploaded int
	// different are those that differ beyond the causes.
	different []string
	causes    map[cause]int
}

func (c compared) String() string {
	return fmt.Sprintf("%d comparisons, %d of them with an uploaded offset, %d different beyond the named causes; by cause %v",
		c.partitions, c.uploaded, len(c.different), c.causes)
}

// cause is why the broker and what is derived differ, as docs/earliest-pending-upload.md says.
type cause string

const (
	// noCause: a difference is a failure.
	noCause cause = ""
	// deletedEpochs: all records that were uploaded, and their leader epochs, were deleted
	// since the leader looked. It remembers the old offset until it looks again.
	deletedEpochs cause = "uploaded epochs deleted"
	// electedAgain: the leader was elected again in the same process, and its copy task has
	// found what is derived. The log's field keeps the higher offset of before: it only grows.
	electedAgain cause = "elected again, the field only grows"
	// notRefilled: the copy task of Kafka 3.6 has looked what is uploaded, but does not put
	// it into the log's field, as later versions do: only the next copy does. The task's
	// offset is compared.
	notRefilled cause = "3.6: field not refilled"
	// notLimited: more was uploaded of the epoch that decides than the log has of it.
	// RemoteLogManager.findHighestRemoteOffset of Kafka 3.6 returns that, from 3.7 on it
	// returns the last offset of the epoch in the log.
	notLimited cause = "3.6: not limited to the epoch's end"
)

// newBench starts brokers with the given properties, one where there are no nodes.
func newBench(t *testing.T, version string, properties map[string]string, nodes ...kafka.NodeOptions) *bench {
	t.Helper()
	stand.NeedBrokers(t)
	if len(nodes) == 0 {
		nodes = []kafka.NodeOptions{{NodeID: 1}}
	}
	ports, err := kafka.FreePorts(len(nodes))
	must(t, err)
	b := &bench{debug: map[int32]int{}, paused: map[int32]bool{}, total: compared{causes: map[cause]int{}}}
	options := kafka.Options{
		Version: version, TieredStorage: kafka.TieredStorageOn, Logger: slog.New(slog.NewTextHandler(os.Stdout, nil)),
		Properties: kafka.Undisturbed(),
	}
	maps.Copy(options.Properties, properties)
	for i, node := range nodes {
		b.debug[node.NodeID] = ports[i]
		node.JVM = []string{logstates.PeekJVM(ports[i])}
		options.Nodes = append(options.Nodes, node)
	}
	b.cluster = stand.Brokers(t, options)
	b.reader, err = upstream.New(upstream.Options{
		BootstrapServers: b.cluster.BootstrapServers(), TieredOffsets: upstream.TieredOffsetsFromMetadataTopic,
		Logger: slog.New(slog.NewTextHandler(os.Stdout, nil)),
	})
	must(t, err)
	b.reader.Start(t.Context())
	t.Cleanup(b.reader.Close)
	return b
}

// serve starts a tiergate in front of each node, the first time that it is called.
func (b *bench) serve(t *testing.T, ctx context.Context) {
	t.Helper()
	if b.gate != nil {
		return
	}
	ports, err := kafka.FreePorts(len(b.cluster.Nodes()))
	must(t, err)
	b.gate = map[int32]string{}
	var direct []string
	for i, node := range b.cluster.Nodes() {
		b.gate[node.NodeID()] = kafka.Loopback(ports[i])
		direct = append(direct, fmt.Sprintf("%q: %q", kafka.Loopback(ports[i]), node.Address()))
	}
	stand.Start(t, ctx, fmt.Sprintf(`
upstream: {bootstrap_servers: ["%s"]}
listeners: [{name: nodes, direct: {%s}}]
earliest_pending_upload: metadata_topic
`, strings.Join(b.cluster.BootstrapServers(), `", "`), strings.Join(direct, ", ")))
}

// compare compares every partition of the user's topics at rest. A broker comes to rest by
// itself: a difference must stay for kafka.WaitTimeout. allowed is what the history may have
// caused; the causes of Kafka 3.6 are always allowed there.
func (b *bench) compare(t *testing.T, ctx context.Context, state string, allowed cause) {
	t.Helper()
	b.serve(t, ctx)
	began := time.Now()
	var c compared
	for ctx.Err() == nil && time.Since(began) < kafka.WaitTimeout {
		memory, err := b.memory(ctx)
		if err != nil { // objects may go while they are looked at
			c.different = []string{err.Error()}
			continue
		}
		if c = b.differences(t, ctx, memory, allowed); len(c.different) == 0 {
			break
		}
	}
	b.count(t, state, c, began)
}

// memory is what the leaders have in memory, by their node ids.
func (b *bench) memory(ctx context.Context) (map[int32][]logstates.TieredInMemory, error) {
	all := map[int32][]logstates.TieredInMemory{}
	for _, node := range b.cluster.Nodes() {
		if !node.Running() || b.paused[node.NodeID()] {
			continue
		}
		memory, err := logstates.Peek(ctx, b.debug[node.NodeID()])
		if err != nil {
			return nil, err
		}
		if all[node.NodeID()], err = b.led(ctx, node, memory); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// led leaves out the partitions that a node does not lead, those of deleted topics, whose
// objects are still in memory, and Kafka's own.
func (b *bench) led(ctx context.Context, node *kafka.Node, memory []logstates.TieredInMemory) ([]logstates.TieredInMemory, error) {
	conn, err := kafka.Dial(ctx, node.Address(), "leaders")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	req := kmsg.NewPtrMetadataRequest() // all topics
	req.Version = 12
	resp, err := conn.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	type partition struct {
		id     [16]byte
		number int32
	}
	leaders := map[partition]int32{}
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		for _, p := range t.Partitions {
			leaders[partition{t.TopicID, p.Partition}] = p.Leader
		}
	}
	return slices.DeleteFunc(memory, func(m logstates.TieredInMemory) bool {
		leader, known := leaders[partition{m.TopicID, m.Partition}]
		return strings.HasPrefix(m.Topic, "__") || !known || leader != node.NodeID()
	}), nil
}

// count adds a comparison to the totals.
func (b *bench) count(t *testing.T, state string, c compared, began time.Time) {
	t.Helper()
	if c.partitions == 0 {
		t.Errorf("%s: nothing was compared", state)
	}
	b.total.partitions += c.partitions
	b.total.uploaded += c.uploaded
	b.total.different = append(b.total.different, c.different...)
	for why, n := range c.causes {
		b.total.causes[why] += n
	}
	for _, difference := range c.different {
		t.Errorf("%s: %s", state, difference)
	}
	t.Logf("%s: Kafka %s: %v, %v", state, b.cluster.Jars().Version, c, time.Since(began).Round(time.Millisecond))
}

// differences compares every partition once.
func (b *bench) differences(t *testing.T, ctx context.Context, memory map[int32][]logstates.TieredInMemory, allowed cause) compared {
	t.Helper()
	c := compared{causes: map[cause]int{}}
	for node, partitions := range memory {
		conn, err := kafka.Dial(ctx, b.cluster.Node(node).Address(), "compare")
		must(t, err)
		through, err := kafka.Dial(ctx, b.gate[node], "compare")
		must(t, err)
		for _, m := range partitions {
			c.partitions++
			if b.inMemory(m) >= 0 {
				c.uploaded++
			}
			if b.version36() && m.Task != nil && m.Log != *m.Task {
				switch {
				case m.Log == -1:
					c.causes[notRefilled]++
				case m.Log > *m.Task:
					c.causes[electedAgain]++
				default:
					c.different = append(c.different, fmt.Sprintf("%s-%d: the copy task has %d, the log %d", m.Topic, m.Partition, *m.Task, m.Log))
				}
			}
			switch text, why := b.difference(ctx, conn, through, m); {
			case text == "":
			case why == notLimited, why == electedAgain, why == deletedEpochs && allowed == deletedEpochs:
				c.causes[why]++
			default:
				c.different = append(c.different, text)
			}
		}
		conn.Close()
		through.Close()
	}
	return c
}

func (b *bench) version36() bool { return strings.HasPrefix(b.cluster.Jars().Version, "3.6.") }

// summary says what all comparisons came to.
func (b *bench) summary(t *testing.T) {
	t.Logf("Kafka %s: %v", b.cluster.Jars().Version, b.total)
}

// inMemory is the highest uploaded offset that a broker has in memory.
func (b *bench) inMemory(m logstates.TieredInMemory) int64 {
	if b.version36() && m.Task != nil {
		return *m.Task
	}
	return m.Log
}

// difference compares -5 of one partition through tiergate with what the broker has. The text is
// empty where they agree. What is derived here, without tiergate, tells the cause.
func (b *bench) difference(ctx context.Context, conn, through *kafka.Conn, m logstates.TieredInMemory) (text string, why cause) {
	want := b.inMemory(m)
	tiered, err := listOffsetAt(ctx, through, codec.ListOffsetsTiered, m.Topic, m.Partition, codec.LatestTieredTimestamp)
	if err == nil && tiered.Offset == want {
		return "", noCause
	}
	got, derivedErr := derive(ctx, conn, b.reader, m.Topic, remotemetadata.ID{Topic: m.TopicID, Partition: m.Partition})
	text = fmt.Sprintf("%s-%d: -5 through tiergate is %+v (%v), derived %+v (%v), the broker has %d", m.Topic, m.Partition, tiered, err, got, derivedErr, want)
	if err != nil || derivedErr != nil || tiered.Offset != got.offset {
		return text, noCause
	}
	if b.version36() && m.Task != nil && got.unlimited == want && got.offset < want {
		return text, notLimited
	}
	if !b.version36() && m.Task != nil && got.offset == *m.Task && m.Log > *m.Task {
		return text, electedAgain
	}
	start, err := listOffset(ctx, conn, m.Topic, m.Partition, codec.EarliestTimestamp)
	if err == nil && got.offset == -1 && want < start.Offset {
		return text, deletedEpochs
	}
	return text, noCause
}

// eachVersion runs a test for the versions of the flag, or its default ones.
func eachVersion(t *testing.T, f func(*testing.T, string), byDefault ...string) {
	if *versions != "" {
		byDefault = strings.Split(*versions, ",")
	}
	for _, version := range byDefault {
		t.Run(version, func(t *testing.T) { f(t, version) })
	}
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	t.Cleanup(cancel)
	return ctx
}
