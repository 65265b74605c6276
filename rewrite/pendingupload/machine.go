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
	// AwaitResponses means that lookups must be sent, or that their responses are outstanding.
	AwaitResponses State = iota
	// AwaitRemoteStorage means that all responses have arrived, and SetRemoteStorage must be called.
	AwaitRemoteStorage
	// Done means that Response returns the response for the client.
	Done
	// AwaitUploaded means that Take must be called. It occurs only in front of brokers without -5.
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
	// TwoFirst requests -5 and -1 first, and all four only for partitions that those two leave undecided. It costs
	// half as much as AllFour if two lookups are enough, and one and a half times as much otherwise.
	TwoFirst
)

// Lookup is a request that the session sends on its broker connection.
type Lookup struct {
	Key, Version int16
	// Frame is the whole request, with the client's client id. Its correlation id is 0, and the session must set
	// its own. Frame belongs to the caller.
	Frame []byte
	// Patient is true if the client also requests offsets by time. The broker may then search remote storage, and
	// respond only when the search ends or the client's own timeout expires.
	Patient bool
}

// Report counts the lookups and the results of one exchange. It counts each partition that requested -6 once.
type Report struct {
	// Lookups is the number of requests to the broker, including the epoch rounds. AllFour sends 4. TwoFirst sends
	// 2, and 4 more if a partition is still undecided.
	Lookups int
	// EpochRounds is the number of OffsetForLeaderEpoch requests among them.
	EpochRounds int
	// Open is the number of partitions that two lookups leave open.
	Open int
	// Offsets, Empty and Errors count the partitions that have an offset, no offset and an error code. Together
	// they cover all partitions. They are set when the machine is Done.
	Offsets, Empty, Errors int
	// Uploaded counts the Empty partitions whose readable records are all uploaded. Untiered counts the Empty
	// partitions whose topic has remote storage off.
	Uploaded, Untiered int
	// Codes are Errors by error code; nil if there is none.
	Codes map[int16]int
	// UnknownRemoteStorage counts the Errors that arose because tiergate cannot read the topic's remote.storage.enable.
	UnknownRemoteStorage int
	// Tiered lists, once each, the topics for which -5 returned an offset. That proves that their remote storage is
	// on.
	Tiered []string
	// UnknownUploads counts the Errors that arose because tiergate cannot find out the uploaded offsets.
	UnknownUploads int
}

// Error codes of partitions.
const (
	unknownServerError int16 = -1
	topicDenied        int16 = 29 // TOPIC_AUTHORIZATION_FAILED
	unsupportedVersion int16 = 35
	namedTwice         int16 = 42 // INVALID_REQUEST, of a partition that is named twice
	offsetNotAvailable int16 = 78
	// undetermined is the error for a result that tiergate cannot find out, also not in a retry. Neither Java's client
	// nor librdkafka retries it. An authorization error would blame the client for an ACL that tiergate lacks.
	undetermined = unknownServerError
)

// debuggingReplicaID is the replica id for which followers serve ListOffsets too. Two lookups are enough only on a
// leader, so such a request gets all four.
const debuggingReplicaID int32 = -2

// Machine is one ListOffsets request in flight. The request contains -6 or, in front of brokers of Kafka 3.6 to
// 3.8, -5. The table stages defines the order of the machine's steps.
//
// A Machine has no socket, goroutine or clock, and shares nothing. It may move to another goroutine between calls,
// but is not safe for concurrent use. Its memory is limited to a small multiple of the client's frame plus the
// broker's response to it; see Size.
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

	// own is a copy of the client's request. Ready returns it as the lookup ownKind, whose timestamp replaces the
	// timestamps that the broker does not know.
	own     Request
	ownKind kind
	// result and spare hold each partition's offsets, and are allocated when the first response arrives. Their
	// meaning changes:
	//
	//   - Before the response to -5, result holds the local log start, and spare the log start.
	//   - After that response, result holds the candidate offset with its epoch, or with a lower bound of the
	//     epoch. spare holds -5.
	//   - In the stage with two lookups, result holds -5.
	//   - During an epoch search, spare holds the upper bound of the epoch.
	result, spare column
	// response is a copy of the broker's response to the client's own request, and is patched to become the
	// client's response. at holds the offsets of its parts.
	response []byte
	at       responseParts
	throttle int32
	// width bounds the candidates of a partition in an epoch round.
	width  int
	report Report

	variant variant
	// latestTiered is the inner machine that derives -5 for a broker that lacks it. It is set only while that
	// lookup runs.
	latestTiered *older
}

// New returns a machine for a client's ListOffsets request. version is the broker's highest version of ListOffsets,
// from 8 to 10. If version is 9 or 10, the request must have version 11 and contain -6. If version is 8, the
// request must have version 9 to 11 and contain -5 or -6. The machine keeps no reference to the request's frame.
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

// machineFor returns a machine for those partitions of r that the function of selects. The machine keeps r, which
// becomes the lookup ownKind. The caller sets the stage and the variant.
func machineFor(r Request, version int16, ownKind kind, of choice) *Machine {
	m := &Machine{version: version, header: headerOf(&r), own: r, ownKind: ownKind}
	m.own.clientID = m.header.clientID
	m.collect(of)
	return m
}

// Ready returns the next lookup to send. ok is false if the machine waits for something else, or is Done. The
// caller must send the lookups in the order in which Ready returns them. Each lookup is built on demand, so a
// caller that sends one before it takes the next has only one in memory.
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

// Step takes the complete response frame for the oldest unanswered lookup.
// The caller must check the correlation id, and may reuse response after the call.
// After an error the machine is unusable.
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

// eachRow calls row for each partition in a response that requested -6. It passes the topic, the partition's
// position in m.parts, and the row's offset in the frame.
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

// look records one partition of a lookup's response. A partition keeps its first error.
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

// SetRemoteStorage ends AwaitRemoteStorage, and has no effect in other states. It calls of once for each topic that
// Topics returns. After the lookups of a second stage, the machine may need the status again, even for the same
// topics.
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

// Size returns the number of bytes that the machine holds. It does not include lookups that Ready has returned.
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
