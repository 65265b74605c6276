// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

// maxReadings bounds how often a partition is read: a leader change, a finding, and its confirmation.
const maxReadings = 3

// Client sends requests to a cluster. A kgo.Client is one.
type Client interface {
	kmsg.Requestor
	Broker(id int) *kgo.Broker
}

// Options configure a survey.
type Options struct {
	// Timeout bounds one request. A broker that fails one gets no other. Default: 5 s.
	Timeout time.Duration
	// Pause is the time before a partition is read again. Default: 1 s, twice the time that a
	// follower waits for a Fetch response.
	Pause time.Duration
	// OnRequest is called for each request, from several goroutines. Default: nothing.
	OnRequest func()
	// OnProgress is called during the steps that can take long, from several goroutines. Default: nothing.
	OnProgress func(Progress)

	// Node limits the survey to the partitions that have a replica there, and Read to that broker. The other
	// replicas of those partitions are returned too. Default: all nodes.
	Node *int32
	// Only limits the survey to some partitions. Default: all.
	Only func(topic string, partition int32) bool
	// Read fetches the oldest and the newest batch that is only in remote storage, through the broker of each
	// replica of a sample. It needs READ on the topics, and costs each broker two downloads for a replica.
	Read bool
	// Sample is the most replicas that one broker reads. Default: DefaultSample.
	Sample int
	// Probe has each broker fetch one batch that is only in remote storage. A read that is denied, or that a quota holds
	// back, changes no State. Read includes it.
	Probe bool
	// Patience is how long after the survey's beginning Read and Probe go on for a broker that may still be loading its
	// metadata, or whose storage is slow. Default: each read has three tries.
	Patience time.Duration
	// Transactions compares what the replicas of a partition tell a read_committed consumer. It needs READ on the
	// topics, and costs each broker a Fetch without records.
	Transactions bool
	// RemoteLog compares what each replica counts as uploaded with __remote_log_metadata. It needs READ on that topic, and
	// reads the topic from its beginning. Only Probe comes later, so a large topic takes no time from the other steps.
	RemoteLog bool
	// Earlier is the result of an earlier survey with RemoteLog. A partition keeps that verdict about its remote log until its
	// leader changes, which saves reading the metadata topic. A replica keeps the outcome of Probe.
	Earlier []*Partition
	// Elections finds out what Partition.Election needs. It costs nothing while all partitions have leaders.
	Elections bool
	// Repeats is how often a partition is examined again because its leader has changed meanwhile.
	Repeats int
}

// Step is a part of a survey that can take long.
type Step uint8

const (
	// ReadingSegments is Options.Read, and counts replicas.
	ReadingSegments Step = iota
	// ReadingMetadata is Options.RemoteLog, and counts the records of the metadata topic.
	ReadingMetadata
)

// Progress says how far a step is.
type Progress struct {
	Step        Step
	Done, Total int
}

// Take returns the partitions of topics, sorted by topic and number. It needs DESCRIBE on them.
//
// If some topics cannot be described, it returns the partitions of the others and an error. All
// other faults, and the end of ctx, make replicas Unknown.
func Take(ctx context.Context, client Client, topics []string, opts Options) ([]*Partition, error) {
	return surveyOf(client, opts).take(ctx, topics)
}

func surveyOf(client Client, opts Options) *survey {
	return newSurvey(client, func(id int32) kmsg.Requestor { return client.Broker(int(id)) }, opts)
}

type survey struct {
	opts    Options
	cluster kmsg.Requestor
	broker  func(id int32) kmsg.Requestor
	nodes   map[int32]*node
	// clusterID is that of the last Metadata response, if it had one.
	clusterID string
	// sampled has the number of replicas that each broker has read for Options.Read before the present examination.
	sampled map[int32]int
	// patientUntil is the end of Options.Patience.
	patientUntil time.Time
	// throttled has the ids of the brokers that have reported a client quota. Several goroutines write to it.
	throttled sync.Map
	// hasRemoteQuota says for the brokers that were asked whether they limit their downloads.
	hasRemoteQuota map[int32]bool
}

func newSurvey(cluster kmsg.Requestor, broker func(int32) kmsg.Requestor, opts Options) *survey {
	opts.Timeout, opts.Pause = cmp.Or(opts.Timeout, 5*time.Second), cmp.Or(opts.Pause, time.Second)
	if opts.OnRequest == nil {
		opts.OnRequest = func() {}
	}
	if opts.OnProgress == nil {
		opts.OnProgress = func(Progress) {}
	}
	if opts.Sample <= 0 {
		opts.Sample = DefaultSample
	}
	s := &survey{opts: opts, nodes: map[int32]*node{}, patientUntil: time.Now().Add(opts.Patience), hasRemoteQuota: map[int32]bool{}}
	s.broker = func(id int32) kmsg.Requestor { return s.notingThrottles(id, broker(id)) }
	s.cluster = requestor(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		opts.OnRequest()
		return cmp.Or(s.besideSilent(), cluster).Request(ctx, req)
	})
	return s
}

// besideSilent returns a broker that has responded, if another one was silent, and otherwise nil. A client may choose the
// silent broker for a request that any broker can serve, and that request would use up the time of the whole survey.
func (s *survey) besideSilent() (responsive kmsg.Requestor) {
	anySilent := false
	for _, n := range s.nodes {
		anySilent = anySilent || errors.Is(n.err, context.DeadlineExceeded)
		if n.err == nil && n.hasResponded {
			responsive = n.to
		}
	}
	if !anySilent {
		return nil
	}
	return responsive
}

func (s *survey) take(ctx context.Context, topics []string) ([]*Partition, error) {
	all, err := s.describe(ctx, topics)
	s.verifyBrokers(ctx, all)
	s.examine(ctx, all)
	s.outlastElections(ctx, all)
	if s.opts.Probe && !s.opts.Read {
		s.probe(ctx, all)
	}
	return all, err
}

// examine finds the state of partitions that have just been described.
func (s *survey) examine(ctx context.Context, all []*Partition) {
	s.read(ctx, all)
	open := slices.DeleteFunc(slices.Clone(all), func(p *Partition) bool { return !s.needsReading(p, nil) })
	for n := 1; n < maxReadings && len(open) > 0 && program.Sleep(ctx, s.opts.Pause) == nil; n++ {
		open = s.readAgain(ctx, open)
	}
	for _, p := range open {
		for _, r := range p.Replicas {
			if r.isFinding() && !r.confirmed {
				r.State, r.Reason = Unknown, Changing
				r.unconfirmed = true
			}
		}
	}
	s.requireRemoteStorage(ctx, all)
	s.explainStarts(ctx, all)
	if s.opts.Read {
		s.readRemote(ctx, s.sample(all))
		s.explainFailedReads(ctx, all)
	}
	if s.opts.Transactions {
		s.checkTransactions(ctx, all)
	}
	if s.opts.RemoteLog || s.opts.Elections {
		s.readRepairConfigs(ctx, all)
	}
	if s.opts.RemoteLog {
		s.checkRemoteLogs(ctx, s.adoptEarlier(all))
		markUnread(all)
	}
}

// read is one reading of partitions.
func (s *survey) read(ctx context.Context, partitions []*Partition) {
	s.readOffsets(ctx, partitions)
	if s.opts.Elections {
		s.readReserves(ctx, partitions)
	}
}

func (r *Replica) isFinding() bool { return r.State == Damaged || r.State == Suspect }

// needsReading reports whether another reading can change the result, and notes which findings
// the reading before confirms.
func (s *survey) needsReading(p, before *Partition) (needs bool) {
	for _, r := range p.Replicas {
		if r.isFinding() && before != nil && before.LeaderEpoch == p.LeaderEpoch {
			earlier := before.Replica(r.Node)
			r.confirmed = earlier != nil && earlier.State == r.State
		}
		mayPass := kerr.IsRetriable(r.Err) && s.nodes[r.Node].err == nil && r.Reason != Offline
		needs = needs || r.isFinding() && !r.confirmed || r.Reason == Changing || mayPass
	}
	return needs || s.opts.Elections && p.mayBeElecting()
}

// readAgain replaces partitions by a new reading, and returns those that need another one.
func (s *survey) readAgain(ctx context.Context, partitions []*Partition) (open []*Partition) {
	old, fresh, open := s.describeAgain(ctx, partitions) // Partitions that are missing keep their last reading.
	s.read(ctx, fresh)
	for i, p := range old {
		if s.needsReading(fresh[i], p) {
			open = append(open, p)
		}
		*p = *fresh[i]
	}
	slices.SortFunc(open, compare)
	return open
}

// metadata describes topics, and notes the brokers.
func (s *survey) metadata(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	resp, err := lookup.Metadata(ctx, s.cluster, slices.Compact(slices.Sorted(slices.Values(topics))))
	if err != nil {
		return nil, err
	}
	s.clusterID = *cmp.Or(resp.ClusterID, new(""))
	for _, b := range resp.Brokers {
		if n := s.nodes[b.NodeID]; n == nil || errors.Is(n.err, errDown) {
			s.nodes[b.NodeID] = &node{opts: &s.opts, to: s.broker(b.NodeID)}
		}
	}
	return resp, nil
}

// describe returns the partitions of topics, sorted and without offsets.
func (s *survey) describe(ctx context.Context, topics []string) ([]*Partition, error) {
	if len(topics) == 0 {
		return nil, nil // a request without topics would be one for all
	}
	resp, err := s.metadata(ctx, topics)
	if err != nil {
		return nil, fmt.Errorf("replicas of partitions: %w", err)
	}
	listed := map[int32]bool{}
	for _, b := range resp.Brokers {
		listed[b.NodeID] = true
	}
	var all []*Partition
	var errs []error
	for _, t := range resp.Topics {
		name := *cmp.Or(t.Topic, new(""))
		if t.ErrorCode != 0 {
			errs = append(errs, fmt.Errorf("topic %q: %w", name, kerr.ErrorForCode(t.ErrorCode)))
			continue
		}
		for _, described := range t.Partitions {
			if s.opts.Node != nil && !slices.Contains(described.Replicas, *s.opts.Node) ||
				s.opts.Only != nil && !s.opts.Only(name, described.Partition) {
				continue
			}
			p := &Partition{
				Topic: name, Partition: described.Partition, Leader: described.Leader, LeaderEpoch: described.LeaderEpoch, TopicID: t.TopicID,
			}
			for _, id := range described.Replicas {
				offline := listed[id] && slices.Contains(described.OfflineReplicas, id)
				inSync := slices.Contains(described.ISR, id)
				p.Replicas = append(p.Replicas, &Replica{Node: id, InSync: inSync, Lag: -1, offline: offline, fenced: !listed[id]})
				if s.nodes[id] == nil {
					s.nodes[id] = &node{err: errDown}
				}
			}
			all = append(all, p)
		}
	}
	slices.SortFunc(all, compare)
	return all, errors.Join(errs...)
}

func compare(a, b *Partition) int { return a.id().Compare(b.id()) }

// topicsOf returns the topics of sorted partitions.
func topicsOf(partitions []*Partition) []string {
	return slices.Compact(output.Texts(partitions, func(p *Partition) string { return p.Topic }))
}
