// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

// TestFaults has one more fault while a replica is built. With the mode off, `tiergate replicas` must find the damage that Kafka does.
func TestFaults(t *testing.T) {
	stand.Tier(t, stand.Release)
	both := []replication.Mode{replication.Always, replication.Off}
	type setup struct {
		name, version string
		modes         []replication.Mode
		properties    map[string]string
	}
	setups := []setup{
		{"4.1", kafka.Kafka41, both, nil},
		{"3.9", kafka.Kafka39, both, nil},
		{"4.4", kafka.Kafka44, both, nil},
		{"4.4 with KIP-1023", kafka.Kafka44, []replication.Mode{replication.Requested, replication.Off}, map[string]string{replication.LastTieredOffset: "true"}},
	}
	for i, c := range stand.Repeats(setups...) {
		if !stand.Includes(stand.Suite) {
			c.modes = c.modes[:1]
		}
		t.Run(c.name, func(t *testing.T) {
			f := launchFaulty(t, c.version, c.modes[0], c.properties)
			for _, mode := range c.modes {
				f.Must(f.proxies.SetMode(f.Ctx, mode))
				f.mode = mode
				f.run(string(mode), func(f *faulty) {
					f.run("storage is away while the leader changes", outageAndElection)
					f.run("unclean election", func(f *faulty) { uncleanElections(f, c.properties != nil) })
					if i == 0 && !f.alone() {
						f.run("consumer quota", consumerQuota)
						f.run("late metadata", lateMetadata)
						f.run("copying is disabled", copyingDisabled)
						f.run("no safe start", noSafeStart)
					}
				})
			}
			if i == 0 {
				f.run("a random history", func(f *faulty) {
					stand.Tier(f.T, stand.Suite)
					f.Must(f.proxies.SetMode(f.Ctx, replication.Always))
					f.mode = replication.Always
					historiesWithFaults(f, "sample", 12, 3)
				})
			}
		})
	}
}

func (f *faulty) alone() bool { return f.mode == replication.Off }

// usual returns partitions on the brokers 2 and 3 with three leader epochs. They are local from 40 on, uploaded up
// to 130, and end at 140. Broker 2 leads.
func (f *faulty) usual(name string, n int32) []*partition {
	all := f.createTopic(name+"-"+string(f.mode), n, smallSegment, 2, 3)
	fill := func(batches int) {
		for _, p := range all {
			f.fill(p, batches, smallBatch, smallRecord)
		}
	}
	fill(4)
	f.deleteLocally(all, 2, 3)
	f.lead(all, 3, 2)
	fill(1)
	f.lead(all, 2, 3)
	fill(9)
	for _, p := range all {
		if got := f.awaitUploads(p); got != 130 {
			f.T.Fatalf("uploaded up to %d, want 130", got)
		}
	}
	return all
}

// wantDecision is that of the cluster, or with the mode off that the follower starts at 40.
func (f *faulty) wantDecision(p *partition, follower int32, outcome string, start int64) {
	f.T.Helper()
	if f.alone() {
		f.kafkaStarts(follower, p, 40)
		return
	}
	f.proxiedLab.wantDecision(p, follower, outcome, start)
}

// kafkaStarts expects the first offset of a follower that Kafka has built alone.
func (f *faulty) kafkaStarts(follower int32, p *partition, want int64) {
	f.T.Helper()
	if got := f.segments(follower, p)[0]; got != want {
		stand.KafkaDiffers(f.T, "%v starts at %d on broker %d, want %d", p, got, follower, want)
	}
}

// wantLoss makes broker 4 the leader, and checks whether it drops records and remote segments.
func (f *faulty) wantLoss(p *partition, loses bool, others ...int32) {
	f.T.Helper()
	remote := f.remoteSegments(p)
	f.lead([]*partition{p}, append([]int32{4}, others...)...)
	start := f.settle(p)
	f.T.Logf("%v: as leader, broker 4 has the log start %d", p, start)
	switch {
	case loses && start == 0:
		stand.KafkaDiffers(f.T, "%v has lost nothing", p)
	case loses:
		err := f.Poll("the first remote segment to be deleted", func(context.Context) error {
			if now := f.remoteSegments(p); len(now) > 0 && now[0] == 0 {
				return fmt.Errorf("the remote segments are %v", now)
			}
			return nil
		})
		if err != nil {
			stand.KafkaDiffers(f.T, "%v", err)
		}
	case start > 0:
		f.T.Errorf("%v: the log start is %d; want no loss", p, start)
	default:
		f.wantRecords(p)
		f.wantRemote(p, remote)
	}
}

// wantRemote checks that no remote segment is gone.
func (f *faulty) wantRemote(p *partition, before []int64) {
	f.T.Helper()
	now := f.remoteSegments(p)
	if slices.ContainsFunc(before, func(base int64) bool { return !slices.Contains(now, base) }) {
		f.T.Errorf("%v had the remote segments %v, and has %v", p, before, now)
	}
}

// outageAndElection interrupts the download of the epochs, and then renews the follower's state.
func outageAndElection(f *faulty) {
	all := f.usual("outage", 2)
	restore := f.loseStorage(4)
	f.reassign(all, 2, 3, 4)
	for _, p := range all {
		f.Await("broker 4 to drop its log", func(context.Context) error {
			if log, err := f.LocalLog(4, p.topic, p.index); err != nil || log.Start == 0 {
				return fmt.Errorf("its log is %+v: %w", log, err)
			}
			return nil
		})
	}
	f.lead(all, 3, 2, 4)
	if !f.alone() {
		f.Await("broker 4 to be held back", func(ctx context.Context) error {
			if f.hasISR(ctx, all[:1], 2, 3, 4) == nil {
				f.T.Error("broker 4 has joined the ISR without remote storage")
				return nil
			}
			if n, err := f.proxies.Gate(3).Metric(ctx, "tiergate_replicas_held_back", `reason="no_epochs"`, `replica="4"`); err != nil || n != 2 {
				return fmt.Errorf("the metric is %v: %w", n, err)
			}
			return nil
		})
		// It stays out across a restart of tiergate.
		f.proxies.Gate(3).Kill()
		f.Must(f.proxies.Gate(3).Start(f.Ctx))
		failed := f.failedBuilds(4, all[0])
		f.Await("further tries", func(ctx context.Context) error {
			if n := f.failedBuilds(4, all[0]); n < failed+3 && !f.T.Failed() {
				return fmt.Errorf("%d of 3", n-failed)
			}
			return nil
		})
		if err := f.hasISR(f.Ctx, all, 2, 3); err != nil {
			f.T.Error(err)
		}
		restore()
	}
	f.awaitISR(all, 2, 3, 4)
	restore()
	for _, p := range all {
		f.fill(p, 1, smallBatch, smallRecord)
	}
	f.wantDamaged(all, f.alone(), "no_epochs")
	f.wantLoss(all[0], f.alone(), 3, 2)
	f.wantLoss(all[1], false, 3, 2)
}

// wantDamaged checks what `tiergate replicas` says of broker 4, and follows its advice for the last partition.
func (f *faulty) wantDamaged(all []*partition, damaged bool, reason string) {
	f.T.Helper()
	last := all[len(all)-1]
	found := f.damaged(last.topic)
	for _, p := range all {
		got := slices.DeleteFunc(slices.Clone(found), func(r surveyed) bool { return r.Partition != p.index })
		if damaged != (len(got) > 0) || damaged && (len(got) != 1 || got[0].Replica != 4 || got[0].Reason != reason) {
			f.T.Fatalf("%v: tiergate replicas finds %+v; want broker 4 with %s: %v", p, got, reason, damaged)
		}
		if damaged && p == last {
			f.reassign([]*partition{p}, got[0].Repair.Without...)
			f.awaitRemoved(4, p)
			f.reassign([]*partition{p}, got[0].Repair.Restored...)
			f.awaitISR([]*partition{p}, 2, 3, 4)
		}
	}
}

func (f *faulty) awaitRemoved(id int32, p *partition) {
	f.T.Helper()
	f.Await(fmt.Sprintf("broker %d to delete %v", id, p), func(context.Context) error {
		if _, err := f.LocalLog(id, p.topic, p.index); err == nil {
			return errors.New("it has a log")
		}
		return nil
	})
}

// surveyed is a replica in the output of `tiergate replicas --json`.
type surveyed struct {
	Partition, Replica int32
	Damaged            bool
	State, Reason      string
	Repair             struct{ Without, Restored []int32 }
	LostBelow          int64 `json:"lost_below"`
}

// damaged returns the replicas that `tiergate replicas` calls damaged, once it knows the state of each.
// An unclean election also loses uploads, and leaves a stale -5 on the truncated replicas, with or without tiergate.
func (f *faulty) damaged(topic string) (found []surveyed) {
	f.T.Helper()
	f.Await("the result of tiergate replicas", func(ctx context.Context) error {
		out, exit := exec.CommandContext(ctx, stand.Binary(), "replicas", "-b", f.Node(steady).Address(), "--topic", topic, "--json").Output()
		var all []surveyed
		if err := json.Unmarshal([]byte("["+strings.ReplaceAll(strings.TrimSpace(string(out)), "\n", ",")+"]"), &all); err != nil || len(all) == 0 {
			return fmt.Errorf("%w, %w: %s", exit, err, out)
		}
		hasProblem := slices.ContainsFunc(all, func(r surveyed) bool { return r.State != "intact" || r.LostBelow > 0 })
		found = slices.DeleteFunc(all, func(r surveyed) bool { return r.State == "intact" || r.Reason == "stale_remote_end" })
		if slices.ContainsFunc(found, func(r surveyed) bool { return !r.Damaged }) || (exit != nil) != hasProblem {
			return fmt.Errorf("%w: %+v", exit, found)
		}
		return nil
	})
	return found
}

// uncleanElections has broker 3 lag, adds broker 4, freezes the leader, and elects broker 3.
//
//   - low: the leader's local start is below the end of broker 3, so only a skip puts broker 4 above it.
//   - high: the local start is above it too.
//   - stale: the old leader truncates and leads again. Its -5 then names an upload of records that are lost.
//   - overrun: the new leader begins a segment inside a remote segment of the old one.
func uncleanElections(f *faulty, native bool) {
	low, high, stale := f.usual("low", 1), f.usual("high", 2), f.usual("stale", 1)
	added, overrun := slices.Concat(low, high), f.usual("overrun", 1)
	all := slices.Concat(added, stale, overrun)
	f.StopNode(3)
	for _, p := range all {
		f.fill(p, 6, smallBatch, smallRecord)
		f.awaitUploads(p)
	}
	f.deleteLocally(high, 2)
	for _, p := range high {
		f.fill(p, 1, smallBatch, smallRecord) // Kafka's own KIP-1023 waits while no record is pending
	}
	f.reassign(added, 2, 3, 4)
	f.awaitISR(low, 2, 4)
	f.awaitISR(high, 2, 4)
	start := int64(40)
	if native {
		start = 190
	}
	if f.alone() {
		f.kafkaStarts(4, low[0], start)
	} else if f.wantStart(4, low[0], start); !native && f.logged(2, low[0], `"outcome":"lagging_replica"`) == 0 {
		f.T.Error("no outcome lagging_replica")
	}

	f.StopNode(4)
	thaw := f.freeze(2)
	f.StartNode(3)
	f.electUnclean(all, 3)
	thaw()
	f.fill(overrun[0], 1, 1, smallSegment-500)
	for _, p := range all {
		f.fill(p, 1, smallBatch, smallRecord)
	}
	f.StartNode(4)
	f.AwaitFullISRs(f.Brokers())

	f.deleteLocally(overrun, 3)
	if got, err := f.read(overrun[0], readUncommitted); err != nil {
		f.T.Error(err)
	} else if got[140].size != smallRecord {
		stand.KafkaDiffers(f.T, "remote storage does not deliver the lost record at 140")
	}

	if f.alone() { // the old leader of high has lost its epochs too
		for _, p := range high {
			f.settle(p) // until the next upload, Kafka's own KIP-1023 damages every new replica
		}
		f.reassign(high, 3, 4)
		for _, p := range high {
			f.awaitRemoved(2, p)
		}
		f.reassign(high, 3, 4, 2)
		f.AwaitFullISRs(f.Brokers())
	}
	f.wantDamaged(high, f.alone(), "start_above_leader")
	f.wantLoss(low[0], f.alone() && native, 3, 2)
	f.wantLoss(high[0], f.alone(), 3, 2)
	f.wantLoss(high[1], false, 3, 2)
	if native {
		return // with that -6, Kafka's own follower never gets in sync
	}

	p := stale[0]
	f.lead(stale, 2, 3)
	f.configure(p.topic, f.SegmentKey(), "65536")
	f.fill(p, 6, smallBatch, smallRecord)
	f.reassign(stale, 2, 3, 4)
	f.awaitISR(stale, 2, 3, 4)
	f.wantDecision(p, 4, "not_built", 40)
	f.lead(stale, 4, 2, 3)
	f.wantRecords(p)
}

// consumerQuota adds replicas whose lookups exceed a quota, while the same connection replicates another topic.
func consumerQuota(f *faulty) {
	const partitions, batch = 10, 400
	bystander := f.createTopic("bystander-"+string(f.mode), 1, 1<<20, 2, 4)[0]
	all := f.createTopic("quota-"+string(f.mode), partitions, 1<<20, 2, 3)
	fill := func(batches int) {
		each(f.proxiedLab, all, func(p *partition) (err error) {
			for i := 0; i < batches && err == nil; i++ {
				err = f.plainProducer(p).write(batch, 1000)
			}
			return err
		})
	}
	fill(1)
	f.deleteLocally(all, 2, 3)
	fill(5)
	for _, p := range all {
		f.awaitUploads(p)
	}
	defer f.limitConsumers(4, 1000)()                  // one batch would mute the connection for minutes
	f.configure(bystander.topic, "retention.ms", "-1") // brokers apply changes in order
	stop := f.slowestWrite(bystander, 50*time.Millisecond, 1)
	f.reassign(all, 2, 3, 4)
	f.awaitISR(all, 2, 3, 4)
	f.T.Logf("the slowest write to another topic took %v", stop().Round(time.Millisecond))
	if n := f.shrinks(2, bystander); n > 0 {
		f.T.Errorf("the ISR of another topic shrank %d times", n)
	}
	if !f.alone() {
		// The event loops bring this counter up to date only once a second.
		f.Await("one connection to be closed for the quota", func(ctx context.Context) error {
			n, err := f.proxies.Gate(2).Metric(ctx, "tiergate_sessions_ended_total", `reason="lookup_throttled"`)
			if err == nil && n != 1 {
				err = fmt.Errorf("%v were closed, after the decisions %+v", n, f.decisions(2, all[0].topic))
			}
			return err
		})
		f.proxies.Gate(2).Kill() // which ends its pause
		f.Must(f.proxies.Gate(2).Start(f.Ctx))
	}
	f.lead(all, 4, 2, 3)
	f.wantRecords(all...)
}

// lateMetadata has the follower see each upload only after the next ones.
func lateMetadata(f *faulty) {
	all := f.usual("late", 1)
	f.metadata.lag.Store(int64(3 * time.Second))
	defer f.metadata.lag.Store(0)
	stop := f.slowestWrite(all[0], 300*time.Millisecond, smallBatch)
	began := time.Now()
	f.reassign(all, 2, 3, 4)
	err := f.Poll("broker 4 to be in sync", func(ctx context.Context) error { return f.hasISR(ctx, all, 2, 3, 4) })
	stop()
	f.Must(err)
	f.T.Logf("in sync after %v, from offset %d on", time.Since(began).Round(time.Second), f.segments(4, all[0])[0])
	f.metadata.lag.Store(0)
	f.wantLoss(all[0], false, 2, 3)
}

// copyingDisabled takes Kafka's way out of tiered storage, and adds a replica halfway.
func copyingDisabled(f *faulty) {
	all := f.usual("leaving", 1)
	p := all[0]
	f.configure(p.topic, "local.retention.ms", "-2") // Kafka demands that first.
	f.configure(p.topic, "remote.log.copy.disable", "true")
	f.reassign(all, 2, 3, 4)
	f.awaitISR(all, 2, 3, 4)
	f.wantDecision(p, 4, "copy_disabled", 40)
	f.Must(f.AlterTopicConfigs(f.Ctx, p.topic, map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}))
	p.start = 40
	f.Must(f.reaches(2, p, codec.EarliestTimestamp, p.start))
	f.lead(all, 4, 2, 3)
	f.wantRecords(p)
}

// noSafeStart has an aborted transaction from below the leader's local start to above its last upload.
func noSafeStart(f *faulty) {
	all := f.createTopic("spanned-"+string(f.mode), 1, smallSegment, 2)
	p := all[0]
	w, err := f.transactionalProducer(p)
	f.Must(err)
	f.Must(w.write(3, 10))
	f.fill(p, 10, smallBatch, smallRecord)
	f.Must(w.abort())
	f.awaitUploads(p)
	f.configure(p.topic, "local.retention.bytes", "6000")
	f.Must(f.reaches(2, p, codec.EarliestLocalTimestamp, 33))
	f.configure(p.topic, "local.retention.bytes", "-2")
	f.reassign(all, 2, 4)
	f.awaitISR(all, 2, 4)
	f.lead(all, 4, 2)
	got, err := f.read(p, readCommitted)
	f.Must(err)
	if !slices.Equal(got, p.want(readUncommitted)) {
		stand.KafkaDiffers(f.T, "read_committed delivers %d records, want 103 with the aborted ones", len(got))
		f.wantRecords(p)
	}
	if !f.alone() && f.logged(2, p, `"level":"WARN"`, `"outcome":"no_safe_start"`) == 0 {
		f.T.Errorf("no warning with the outcome no_safe_start, but %+v", f.decisions(2, p.topic))
	}
}
