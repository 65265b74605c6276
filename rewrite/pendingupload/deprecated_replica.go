// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import (
	"fmt"
	"slices"

	"tiergate/codec"
)

// Where a replica starts, for programs that use NewReplica. The proxy has its own rule, in internal/replica.
//
// A follower that starts with an empty log requests -4, or -6 with KIP-1023. It reads the leader epochs from the
// remote segment that holds the offset before the returned one, and fetches from that segment's end. One rule
// serves both timestamps. Let L be the leader's result for -4, and X the offset after its result for -5. If all of
// the following hold, the replica gets X. Otherwise it gets the broker's own response to -4.
//
//  1. X is above L and below the log end.
//  2. X has the leader epoch of the offset before it. After an unclean election -5 is cut to the
//     end of its epoch, while the remote segment goes on with records that the log has lost. A
//     replica would start after these.
//  3. No aborted transaction begins below X and reaches it: see deprecated_guard.go.
//  4. A segment of the leader begins at X. Otherwise its next upload overlaps the segment before X,
//     and a replica that finds that upload starts at its end, where nothing was checked. It holds
//     if the last upload is of the leader's own epoch; else the guard's Fetch must show it.
//
// The first lookup is the replica's own request, with its timestamps replaced by -4. So the fallback response
// exists before anything else can fail. It is patched only for a partition that has passed every check.
//
// Source: TierStateMachine.buildRemoteLogAuxState, RemoteLogManager.findHighestRemoteOffset.

// MaxReplicaPartitions is how many partitions of one request the rule is applied to; the others
// get -4. Each may cost a Fetch, and Kafka's followers request one at a time.
const MaxReplicaPartitions = 64

// Timestamps says which timestamps of a replica the rule serves.
type Timestamps uint8

const (
	// OnlyPendingUpload serves -6.
	OnlyPendingUpload Timestamps = iota
	// AlsoEarliestLocal serves -6 and -4.
	AlsoEarliestLocal
)

// Bootstrap is the outcome of the rule for a partition. With every outcome except BootstrapSkipped, the replica
// gets the broker's own response to -4.
type Bootstrap uint8

const (
	// BootstrapSkipped means that the replica starts at the earliest pending upload offset.
	BootstrapSkipped Bootstrap = iota
	// BootstrapNothingToSkip means that the leader knows of no uploaded record that is local, or none is pending.
	BootstrapNothingToSkip
	// BootstrapAbortedTransaction means that an aborted transaction begins below the pending upload offset and
	// reaches it.
	BootstrapAbortedTransaction
	// BootstrapEpochBoundary means that the pending upload offset is not known to have the same epoch as the offset
	// before it.
	BootstrapEpochBoundary
	// BootstrapSegmentOverlap means that no segment of the leader is known to begin at the pending upload offset.
	BootstrapSegmentOverlap
	// BootstrapDenied means that the replica's principal may not read the topic.
	BootstrapDenied
	// BootstrapFailed means that a lookup had an error, or a response that proves nothing.
	BootstrapFailed
	// BootstrapTimeout means that the lookups took too long.
	BootstrapTimeout
	// BootstrapBrokerError means that the broker's own response is an error.
	BootstrapBrokerError
	// Bootstraps is the number of outcomes.
	Bootstraps
)

// String returns the name that logs and metrics use.
func (b Bootstrap) String() string {
	return [Bootstraps]string{
		"skipped", "nothing_to_skip", "aborted_transaction", "epoch_boundary", "segment_overlap", "denied", "failed", "timeout", "broker_error",
	}[b]
}

// Decision says where a replica of one partition starts.
type Decision struct {
	Topic     string
	Partition int32
	Outcome   Bootstrap
	// Start is the offset in the response, and Local the broker's own -4: the replica does not
	// copy the offsets between them. Both are -1 with BootstrapBrokerError.
	Start, Local int64
	// ErrorCode is that of the lookup that failed; 0 if none had one.
	ErrorCode int16
}

// replica is the machine that serves a replica.
type replica struct {
	*Machine
	// decisions are those of the first partitions of the machine.
	decisions []Decision
	// nameBytes is the length of their topics' names, each once.
	nameBytes int64
	// guarded is the partition whose Fetch is under way.
	guarded int
}

// ReplicaID returns the replica id of the request: a node id, or below 0 for other clients.
func (r *Request) ReplicaID() int32 { return int32At(r.frame, r.body) }

// NewReplica returns a machine that decides where a replica starts, or nil if the request has
// none of the timestamps. highest is the broker's highest version of ListOffsets, 9 or more. The
// machine keeps no part of the request's frame, and waits only for responses.
//
// Deprecated: Nothing keeps a replica out of the ISR if it loses its leader epochs after the skip. Use package
// proxy, which also watches the replica's Fetch.
func NewReplica(r Request, highest int16, served Timestamps) *Machine {
	replicas := func(timestamp int64) (partition, int64, bool) {
		local := served == AlsoEarliestLocal && timestamp == codec.EarliestLocalTimestamp
		return partition{}, codec.EarliestLocalTimestamp, local || timestamp == codec.EarliestPendingUploadTimestamp
	}
	if r.PendingUpload == 0 && (served == OnlyPendingUpload || !r.local) {
		return nil
	}
	r.frame = slices.Clone(r.frame)
	r.tiered = nil
	r.spans = nil
	c := codec.NewCursor(r.frame, codec.Flexible)
	c.Skip(r.body + replicaAndIsolation)
	r.parseTopics(&c, codec.EarliestLocalTimestamp)

	version := max(codec.ListOffsetsTiered, min(r.Version, highest, codec.ListOffsetsTimeout))
	m := &replica{Machine: machineFor(r, version, localStart, replicas)}
	m.stage, m.variant = replicaLookups, m
	for _, t := range m.topics.list {
		var name string // one copy for all its partitions: it may be as long as the request
		if t.first < MaxReplicaPartitions {
			name = string(m.topics.name(&t))
			m.nameBytes += int64(len(name))
		}
		for i := t.first; i < t.end; i++ {
			if i >= MaxReplicaPartitions {
				m.parts[i].outcome = empty
				continue
			}
			m.decisions = append(m.decisions, Decision{
				Topic: name, Partition: m.parts[i].index, Outcome: BootstrapFailed, Start: -1, Local: -1,
			})
		}
	}
	return m.Machine
}

func (m *replica) apply(k kind, i int, at point) {
	p, d := &m.parts[i], &m.decisions[i]
	switch {
	case k == localStart:
		d.Local = max(at.offset, -1)
	case k == highestRemote:
		m.result.put(i, point{after(at.offset), at.epoch})
	case p.flags&seenLookups != m.stage.seen():
	case d.Local < 0:
		m.fallBack(i, BootstrapFailed)
	case m.result.offsets[i] <= d.Local, m.result.offsets[i] >= at.offset:
		m.fallBack(i, BootstrapNothingToSkip)
	case m.result.epochs[i] < 0:
		m.fallBack(i, BootstrapEpochBoundary)
	case m.result.epochs[i] == at.epoch: // the leader's own epoch reaches to the log end
		p.outcome = unguarded
		p.flags |= exact
	default:
		p.outcome = searching
	}
}

func (*replica) endStage() {}

func (*replica) epochs(int) int { return 1 }

// epoch is that of the last uploaded offset.
func (m *replica) epoch(i, _ int) int32 { return m.result.epochs[i] }

func (m *replica) takeEnd(r round, end epochEnd) findings {
	if x := m.result.at(r.i); end.epoch == x.epoch && end.endOffset > x.offset {
		m.parts[r.i].outcome = unguarded
	} else {
		m.fallBack(r.i, BootstrapEpochBoundary)
	}
	return findings{}
}

func (*replica) endRows(int, findings) {}

// fallBack keeps the broker's own response for a partition.
func (m *replica) fallBack(i int, why Bootstrap) {
	m.parts[i].outcome = empty
	m.decisions[i].Outcome = why
}

// Expire ends the wait of a replica's machine: the partitions that are not decided get the
// broker's own response, and the machine is Done. It returns the number of lookups whose responses
// the caller must drop. ok is false, and nothing changes, for other machines and as long as the
// broker has not responded to the request itself.
func (m *Machine) Expire() (unanswered int, ok bool) {
	r, ok := m.variant.(*replica)
	if !ok || m.response == nil || m.stage == finished || m.broken != nil {
		return 0, false
	}
	unanswered = m.sent - m.received
	r.abandon(BootstrapTimeout)
	m.finish()
	return unanswered, true
}

// abandon keeps the broker's own response for every partition that is not decided.
func (m *replica) abandon(why Bootstrap) {
	for i := range m.decisions {
		if o := m.parts[i].outcome; o == undecided || o == searching || o == unguarded {
			m.fallBack(i, why)
		}
	}
}

// read fails only for the response to the request itself.
func (m *replica) read(k kind, response []byte) error {
	if k == abortedTransactions {
		m.takeGuard(response)
		return nil
	}
	own := m.response == nil
	err := m.take(k, response)
	if err != nil && own {
		return fmt.Errorf("replica: %w", err)
	}
	if err != nil {
		m.abandon(BootstrapFailed)
	}
	return nil
}

func (*replica) overwrites(p *partition, code int16) bool {
	return p.outcome == withOffset && code == 0
}

func (m *replica) complete() {
	for i := range m.decisions {
		p, d := &m.parts[i], &m.decisions[i]
		d.Start, d.ErrorCode = d.Local, p.errorCode
		switch {
		case p.outcome == withOffset:
			d.Outcome, d.Start = BootstrapSkipped, m.result.offsets[i]
		case d.Local < 0:
			d.Outcome = BootstrapBrokerError
		case p.errorCode == topicDenied:
			d.Outcome = BootstrapDenied
		}
	}
	m.dropPartitions()
}

// Decisions returns the replica id and, in Done, where that replica starts, for at most
// MaxReplicaPartitions. ok is false for a machine that NewReplica did not make.
func (m *Machine) Decisions() (replicaID int32, decisions []Decision, ok bool) {
	r, ok := m.variant.(*replica)
	if !ok {
		return 0, nil, false
	}
	if m.stage == finished {
		decisions = r.decisions
	}
	return int32At(m.header.replicaAndIsolation[:], 0), decisions, true
}

func (m *replica) extraSize() int64 {
	const decisionSize = 48
	return int64(cap(m.decisions))*decisionSize + m.nameBytes
}
