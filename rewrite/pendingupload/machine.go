// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import (
	"errors"
	"fmt"
	"slices"

	"tiergate/codec"
)

// State is what a Machine waits for.
type State uint8

const (
	// AwaitResponses: there are lookups to be sent or responses to come.
	AwaitResponses State = iota
	// AwaitRemoteStorage: every response is in, and SetRemoteStorage must be called.
	AwaitRemoteStorage
	// Done: Response holds the response to the client.
	Done
	// AwaitUploaded: Take must be called. Only in front of brokers without -5.
	AwaitUploaded
)

// String returns the state's name.
func (s State) String() string {
	switch s {
	case AwaitResponses:
		return "AwaitResponses"
	case AwaitRemoteStorage:
		return "AwaitRemoteStorage"
	case Done:
		return "Done"
	case AwaitUploaded:
		return "AwaitUploaded"
	default:
		return fmt.Sprintf("State(%d)", uint8(s))
	}
}

// Plan says which lookups go out first. It changes what a response costs, not what it says.
type Plan uint8

const (
	// AllFour requests all four at once.
	AllFour Plan = iota
	// TwoFirst requests -5 and -1, and for all four only where those leave something open:
	// half the cost where they do not, half as much again where they do.
	TwoFirst
)

// Lookup is a request that the session sends on its broker connection.
type Lookup struct {
	Key, Version int16
	// Frame is the whole request with the client's client id and correlation id 0: the
	// session puts its own. It belongs to the caller.
	Frame []byte
	// Patient: the client also requests offsets by time. The broker may look for them in remote
	// storage, and respond when it has them, or after the client's own timeout.
	Patient bool
}

// Report counts what one exchange took and gave. Partitions are those that requested
// -6, each once.
type Report struct {
	// Lookups is the number of broker requests: 4, or 2 (TwoFirst) and 4 more where those leave
	// a partition open, and the epoch rounds.
	Lookups int
	// EpochRounds is the number of OffsetForLeaderEpoch requests among them.
	EpochRounds int
	// Open is the number of partitions that two lookups leave open.
	Open int
	// Offsets partitions have an offset, Empty ones have none, Errors have an error
	// code. Together they are all partitions. They count when the machine is Done.
	Offsets, Empty, Errors int
	// Uploaded partitions are among Empty because all that can be read of them is uploaded,
	// Untiered ones because their topic has remote storage off.
	Uploaded, Untiered int
	// Codes are Errors by error code; nil if there is none.
	Codes map[int16]int
	// UnknownRemoteStorage is the number of partitions among Empty whose topic's
	// remote.storage.enable was not known.
	UnknownRemoteStorage int
	// Tiered are the topics that an offset of -5 proved to have remote storage on, each
	// once.
	Tiered []string
	// UnknownUploads is the number of partitions that have none because what is uploaded of
	// them is not known.
	UnknownUploads int
}

// Error codes of partitions.
const (
	unknownServerError int16 = -1
	topicDenied        int16 = 29 // TOPIC_AUTHORIZATION_FAILED
	unsupportedVersion int16 = 35
	namedTwice         int16 = 42 // INVALID_REQUEST, of a partition that is named twice
	offsetNotAvailable int16 = 78
)

// debuggingReplicaID is the replica id that followers serve too; what makes two lookups
// enough is so of leaders.
const debuggingReplicaID int32 = -2

// Machine is one ListOffsets request in flight: one with -6 in it and, in front of brokers of
// Kafka 3.6 to 3.8, which have no -5 either, one with -5. stages says where it is and what
// comes next. It has no socket, goroutine or clock and shares nothing, so that it may move from
// one goroutine to another between calls, but it is not safe for concurrent use. Its memory is
// bounded by a small multiple of the client's frame plus the broker's response to it; see Size.
type Machine struct {
	// version is that of ListOffsets lookups.
	version int16
	header  header
	topics  topics
	parts   []partition

	stage stage
	// sent and received are the numbers of this stage's lookups that Ready has given and
	// Step has taken.
	sent, received int
	broken         error

	// own is a copy of the client's request until Ready gives it as the lookup ownKind, whose
	// timestamp takes the place of those that the broker does not know.
	own     Request
	ownKind kind
	// What is known of each partition's offsets, allocated with the responses. While the
	// lookups come in, result has the local log start and spare the log start; from -5 on,
	// result has the offset that is the result if it can be read, with its epoch or a lower
	// bound of it, and spare has -5. After two lookups result has -5. While an epoch is
	// searched, spare has its upper bound.
	result, spare column
	// response is the response to the client's own request in a copy of ours, which becomes the
	// client's, and at is where its parts are.
	response []byte
	at       responseParts
	throttle int32
	// width bounds the candidates of a partition in an epoch round.
	width  int
	report Report

	variant variant
	// latestTiered makes the -5 that this machine looks up, while it does so and if the broker
	// has none.
	latestTiered *older
}

// New returns a machine for a client's ListOffsets request. version is the highest one of the
// broker, 8 to 10. At 9 and 10 the request must have version 11 and request -6 at least once; at
// 8 it must have version 9 to 11 and request -5 or -6. The machine keeps no part of the
// request's frame.
func New(r Request, version int16, plan Plan) (*Machine, error) {
	pending := r.Version == codec.ListOffsetsPendingUpload && r.PendingUpload > 0
	switch {
	case version < codec.ListOffsetsLocal || version > codec.ListOffsetsTimeout:
		return nil, fmt.Errorf("pending upload: no lookups at list_offsets version %d", version)
	case !pending && (version != codec.ListOffsetsLocal || r.Version <= version || !r.WantsTiered()):
		return nil, fmt.Errorf("pending upload: list_offsets v%d with %d partitions that request -6", r.Version, r.PendingUpload)
	}
	r.frame = slices.Clone(r.frame)
	if !pending {
		return newLatestTiered(r).Machine, nil
	}
	m := machineFor(r, version, highestRemote, pendingUploads)
	m.stage, m.variant = twoLookups, plain{m}
	if plan == AllFour || version == codec.ListOffsetsLocal || int32At(m.header.replicaAndIsolation[:], 0) == debuggingReplicaID {
		m.stage = fourLookups
	}
	if version != codec.ListOffsetsLocal {
		m.own.tiered, m.own.spans = nil, nil
	}
	return m, nil
}

// machineFor returns a machine for the partitions of r that of chooses. It keeps r, which
// becomes the lookup ownKind. The caller sets the stage and the variant.
func machineFor(r Request, version int16, ownKind kind, of choice) *Machine {
	m := &Machine{version: version, header: headerOf(&r), own: r, ownKind: ownKind}
	m.own.clientID = m.header.clientID
	m.collect(of)
	return m
}

// Ready returns the next lookup that must be sent now. ok is false when there is none: the
// machine waits for something else, or is Done. Lookups are sent in the order in which
// Ready gives them. Each is built when it is wanted, so that a caller that sends one before
// it wants the next has one at a time in memory.
func (m *Machine) Ready() (a Lookup, ok bool) {
	if m.latestTiered != nil {
		return m.latestTiered.Ready()
	}
	kinds := stages[m.stage].lookups
	if m.sent == len(kinds) || m.broken != nil {
		return Lookup{}, false
	}
	k := kinds[m.sent]
	m.sent++
	if k == highestRemote && m.version == codec.ListOffsetsLocal {
		m.latestTiered, m.own = newLatestTiered(m.own), Request{}
		m.latestTiered.inner = true
		return m.latestTiered.Ready()
	}
	m.report.Lookups++
	switch {
	case k == epochEnds:
		m.report.EpochRounds++
		return m.epochLookup(), true
	case k == topicIDs:
		return m.topicIDLookup(), true
	case k == abortedTransactions:
		return m.variant.(*replica).guardLookup(), true
	case k == m.ownKind && m.own.frame != nil:
		return m.ownLookup(), true
	default:
		return m.lookup(k.timestamp()), true
	}
}

// State returns what the machine waits for.
func (m *Machine) State() State {
	if m.latestTiered != nil {
		return m.latestTiered.State()
	}
	return stages[m.stage].state
}

// Step takes a whole response frame, the response to the oldest lookup without one; of a Fetch
// response the first GuardFront bytes are enough. Its correlation id is the caller's to check.
// response is the caller's again after the call. After an error the machine is of no further use.
func (m *Machine) Step(response []byte) error {
	if m.broken != nil {
		return m.broken
	}
	if m.received == m.sent {
		return errors.New("pending upload: a response to no lookup")
	}
	if m.latestTiered != nil && m.received == m.sent-1 {
		if err := m.latestTiered.Step(response); err != nil {
			return err
		}
		return m.takeLatestTiered()
	}
	kinds := stages[m.stage].lookups
	k := kinds[m.received]
	m.received++
	if m.broken = m.variant.read(k, response); m.broken != nil {
		return m.broken
	}
	if m.received == len(kinds) {
		m.conclude()
		m.advance()
	}
	return nil
}

// take reads a response to ListOffsets or OffsetForLeaderEpoch.
func (m *Machine) take(k kind, response []byte) error {
	switch {
	case k == epochEnds:
		return m.takeEpochs(response)
	case k == m.ownKind && m.response == nil:
		// The first one is the response to the client's own request.
		m.response = slices.Clone(response)
		return m.takeLookup(k, response, placed)
	default:
		return m.takeLookup(k, response, 0)
	}
}

// takeLookup reads a response to a ListOffsets lookup. mark is set for the partitions in it.
func (m *Machine) takeLookup(k kind, frame []byte, mark flags) error {
	if m.result.offsets == nil {
		m.result = newColumn(len(m.parts))
	}
	if m.stage == fourLookups && m.spare.offsets == nil {
		m.spare = newColumn(len(m.parts))
	}
	at, err := m.eachRow(frame, listOffsetsLayout(), func(t *topic, i, off int) {
		m.parts[i].flags |= mark
		m.look(k, t, i, frame[off:])
	})
	if mark == placed {
		m.at = at
	}
	return err
}

// eachRow calls row with the topic, the place and the offset of each partition in a response
// that requested -6.
func (m *Machine) eachRow(frame []byte, l layout, row func(t *topic, i, off int)) (responseParts, error) {
	var t *topic
	i := 0
	at, err := parseResponse(frame, l, func(name []byte) {
		if t = m.topics.named(name); t != nil {
			i = int(t.first)
		}
	}, func(off int) {
		if t == nil {
			return
		}
		if found := m.find(t, i, int32At(frame, off+l.index)); found >= 0 {
			i = found
			row(t, i, off)
		}
	})
	if err == nil {
		m.throttle = max(m.throttle, int32At(frame, at.throttleOff))
	}
	return at, err
}

// look takes a partition of a lookup's response. The first error stays.
func (m *Machine) look(k kind, t *topic, i int, row []byte) {
	p, code := &m.parts[i], int16At(row, rowError)
	at := point{int64At(row, rowOffset), int32At(row, rowEpoch)}
	if k == highestRemote && code == 0 && at.offset >= 0 {
		t.proven = true
	}
	seen := flags(1) << k
	switch {
	case p.outcome != undecided:
	case code != 0:
		p.fail(code)
	case p.flags&seen == 0:
		p.flags |= seen
		m.variant.apply(k, i, at)
	}
}

// Topics returns, in AwaitRemoteStorage, the topics whose remote.storage.enable decides,
// each once. The slice belongs to the caller.
func (m *Machine) Topics() []string {
	var names []string
	m.eachInDoubt(func(t *topic) { names = append(names, string(m.topics.name(t))) })
	return names
}

// eachInDoubt calls f, in AwaitRemoteStorage, with each topic whose remote storage status decides.
func (m *Machine) eachInDoubt(f func(t *topic)) {
	if m.State() != AwaitRemoteStorage {
		return
	}
	for i := range m.topics.list {
		t := &m.topics.list[i]
		if slices.ContainsFunc(m.parts[t.first:t.end], func(p partition) bool { return p.outcome == doubtful }) {
			f(t)
		}
	}
}

// SetRemoteStorage ends AwaitRemoteStorage; in other states it has no effect. of is called once for
// each topic that Topics names, during the call. After the lookups of a second stage it is
// needed again, also of topics that it was given for before.
func (m *Machine) SetRemoteStorage(of func(topic string) codec.RemoteStorage) {
	if m.State() != AwaitRemoteStorage {
		return
	}
	m.eachInDoubt(func(t *topic) {
		m.judgeTopic(t, of(string(m.topics.name(t))))
	})
	m.advance()
}

// Response returns, in Done, the whole response frame with the client's
// correlation id; before that, nil. It belongs to the caller.
func (m *Machine) Response() []byte {
	if m.stage != finished {
		return nil
	}
	return m.response
}

// Report returns the counts so far.
func (m *Machine) Report() Report { return m.report }

// Size returns the number of bytes that the machine holds. A lookup that Ready has given is
// the caller's to count.
func (m *Machine) Size() int64 {
	size := int64(cap(m.header.clientID)) + m.own.size() + int64(cap(m.response))
	size += int64(cap(m.parts))*partitionSize + m.topics.size() + m.result.size() + m.spare.size()
	size += int64(cap(m.report.Tiered)) * stringSize
	for _, name := range m.report.Tiered {
		size += int64(len(name))
	}
	size += m.variant.extraSize()
	if m.latestTiered != nil {
		size += m.latestTiered.Size()
	}
	return size
}

// stringSize is the size of a string without its bytes.
const stringSize = 16
