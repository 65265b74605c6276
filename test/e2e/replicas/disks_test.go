// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

var disksVersionFlag = flag.String("disks-version", kafka.Kafka41, "the Kafka of TestReplacedDisks and TestEveryDiskInTurn")

// TestReplacedDisks shows that a skip is no worse than Kafka alone when further disks are replaced, and that
// tiergate replicas finds and repairs what such replacements can leave behind. Topics named alone-* are the control.
func TestReplacedDisks(t *testing.T) {
	stand.Tier(t, stand.Release)
	c := launch(t, replication.Options{
		Version: *disksVersionFlag, Mode: replication.Off, Brokers: 3,
		Properties: map[string]string{"transaction.partition.verification.enable": "false"}, // for hangingTransaction
	})
	c.keepsTopics = true
	c.run("the next rebuild", nextRebuild)
	c.run("a stuck last stable offset", stuckLastStableOffset)
	c.run("a hanging transaction", hangingTransaction)
	c.run("no leader", missedElection)
	c.run("an early start", earlyStart)
	c.run("lost metadata", lostMetadata) // last, since it destroys the metadata of all topics
}

// acrossPending returns a partition with a transaction from offset 70 to 103. It is uploaded up to 92, and entirely local.
func (c *proxiedLab) acrossPending(topic string, end func(*producer) error, replicas ...int32) *partition {
	c.T.Helper()
	p := c.withTransaction(topic, 7, 3, end, replicas...)
	c.wantPending(p, 93)
	return p
}

// withTransaction writes some batches, a transaction of three records, more batches, and the end of the transaction.
func (c *proxiedLab) withTransaction(topic string, before, inside int, end func(*producer) error, replicas ...int32) *partition {
	c.T.Helper()
	p := c.createTopic(topic, 1, smallSegment, replicas...)[0]
	c.fill(p, before, smallBatch, smallRecord)
	w, err := c.transactionalProducer(p)
	c.Must(err)
	c.Must(w.write(3, 10))
	c.fill(p, inside, smallBatch, smallRecord)
	c.Must(end(w))
	return p
}

func (c *proxiedLab) wantPending(p *partition, want int64) {
	c.T.Helper()
	if got := c.awaitUploads(p); got != want {
		c.T.Fatalf("%v is uploaded up to %d, want %d", p, got, want)
	}
}

// lead makes a node the leader of the topics of the partitions.
func (c *proxiedLab) lead(node int32, all ...*partition) {
	c.T.Helper()
	var topics []string
	for _, p := range all {
		p.leader = node
		topics = append(topics, p.topic)
	}
	topics = slices.Compact(topics)
	c.Must(c.AwaitISR(c.Ctx, node, topics...))
	c.Must(c.Elect(c.Ctx, node, topics...))
	each(c, all, func(p *partition) error { return c.reaches(node, p, codec.LatestTimestamp, p.end) })
}

// localFromInsideTransaction returns a partition whose leader's local log begins inside an aborted transaction, so Kafka
// alone builds followers there.
func (c *proxiedLab) localFromInsideTransaction(topic string) *partition {
	p := c.acrossPending(topic, (*producer).abort, 1, 2, 3)
	c.configure(p.topic, "local.retention.bytes", "1")
	c.Must(c.reaches(1, p, codec.EarliestLocalTimestamp, 93))
	c.configure(p.topic, "local.retention.bytes", "-2")
	return p
}

// nextRebuild prepares node 2, lets it lead, and then replaces the disk of node 3 without tiergate.
func nextRebuild(c *proxiedLab) {
	abort, commit := (*producer).abort, (*producer).commit
	aborted := c.acrossPending("next-aborted", abort, 1, 2, 3)
	kept := c.acrossPending("next-kept", abort, 1, 2, 3)
	committed := c.acrossPending("next-committed", commit, 1, 2, 3)
	control := c.acrossPending("alone-aborted", abort, 1, 2, 3)

	// Here the transaction spans the end of an earlier segment, at 63, and its abort is uploaded.
	uploaded := c.withTransaction("next-uploaded", 5, 2, abort, 1, 2, 3)
	c.fill(uploaded, 3, smallBatch, smallRecord)
	c.wantPending(uploaded, 94)

	harmed := c.localFromInsideTransaction("alone-harmed-1")

	all := []*partition{aborted, kept, committed, control, uploaded}
	c.AwaitFullISRs(c.Brokers())
	c.Must(c.WipeDisk(c.Ctx, 2, control.topic))
	c.wantPrepared(2, aborted, "aborted_transaction")
	c.wantPrepared(2, kept, "aborted_transaction", "--keep-local", "2500B")
	c.wantPrepared(2, committed, "93")
	c.wantPrepared(2, uploaded, "40", "--keep-local", "7000B")
	c.StartNode(2)
	c.lead(2, all...)
	c.wantRecords(all...)

	c.rebuild(3, all)
	c.wantStart(3, uploaded, 63)
	c.lead(3, all...)
	c.wantRecords(all...)
	c.survey("next-*", 0, "12 replicas: 12 intact")

	stand.SetUp(c.T, func(attempt int) error {
		if attempt > 1 {
			harmed = c.localFromInsideTransaction("alone-harmed-2")
			c.rebuild(3, []*partition{harmed})
		}
		c.lead(3, harmed)
		got, err := c.read(harmed, readCommitted)
		if err == nil && !slices.Equal(got, harmed.want(readUncommitted)) {
			err = fmt.Errorf("%v delivers %d records, want the aborted ones too", harmed, len(got))
		}
		return err
	})
	c.RunSteps(c.steps(harmed.topic, "on node 3 is inconsistent: it was built at offset 93, inside a transaction that began at 70"))
	harmed.leader = 1
	c.wantRecords(harmed)
	c.settle(harmed)
	c.survey(harmed.topic, 0, "3 intact")
	c.lead(3, harmed)
	c.wantRecords(harmed)
}

// stuckLastStableOffset elects a replica that ends between a transaction and its marker. The other replica then loses the marker.
func stuckLastStableOffset(c *proxiedLab) {
	p := c.acrossPending("stuck", (*producer).commit, 3, 2)
	c.AwaitFullISRs(c.Brokers())
	c.Must(c.WipeTopics(c.Ctx, 2, p.topic))
	c.wantPrepared(2, p, "93")
	c.StopNode(3)
	c.StartNode(2)

	// Node 3 has more records, so no election is advised.
	if steps := c.steps(p.topic, "Kafka waits for node 3"); len(steps) > 0 {
		c.T.Errorf("an election is advised: %+v", steps)
	}
	c.awaitElection([]*partition{p}, 2, kadm.ElectLiveReplica)
	p.records = slices.DeleteFunc(p.records, func(w written) bool { return w.offset >= 93 })
	c.fill(p, 2, smallBatch, smallRecord)
	c.StartNode(3)
	c.lead(3, p)

	c.RunSteps(c.steps(p.topic, "on node 3 is inconsistent: its last stable offset is stuck at 70"))
	c.survey(p.topic, 2, "at the offsets 70 to 72 (records: 3)") // No repair brings the marker back.
	c.lead(3, p)
	c.settle(p)
	c.wantRecords(p)
}

// hangingTransaction writes a transactional batch after its transaction was committed, so that no replica gets a marker for it.
func hangingTransaction(c *proxiedLab) {
	p := c.createTopic("hanging", 1, smallSegment, 2, 3)[0]
	w, err := c.transactionalProducer(p)
	c.Must(err)
	c.Must(w.write(3, 10))
	c.survey(p.topic, 0, "2 intact") // a transaction that is under way is no finding
	c.Must(w.commit())
	w.open = &transaction{first: -1, aborted: true}
	c.Must(w.write(3, 10))

	c.RunSteps(c.steps(p.topic, "a transaction is open from offset 4 on, although its coordinator has completed it"))
	c.settle(p)
	c.survey(p.topic, 0, "2 intact")
	c.wantRecords(p)
}

// missedElection leaves a partition without a leader although its only replica runs.
//
// After a start on a new disk, the controller still has the old directory id for each replica. If it unfences the broker before
// the broker reports the new ids, it elects nobody, and the report causes no election. To be independent of that race, the
// test itself reports a directory id that the broker does not have. The broker then corrects it.
func missedElection(c *proxiedLab) {
	var p *partition
	stand.SetUp(c.T, func(attempt int) error {
		p = c.createTopic(fmt.Sprint("leaderless", attempt), 1, smallSegment, 2)[0]
		c.fill(p, 4, smallBatch, smallRecord)
		c.assignToMissingDirectory(2, p)
		return c.onlineWithLeader(-1, []*partition{p})
	})
	c.RunSteps(c.steps(p.topic, fmt.Sprintf("PROBLEM: no leader for 1 partition: %v. A complete replica is running", p)))
	c.survey(p.topic, 0, "1 intact")
	c.wantRecords(p)
}

func (c *proxiedLab) assignToMissingDirectory(node int32, all ...*partition) {
	c.T.Helper()
	log, err := os.ReadFile(c.Node(node).LogPath())
	c.Must(err)
	registrations := regexp.MustCompile(`registered broker \d+ with broker epoch (\d+)`).FindAllSubmatch(log, -1)
	if len(registrations) == 0 {
		c.T.Fatalf("the log of node %d has no broker epoch", node)
	}
	epoch, err := strconv.ParseInt(string(registrations[len(registrations)-1][1]), 10, 64)
	c.Must(err)
	missing := kmsg.AssignReplicasToDirsRequestDirectory{ID: [16]byte{1, 2, 3}}
	for _, p := range all {
		topic, err := kafka.TopicMetadata(c.Ctx, c.client, p.topic)
		c.Must(err)
		missing.Topics = append(missing.Topics, kmsg.AssignReplicasToDirsRequestDirectoryTopic{
			TopicID:    topic.TopicID,
			Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{Partition: p.index}},
		})
	}

	controller, err := kafka.Dial(c.Ctx, c.Node(1).ControllerAddress(), "test")
	c.Must(err)
	defer controller.Close()
	resp, err := controller.Request(c.Ctx, &kmsg.AssignReplicasToDirsRequest{
		BrokerID: node, BrokerEpoch: epoch, Directories: []kmsg.AssignReplicasToDirsRequestDirectory{missing},
	})
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.(*kmsg.AssignReplicasToDirsResponse).ErrorCode))
}

// lostMetadata replaces the disk that has the only replica of __remote_log_metadata. Node 3 leads, and has every record locally.
func lostMetadata(c *proxiedLab) {
	local := func(topic string) *partition {
		p := c.createTopic(topic, 1, smallSegment, 3, 2)[0]
		c.fill(p, 10, smallBatch, smallRecord)
		c.wantPending(p, 90)
		return p
	}
	wiped, control, earlier := local("wiped"), local("alone-wiped"), local("skipped-earlier")

	// One replica skips while the metadata still has three replicas.
	c.AwaitFullISRs(c.Brokers())
	c.Must(c.WipeTopics(c.Ctx, 2, earlier.topic))
	c.wantPrepared(2, earlier, "90")
	c.StartNode(2)
	c.AwaitFullISRs(c.Brokers())

	metadata := []*partition{{topic: codec.RemoteLogMetadata, leader: 1}}
	c.reassign(metadata, 2)
	c.awaitISR(metadata, 2)
	proxyCopies(c)

	// That replica is on a disk of its own, which survives.
	c.StopNode(2)
	c.Must(c.AwaitOutOfISR(c.Ctx, 2, wiped.topic, control.topic, earlier.topic))
	directory := filepath.Join(c.Node(2).DataDir(), earlier.String())
	saved := filepath.Join(filepath.Dir(c.Node(2).DataDir()), earlier.String())
	c.Must(errors.Join(os.Rename(directory, saved), c.Node(2).Wipe(c.Ctx), os.Rename(saved, directory)))

	plan, _ := c.tiergate("rebuild", c.Node(2).PropertiesPath(), "-b", c.otherBroker(2), "--min-saving", "1", "--dry-run", "--json")
	if want := `"topic":"wiped","partition":0,"skips":false,"reason":"metadata_at_risk"`; !strings.Contains(plan, want) {
		c.T.Errorf("tiergate rebuild --dry-run prints\n%s\nwant %s", plan, want)
	}
	c.wantPrepared(2, wiped, "metadata_at_risk")
	c.StartNode(2)
	c.lead(2, wiped, control)
	for _, p := range []*partition{wiped, control} {
		p.start = c.settle(p)
		if p.start > 0 {
			c.T.Errorf("%v has lost the records below %d", p, p.start)
		}
	}
	c.wantRecords(wiped, control)

	c.metadataLost = true
	steps := c.steps(earlier.topic, "on node 2 is unreadable: its local log starts at 90, and its broker finds no metadata")
	c.survey(earlier.topic, 2, noSegment+" 0 to 89")
	if deletions := only("delete", steps); len(deletions) > 0 {
		c.T.Errorf("a deletion is advised: %+v", deletions)
	}
	c.RunSteps(steps)
	c.survey(earlier.topic, 2, "2 replicas: 2 unknown; 0 not in sync.") // The leader uploads its log again only after a restart.
	c.StopNode(3)
	c.StartNode(3)
	c.lead(3, earlier)
	c.settle(earlier)
	c.survey(earlier.topic, 0, "2 intact")
	c.deleteLocally([]*partition{earlier}, 3)
	c.wantRecords(earlier) // all of them from remote storage
}

// proxyCopies adds a replica through the proxy while another broker has the only replica of the metadata.
func proxyCopies(c *proxiedLab) {
	c.Must(c.proxies.SetMode(c.Ctx, replication.Always))
	p := c.partlyLocal("through-proxy", 1)
	c.fill(p, 7, smallBatch, smallRecord)
	c.wantPending(p, 100)
	c.reassign([]*partition{p}, 1, 3)
	c.awaitISR([]*partition{p}, 1, 3)
	c.wantDecision(p, 3, "metadata_at_risk", 40)
	c.Must(c.proxies.SetMode(c.Ctx, replication.Off))
	if c.logged(1, p, `"level":"WARN"`, "a replica does not skip") == 0 {
		c.T.Error("the proxy has not warned")
	}
}
