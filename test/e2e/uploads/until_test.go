// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/clients"
	"tiergate/test/kit/stand"
)

const (
	historiesOfAVersion                 = 50
	untilSegmentBytes, untilRecordBytes = 2048, 500
)

// untilLab has three brokers. Node 1 is the controller, and never stops.
type untilLab struct {
	stand.Lab
	copies   *cluster.Copies
	producer *kgo.Client
	outputs  string
}

// TestUntilUploaded compares `offsets --until-uploaded` with the files in remote storage.
func TestUntilUploaded(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for seed, version := range []string{kafka.Kafka38, kafka.Kafka39, kafka.Kafka41, kafka.Kafka44} {
		t.Run(version, func(t *testing.T) {
			l := newUntilLab(t, version)
			stand.Subtest(l, "a quiet topic", (*untilLab).testQuietTopic)
			stand.Subtest(l, "histories", func(l *untilLab) { l.testHistories(uint64(seed)) })
		})
	}
}

func newUntilLab(t *testing.T, version string) *untilLab {
	l := &untilLab{Lab: stand.NewLab(t), outputs: t.TempDir()}
	var err error
	l.copies, err = cluster.NewCopies(l.Ctx, version, t.TempDir())
	l.Must(err)
	properties := cluster.Properties(3)
	maps.Copy(properties, l.copies.Properties())
	properties["remote.log.manager.task.interval.ms"] = "2000" // Each failed copy costs records, and a stack trace.
	l.LaunchBrokers(kafka.Options{
		Version: version, TieredStorage: kafka.TieredStorageOn, Properties: properties, JVM: stand.QuietJava(),
		Nodes: []kafka.NodeOptions{{NodeID: 1}, {NodeID: 2, Role: kafka.RoleBroker}, {NodeID: 3, Role: kafka.RoleBroker}},
	})
	l.InstallCommands(l.Jars(), t.TempDir())
	// An idempotent producer would fail after an unclean election.
	l.producer = l.Connect(kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(250*time.Millisecond))
	return l
}

// testQuietTopic empties a topic into remote storage by the command's output alone.
func (l *untilLab) testQuietTopic() {
	const topic, records = "quiet", 10
	configs := stand.TieredConfigs(stand.SegmentConfigs(l.SegmentKey(), untilSegmentBytes))
	if kafka.AtLeast(l.Jars().Version, 4, 4) {
		delete(configs, "local.retention.ms")
		configs["retention.ms"] = "86400000"
		configs["remote.copy.lag.ms"], configs["remote.copy.lag.bytes"] = "3600000", "-1"
	}
	l.Must(l.CreateAssigned(l.Ctx, topic, 2, []int32{2, 3}, configs))
	read := func() (all []cluster.Record) {
		for partition := range int32(2) {
			some, err := l.Read(l.Ctx, topic, partition, cluster.ReadUncommitted)
			l.Must(err)
			all = append(all, some...)
		}
		return all
	}
	for i := range int32(2 * records) {
		l.Must(l.producer.ProduceSync(l.Ctx, stand.RandomRecord(topic, i%2, untilRecordBytes)).FirstErr())
	}
	written, settings := read(), l.settingsOf(topic)

	command, err := cluster.StartCommand(exec.Command(stand.Binary(), "offsets", "-b", l.Node(1).Address(), "-t", topic, "--until-uploaded"), l.outputs)
	l.Must(err)
	defer command.Kill()
	l.Must(command.Await(l.Ctx, "does not know the old values:\n    "))
	commands := regexp.MustCompile(`(?m)^    (.*)$`).FindAllStringSubmatch(command.Output(), -1)
	if len(commands) != 3 || !strings.Contains(commands[0][1], "replicas") {
		l.T.Fatalf("want commands that test remote storage, change the settings and restore them:\n%s", command.Output())
	}
	l.WantExit(0, commands[0][1])
	l.WantExit(0, commands[1][1])
	if code, err := command.Wait(l.Ctx); err != nil || code != 0 || !strings.HasSuffix(command.Output(), commands[2][0]+"\n") {
		l.T.Fatalf("exit code %d (%v), want 0 and the last command again:\n%s", code, err, command.Output())
	}
	l.T.Log(command.Output())
	l.Await("all records to leave the leader's disk", func(context.Context) error {
		for partition := range int32(2) {
			if log, err := l.LocalLog(2, topic, partition); err != nil || log.Start != records {
				return fmt.Errorf("partition %d starts at %d: %w", partition, log.Start, err)
			}
		}
		return nil
	})
	l.WantExit(0, commands[2][1])
	l.Await("the old settings", func(context.Context) error {
		if now := l.settingsOf(topic); !maps.Equal(now, settings) {
			return fmt.Errorf("the settings are %v, want %v", now, settings)
		}
		return nil
	})
	if got := read(); len(written) != 2*records || !slices.Equal(got, written) {
		l.T.Errorf("the records are %v, want %v", got, written)
	}
}

// settingsOf returns each value with its source.
func (l *untilLab) settingsOf(topic string) map[string]string {
	described, err := l.Admin().DescribeTopicConfigs(l.Ctx, topic)
	l.Must(err)
	l.Must(described[0].Err)
	settings := map[string]string{}
	for _, c := range described[0].Configs {
		settings[c.Key] = fmt.Sprint(c.MaybeValue(), " from ", c.Source)
	}
	return settings
}

// newHistories creates the topics. Those with only the nodes 2 and 3 get an unclean election.
func (l *untilLab) newHistories(seed uint64) (all []*history) {
	var topics []cluster.Topic
	for i := range historiesOfAVersion {
		h := &history{lab: l, topic: fmt.Sprint("history", i), random: rand.New(rand.NewPCG(seed, uint64(i))), values: map[int64][]byte{}}
		h.replicas = [][]int32{{2, 3}, {2, 1}, {3, 1}, {2}, {1, 3}}[i%5]
		h.mayLose = i%5 == 0 || i%2 == 0
		configs := stand.TieredConfigs(stand.SegmentConfigs(l.SegmentKey(), untilSegmentBytes))
		if h.random.IntN(3) == 0 {
			configs["local.retention.bytes"] = fmt.Sprint(untilSegmentBytes)
		}
		topics = append(topics, cluster.Topic{Name: h.topic, Replicas: [][]int32{h.replicas}, Configs: configs})
		all = append(all, h)
	}
	l.Must(cluster.Create(l.Ctx, l.producer, topics...))
	l.Must(kafka.AwaitLeaders(l.Ctx, l.producer, output.Texts(all, func(h *history) string { return h.topic }), 1))
	return all
}

// testHistories lets all topics share the stops of two brokers.
func (l *untilLab) testHistories(seed uint64) {
	all := l.newHistories(seed)
	defer func() {
		for _, h := range all {
			for _, r := range h.runs {
				r.Kill()
				<-r.judged
			}
		}
	}()
	type event = func(*history, context.Context) error
	each := func(some []*history, do event) {
		ctx, cancel := context.WithTimeout(l.Ctx, 2*kafka.WaitTimeout)
		defer cancel()
		l.Must(cluster.Together(some, func(h *history) error { return do(h, ctx) }))
	}
	act := func(some []*history, events ...event) {
		events = append(events, (*history).writeSome, (*history).writeSome, (*history).writeSome, (*history).toggleCopies,
			(*history).deleteRecords, (*history).switchOffAndOn)
		each(some, func(h *history, ctx context.Context) error { return h.act(ctx, events...) })
	}
	with := func(replicas ...int32) func(*history) bool {
		return func(h *history) bool { return slices.Equal(slices.Sorted(slices.Values(h.replicas)), replicas) }
	}

	act(all, (*history).writeSome, (*history).elect)
	act(all, (*history).toggleTransaction, (*history).elect)
	l.AwaitFullISRs(l.Brokers())
	l.StopNode(3)
	l.Must(cluster.AwaitFenced(l.Ctx, l.producer, 3))
	act(all)
	unclean := slices.DeleteFunc(slices.Clone(all), func(h *history) bool { return !with(2, 3)(h) })
	each(unclean, (*history).writeSome) // These records will be lost while a run waits for them.
	each(unclean, (*history).startRun)

	l.StopNode(2)
	l.Must(cluster.AwaitFenced(l.Ctx, l.producer, 2))
	var lossy kadm.TopicsSet
	for _, h := range unclean {
		lossy.Add(h.topic, 0)
	}
	started := make(chan error, 1)
	go func() { started <- l.Node(3).Start(l.Ctx) }() // It may wait for leaders.
	l.Await("the unclean elections", func(ctx context.Context) error {
		if err := cluster.Elect(ctx, l.producer, kadm.ElectLiveReplica, lossy); err != nil {
			return err
		}
		for _, h := range unclean {
			if _, leader, err := l.LeaderEpoch(ctx, h.topic); err != nil || leader != 3 {
				return fmt.Errorf("node %d leads %s: %w", leader, h.topic, err)
			}
		}
		return nil
	})
	l.Must(<-started)
	each(unclean, (*history).forgetLost)
	act(slices.DeleteFunc(slices.Clone(all), with(2)))

	l.StartNode(2)
	l.AwaitFullISRs(l.Brokers())
	act(all, (*history).elect)
	each(all, (*history).finish)
	each(all, (*history).awaitRuns)
	l.sumUp(all)
}

// sumUp checks the exit codes other than 0, which the files cannot judge.
func (l *untilLab) sumUp(all []*history) {
	ends := map[string]int{}
	var late []time.Duration
	for _, h := range all {
		for i, r := range h.runs {
			ends[strings.TrimSpace(fmt.Sprint("with ", r.code, " ", r.result.Cause))]++
			if r.code != 0 && (!h.mayLose || r.code != 4) {
				l.T.Errorf("run %d of %s has exit code %d, after %q:\n%s", i, h.topic, r.code, h.events, r.Output())
			}
			if r.late > 0 {
				late = append(late, r.late.Round(time.Millisecond))
			}
		}
		if l.T.Failed() {
			l.T.Logf("%s on %v: %q", h.topic, h.replicas, h.events)
		}
	}
	if len(late) == 0 {
		l.T.Fatal("no run has waited for an upload")
	}
	slices.Sort(late)
	l.T.Logf("the runs of %d histories have ended: %s", len(all), output.Tally(ends))
	l.T.Logf("from the last file to the exit, in %d runs: median %v, 90 %% %v, at most %v", len(late), late[len(late)/2], late[len(late)*9/10], late[len(late)-1])
}

// TestUploadedRecipes runs the programs of docs/clients.md that find out whether an offset is uploaded. For a while after its
// restart, a leader returns no offset for -6, although records are pending.
func TestUploadedRecipes(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := stand.NewLab(t)
	l.LaunchBrokers(kafka.Options{Version: kafka.Kafka41, TieredStorage: kafka.TieredStorageOn, JVM: stand.QuietJava()})
	configs := stand.TieredConfigs(stand.SegmentConfigs(l.SegmentKey(), untilSegmentBytes), map[string]string{"local.retention.bytes": "1"})
	l.Must(l.CreateTopic(l.Ctx, "orders", 1, 1, configs))
	_, err := l.Fill(l.Connect(), "orders", 5, untilRecordBytes) // Three records fit into a segment.
	l.Must(err)
	const lastUploaded = 2
	awaitOffset := func(timestamp, want int64) {
		l.Await(fmt.Sprint("the offset for ", timestamp), func(ctx context.Context) error {
			found, err := l.ListOffsets(ctx, []string{"orders"}, []int32{0}, timestamp)
			if got := found["orders"][0].Offset; err == nil && got != want {
				return fmt.Errorf("got %d, want %d", got, want)
			}
			return err
		})
	}
	awaitOffset(codec.EarliestLocalTimestamp, lastUploaded+1)

	ports, err := kafka.FreePorts(2)
	l.Must(err)
	proxy := kafka.Loopback(ports[0])
	stand.Start(t, l.Ctx, fmt.Sprintf(`
upstream: {bootstrap_servers: [%q]}
listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.1:%d-%[3]d", first_node_id: 1, advertised_host: 127.0.0.1}]
`, l.Node(1).Address(), proxy, ports[1]))
	want := func(offset int, result string) {
		t.Helper()
		for _, r := range []recipe{{"kafka-clients", "java", "Uploaded.java"}, {"confluent-kafka", "python", "uploaded.py"}} {
			if got := r.run(t, proxy, offset); got != result+"\n" {
				t.Errorf("%s prints %q for offset %d, want %q", r.file, got, offset, result)
			}
		}
	}
	want(lastUploaded, "uploaded")
	want(lastUploaded+1, "not confirmed")

	node := l.Node(1)
	stand.RestartUnaware(t, node, func() {
		awaitOffset(codec.LatestTieredTimestamp, -1)
		want(lastUploaded+1, "not confirmed")
	})
	node.Kill()
	l.Must(node.SetProperty(stand.MetadataServers, node.Address()))
	l.StartNode(1)
	awaitOffset(codec.LatestTieredTimestamp, lastUploaded)
	want(lastUploaded, "uploaded")
}

// recipe is a block of code in docs/clients.md.
type recipe struct{ client, language, file string }

// run replaces only the address and the offset.
func (r recipe) run(t *testing.T, bootstrap string, offset int) string {
	t.Helper()
	root, err := kafka.Repository()
	stand.Must(t, err)
	page, err := os.ReadFile(filepath.Join(root, "docs", "clients.md"))
	stand.Must(t, err)
	block := regexp.MustCompile("(?s)\n## Is an offset uploaded\\?\n.*?```" + r.language + "\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("the page has no recipe in %s", r.language)
	}
	file := filepath.Join(t.TempDir(), r.file)
	source := strings.NewReplacer("127.0.0.1:9192", bootstrap, "4199", fmt.Sprint(offset)).Replace(string(block[1]))
	stand.Must(t, os.WriteFile(file, []byte(source), 0o600))

	client, err := clients.One(r.client)
	stand.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), kafka.WaitTimeout)
	defer cancel()
	cmd, err := client.Script(ctx, file)
	stand.Must(t, err)
	var stderr strings.Builder
	cmd.Stderr, cmd.Dir = &stderr, filepath.Dir(file)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", r.file, err, &stderr)
	}
	return string(out)
}
