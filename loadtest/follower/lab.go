// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"tiergate/internal/output"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
)

// Options are the options of Run.
type Options struct {
	// Versions of Kafka, each with a cluster of its own, one after the other.
	Versions []string
	// Binary is the path of tiergate.
	Binary string
	Cases  []Case
	// Logger gets the progress.
	Logger *slog.Logger
	// Policies are measured one after the other. Default: both.
	Policies []Policy
	// Followers are versions of Kafka from 4.3 on, in ascending order. The wiped broker runs each of
	// them in place of the cluster's version, and requests -6 itself under EarliestPendingUpload.
	Followers []string
}

// Policy is where an empty replica of a tiered topic starts to copy.
type Policy string

const (
	// EarliestLocal is KIP-405, the default of every broker: at the leader's earliest local
	// offset (ListOffsets -4). Run sets replica_bootstrap to off for it.
	EarliestLocal Policy = "-4"
	// EarliestPendingUpload is KIP-1023: at the first offset that is not in remote storage
	// (ListOffsets -6). Run sets replica_bootstrap to always for it, or to requested with
	// Options.Followers.
	EarliestPendingUpload Policy = "-6"
)

// Row is the rebuild of one case's replicas. Everything but the durations follows from the leader's log.
type Row struct {
	Case, Kafka string
	Policy      Policy
	// Follower is the version of the wiped broker, if it is one of Options.Followers.
	Follower string
	// Steps are the decisions that tiergate logged for partition 0, in order. Repeated decisions are listed once.
	Steps []string
	// Start is the first offset that was copied, or would have been.
	Start int64
	// LogStart and End are the replica's, in sync.
	LogStart int64
	End      int64
	// CopiedBytes are the record batches that were copied, of all partitions.
	CopiedBytes int64
	// WaitsFor is what the replica had to wait for; "" if nothing.
	WaitsFor string
	// CaughtUp is the time from the start of the broker's process until the replica was in sync, including waits.
	CaughtUp time.Duration
	// BrokerStart is the part of CaughtUp until the broker and its tiered storage were ready.
	BrokerStart time.Duration
}

// through is how the replica of every row reaches its leader.
const through = "through tiergate"

// The nodes of a cluster. The third one runs only if a case needs another leader.
const (
	leaderNode int32 = 1 + iota
	wipedNode
	spareNode
)

// Run rebuilds the replicas of every case, version and policy on a real broker. It returns what it
// has measured, and an error if a replica does not join the ISR, delivers other records than the old
// leader, or starts at different offsets in different versions.
func Run(ctx context.Context, o Options) ([]Row, error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if len(o.Policies) == 0 {
		o.Policies = []Policy{EarliestLocal, EarliestPendingUpload}
	}
	if i := slices.IndexFunc(o.Followers, func(v string) bool { return !kafka.AtLeast(v, 4, 3) }); i >= 0 {
		return nil, fmt.Errorf("invalid follower version %q: want 4.3.0 or later", o.Followers[i])
	}
	var rows []Row
	for _, version := range o.Versions {
		l := &lab{options: o, version: version}
		err := l.run(ctx)
		rows = append(rows, l.rows...)
		if err != nil {
			return rows, fmt.Errorf("cluster of Kafka %s: %w", version, err)
		}
	}
	return rows, unequal(rows)
}

// lab is the cluster of one version.
type lab struct {
	options Options
	version string
	cluster *replication.Cluster
	client  *kgo.Client
	topics  int // created so far
	rows    []Row
}

// round is one start of the wiped broker.
type round struct {
	cases    []Case
	policy   Policy
	follower string // one of Options.Followers, or ""
}

// requests reports whether the follower requests -6 itself.
func (r round) requests() bool { return r.follower != "" && r.policy == EarliestPendingUpload }

func (r round) mode() replication.Mode {
	switch {
	case r.policy == EarliestLocal:
		return replication.Off
	case r.requests():
		return replication.Requested
	}
	return replication.Always
}

// rounds puts cases of one shape together, so that small topics do not wait for a large one.
func rounds(o Options) []round {
	var groups [][]Case
	for _, c := range o.Cases {
		i := slices.IndexFunc(groups, func(g []Case) bool { return g[0].shape == c.shape })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], c)
	}
	followers := o.Followers
	if len(followers) == 0 {
		followers = []string{""}
	}
	var all []round
	for _, follower := range followers {
		for _, cases := range groups {
			for _, policy := range o.Policies {
				all = append(all, round{cases: cases, policy: policy, follower: follower})
			}
		}
	}
	return all
}

func (l *lab) run(ctx context.Context) (err error) {
	options := replication.Options{Version: l.version, Binary: l.options.Binary, Logger: l.options.Logger}
	if slices.ContainsFunc(l.options.Cases, func(c Case) bool { return c.changesLeader }) {
		options.Brokers = int(spareNode)
	}
	if l.cluster, err = replication.Launch(ctx, options); err != nil {
		return err
	}
	defer l.cluster.Close()
	if l.client, err = l.cluster.Client(kgo.ProduceRequestTimeout(kafka.WaitTimeout)); err != nil {
		return err
	}
	defer l.client.Close()
	for _, r := range rounds(l.options) {
		if err := l.rebuild(ctx, r); err != nil {
			return fmt.Errorf("replica_bootstrap %s, follower %s: %w\nthe follower logged:\n%s",
				r.mode(), cmp.Or(r.follower, l.version), err, l.cluster.Node(wipedNode).LogTail())
		}
	}
	return nil
}

// rebuild runs one round on topics of its own, because a rebuild changes leader epochs and logs.
func (l *lab) rebuild(ctx context.Context, r round) error {
	var topics []*topic
	for _, c := range r.cases {
		l.topics++
		topics = append(topics, newTopic(l.cluster.Cluster, l.client, fmt.Sprintf("follower-%03d", l.topics), c))
	}
	node := l.cluster.Node(wipedNode)
	l.options.Logger.Info("filling topics", "kafka", l.version, "replica_bootstrap", string(r.mode()), "topics", len(topics))
	if err := forAll(ctx, topics, func(ctx context.Context, t *topic) error { return steps(create, t.build)(ctx, t) }); err != nil {
		return err
	}
	if err := l.wipe(ctx, topics); err != nil {
		return err
	}
	if err := forAll(ctx, topics, whileDown); err != nil {
		return err
	}
	if err := l.configure(ctx, r); err != nil {
		return err
	}
	if err := startFollower(ctx, r, topics...); err != nil {
		return err
	}
	log, err := os.ReadFile(l.cluster.Gate(leaderNode).LogPath())
	if err != nil {
		return err
	}
	for _, t := range topics {
		t.row.Kafka = l.version
		t.row.Steps = decisions(string(log), t.name)
		l.options.Logger.Info("in sync", "kafka", l.version, "follower", node.Version(), "case", t.Name, "replica_bootstrap", string(r.mode()),
			"start", t.row.Start, "bytes", t.row.CopiedBytes, "took", t.row.CaughtUp.Round(time.Millisecond).String())
		l.rows = append(l.rows, t.row)
	}
	if err := forAll(ctx, topics, verify); err != nil {
		return err
	}
	deleted, err := l.cluster.Admin().DeleteTopics(ctx, names(topics)...)
	return cmp.Or(err, deleted.Error())
}

// wipe stops the follower. It loses its whole disk, unless a case needs what its replica has.
func (l *lab) wipe(ctx context.Context, topics []*topic) error {
	empty := slices.DeleteFunc(slices.Clone(topics), func(t *topic) bool { return t.stale != nil })
	if len(empty) == len(topics) {
		return l.cluster.WipeDisk(ctx, wipedNode, names(topics)...)
	}
	if err := l.cluster.WipeTopics(ctx, wipedNode, names(empty)...); err != nil {
		return err
	}
	return l.cluster.AwaitOutOfISR(ctx, wipedNode, names(topics)...)
}

// configure prepares tiergate and the stopped follower for a round.
func (l *lab) configure(ctx context.Context, r round) error {
	node := l.cluster.Node(wipedNode)
	fetchBytes := 1 << 20 // Kafka's default
	if slices.ContainsFunc(r.cases, func(c Case) bool { return c.changesLeader }) {
		// The leader sends a throttled replica one batch for each quota window, about 11 s, so the copy
		// is not complete before the leader changes. Empty responses count too: at a much lower rate
		// the replica would get nothing.
		fetchBytes = smallBatchBytes
		err := cluster.SetBrokerConfig(ctx, l.cluster.Admin(), "leader.replication.throttled.rate", "500", leaderNode)
		if err != nil {
			return fmt.Errorf("throttle the leader: %w", err)
		}
	}
	return errors.Join(
		l.cluster.SetMode(ctx, r.mode()),
		node.SetVersion(ctx, cmp.Or(r.follower, l.version)),
		node.SetProperty(replication.LastTieredOffset, strconv.FormatBool(r.requests())),
		node.SetProperty("replica.fetch.max.bytes", strconv.Itoa(fetchBytes)),
	)
}

// forAll does a step for all topics at the same time.
func forAll(ctx context.Context, topics []*topic, do step) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, t := range topics {
		group.Go(func() error {
			if err := do(ctx, t); err != nil {
				return fmt.Errorf("case %q: %w", t.Name, err)
			}
			return nil
		})
	}
	return group.Wait()
}

func names(topics []*topic) []string {
	return output.Texts(topics, func(t *topic) string { return t.name })
}
