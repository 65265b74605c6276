// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var (
	outageCount = flag.Int("outages", 0, "the number of ordinary outages; default: 6, and 100 at night")
	outageSeed  = flag.Uint64("outage-seed", 1, "the seed that chooses the ordinary outages")
)

// TestOrdinaryOutages loses no disk, so tiergate has nothing to protect, and must leave everything to Kafka.
// Each layout has half of the outages, one after the other on one cluster. So an outage costs only its own starts.
func TestOrdinaryOutages(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	count := *outageCount
	if count == 0 {
		count = slices.Max(stand.Repeats(6, 100))
	}
	for i, l := range []layout{separate, combined} {
		t.Run(string(l), func(t *testing.T) {
			t.Parallel()
			o := launchOutages(t, l)
			defer o.logFailure()
			random := rand.New(rand.NewPCG(*outageSeed, uint64(i)))
			for n := i; n < count; n += 2 {
				o.play(n, o.choose(random, n/2))
			}
			o.finish()
		})
	}
}

// outages is a cluster whose nodes stop and return.
type outages struct {
	*machines
	// seen counts the runs and the states that they have met, so that the log shows what was tested.
	seen map[string]int
}

// outage is the stops of some nodes, and their return.
type outage struct {
	// stops and returns are the same nodes in two orders. killed are those that get no clean stop.
	stops, returns []int32
	killed         map[int32]bool
	// awaitsFencing means that the first node returns only after the cluster has noticed the stops.
	awaitsFencing bool
	// awaitsSync means that the next outage begins only when the replicas have caught up.
	awaitsSync bool
}

// copyingPrefix begins the names of the topics whose second replica never finishes its copy.
const copyingPrefix = "copying-"

func launchOutages(t *testing.T, l layout) *outages {
	m := &machines{snapshotLab: &snapshotLab{Lab: stand.NewLab(t), layout: l, dir: t.TempDir()}}
	options := m.options(kafka.Kafka41)
	maps.Copy(options.Properties, throttledForHours)
	m.LaunchBrokers(options)
	m.installCommands()
	m.writeHistory()
	m.acknowledged = m.history

	o := &outages{machines: m, seen: map[string]int{}}
	m.Must(cluster.SetBrokerConfig(m.Ctx, m.Admin(), "leader.replication.throttled.rate", "1", 1, 2, 3))
	for _, replicas := range [][]int32{{1, 2}, {2, 3}, {3, 1}} {
		o.beginCopy(replicas)
	}
	return o
}

// beginCopy adds a replica to a topic. The throttle gives it a batch or two after each start of the leader.
func (o *outages) beginCopy(replicas []int32) {
	const batches, batchBytes = 300, 12_000
	name := fmt.Sprint(copyingPrefix, replicas[0])
	configs := stand.TieredConfigs(segmentSize, map[string]string{throttledReplicas: "*"})
	o.Must(o.CreateAssigned(o.Ctx, name, 1, replicas[:1], configs))
	client := o.producer()
	defer client.Close()
	_, err := o.Fill(client, name, batches, batchBytes)
	o.Must(err)
	o.awaitUpload(name)
	o.acknowledged[name] = o.read(name)

	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: name, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}},
	}
	_, err = req.RequestWith(o.Ctx, client)
	o.Must(err)
	o.Await("the new replica", func(context.Context) error {
		_, err := os.Stat(filepath.Join(o.Node(replicas[1]).DataDir(), name+"-0", "partition.metadata"))
		return err
	})
}

// choose takes the sizes in turn, so that a short run has all of them. The large ones are rarer, because they cost most.
func (o *outages) choose(random *rand.Rand, turn int) outage {
	var ids []int32
	for _, n := range o.Nodes() {
		ids = append(ids, n.NodeID())
	}
	shuffled := func(ids []int32) []int32 {
		ids = slices.Clone(ids)
		random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		return ids
	}
	sizes := []int{2, len(ids), 1, 2, 1, 2, 1, len(ids) - 1}

	out := outage{stops: shuffled(ids)[:sizes[turn%len(sizes)]], killed: map[int32]bool{}}
	out.returns = shuffled(out.stops)
	for _, id := range out.stops {
		out.killed[id] = random.IntN(2) == 0
	}
	out.awaitsFencing = random.IntN(2) == 0
	out.awaitsSync = random.IntN(2) == 0
	return out
}

func (o *outages) play(number int, out outage) {
	o.T.Logf("outage %d with the seed %d: %+v", number, *outageSeed, out)
	for _, id := range out.stops {
		o.stop(id, out.killed[id])
	}
	if out.awaitsFencing && o.hasMajority() {
		o.AwaitMetadata(o.runningBrokers(), "the stopped brokers to be fenced", o.listsOnlyRunning)
		o.write()
	}
	serving := o.runningBrokers()
	o.checkReplicas(serving)

	// A node finishes its start only when there is a quorum.
	startsBefore := map[int32]int{}
	for _, id := range out.returns {
		if id != controller {
			o.checkPrepare(id)
		}
		startsBefore[id] = o.countInLog(id, startedLine)
		o.spawn(o.Node(id))
		if o.hasMajority() {
			o.awaitStarts(startsBefore)
			serving = o.runningBrokers()
		}
		o.checkReplicas(serving)
	}

	o.awaitRecovery(out.awaitsSync)
	o.write()
}

// stop kills a broker whose clean stop cannot finish for lack of a quorum, as a supervisor does.
func (o *outages) stop(id int32, kills bool) {
	const withoutQuorum = 2 * time.Second
	switch {
	case kills:
		o.Node(id).Kill()
		o.seen["kills"]++
	case !o.hasMajority():
		ctx, cancel := context.WithTimeout(o.Ctx, withoutQuorum)
		defer cancel()
		_ = o.Node(id).Stop(ctx) // The error only says that the node was killed.
		o.seen["stops without a quorum"]++
	case o.terminate(o.Node(id)):
		o.seen["clean stops"]++
	default:
		o.seen["stops that were too slow"]++
	}
}

func (o *outages) hasMajority() bool {
	if o.layout == separate {
		return o.Node(controller).Running()
	}
	return len(o.runningNodes()) >= 2
}

func (o *outages) runningBrokers() []*kafka.Node {
	return slices.DeleteFunc(o.Brokers(), func(n *kafka.Node) bool { return !n.Running() })
}

// awaitRecovery waits for a leader of every partition, and perhaps for all replicas but the throttled ones.
func (o *outages) awaitRecovery(inSync bool) {
	o.AwaitMetadata(o.Brokers(), "the recovery", func(resp *kmsg.MetadataResponse) error {
		for _, topic := range resp.Topics {
			p := topic.Partitions[0]
			isBehind := len(p.ISR) < len(p.Replicas) && !strings.HasPrefix(*topic.Topic, copyingPrefix)
			if p.Leader < 0 || inSync && isBehind {
				return fmt.Errorf("%s has the leader %d, and the ISR %v", *topic.Topic, p.Leader, p.ISR)
			}
		}
		return nil
	})
}

// write offers a large record to each topic that has remote segments. Segments roll, and a replica that
// is down falls behind. A topic that takes no write now is left out.
func (o *outages) write() {
	client := o.producer()
	ctx, cancel := context.WithTimeout(o.Ctx, 3*time.Second)
	defer cancel()

	var records []*kgo.Record
	for _, t := range o.topics() {
		if t.isUploaded() {
			records = append(records, stand.RandomRecord(t.name, 0, recordBytes))
		}
	}
	context.AfterFunc(ctx, client.Close) // A client waits for a request that it has sent, whatever the context says.
	for _, result := range client.ProduceSync(ctx, records...) {
		if result.Err == nil {
			o.seen["acknowledged writes"]++
		}
	}
}

// checkPrepare runs what a supervisor runs before the start.
func (o *outages) checkPrepare(id int32) {
	before := o.files(id)
	result := o.Tiergate("prepare", o.Node(id).PropertiesPath(), "-b", o.servers(), "--protect", "--json")
	var got stand.PrepareResult
	o.DecodeResult(result.Stdout, &got)
	o.seen["prepare has ended as "+got.End]++
	if result.ExitCode != 0 || got.HeldBack {
		o.T.Errorf("node %d is held back: %v", id, result)
	}
	if after := o.files(id); !maps.Equal(before, after) {
		maps.DeleteFunc(before, func(path, state string) bool { return after[path] == state })
		o.T.Errorf("the disk of node %d has changed, at least in %v: %v", id, before, result)
	}
}

// files returns the size and the time of all that is in a node's log directory. Kafka deletes its lock at a clean stop,
// and tiergate creates it again.
func (o *outages) files(id int32) map[string]string {
	files := map[string]string{}
	root := o.Node(id).DataDir()
	o.Must(filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == root || entry.Name() == ".lock" {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			files[path] = fmt.Sprint(info.Size(), " bytes at ", info.ModTime())
		}
		return err
	}))
	return files
}

// stopAdvice matches the imperative, but neither "stopped", nor "do not stop", nor "consumers stop at".
var stopAdvice = regexp.MustCompile(`\b(Stop|STOP)\b|(,|\bfirst|\band|\bthen|\bThen) stop\b`)

// checkReplicas runs the check of the manual, if a broker can respond.
func (o *outages) checkReplicas(serving []*kafka.Node) {
	if len(serving) == 0 {
		return
	}
	result := o.Tiergate("replicas", "-b", strings.Join(o.BootstrapServers(), ","))
	text := strings.Join(strings.Fields(result.Stdout+result.Stderr), " ")
	o.seen[fmt.Sprint("replicas has exited with ", result.ExitCode)]++
	if strings.Contains(text, "no leader for") {
		o.seen["replicas has found partitions without a leader"]++
	}
	if stopAdvice.MatchString(text) {
		o.T.Errorf("replicas advises a stop: %v", result)
	}
}

// finish checks that the outages were ordinary ones, and that the copies were under way in all of them.
func (o *outages) finish() {
	o.awaitRecovery(true)
	o.wantAllRecords()

	topics, err := o.Admin().ListTopics(o.Ctx)
	o.Must(errors.Join(err, topics.Error()))
	for name, topic := range topics {
		if p := topic.Partitions[0]; strings.HasPrefix(name, copyingPrefix) && len(p.ISR) == len(p.Replicas) {
			stand.KafkaDiffers(o.T, "the throttled copy of %s has finished", name)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(o.seen)) {
		o.T.Logf("%s: %d", what, o.seen[what])
	}
}
