// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import (
	"bytes"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"tiergate/codec"
	"tiergate/internal/lab/tierlog"
)

// aborted is a transaction from its first record to its marker.
type aborted struct{ first, marker int64 }

// fetchOf decodes a guard's Fetch, and fails unless it is a consumer's for one partition.
func fetchOf(t fataler, frame []byte) (topic string, p kmsg.FetchRequestTopicPartition) {
	t.Helper()
	req := kmsg.FetchRequest{Version: codec.RequestVersion(frame)}
	_, body, err := codec.RequestBody(frame, codec.Classic)
	if err != nil || req.ReadFrom(frame[body:]) != nil || !slices.Equal(req.AppendTo(nil), frame[body:]) || int(codec.Size(frame)) != len(frame)-codec.SizeLen {
		t.Fatalf("kmsg reads or writes the Fetch in another way: %x", frame)
	}
	if req.ReplicaID != -1 || req.IsolationLevel != 1 || req.SessionID != 0 || req.SessionEpoch != -1 || req.MaxWaitMillis != 0 ||
		len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 || req.MaxBytes != req.Topics[0].Partitions[0].PartitionMaxBytes {
		t.Fatalf("Fetch %+v", req)
	}
	return req.Topics[0].Topic, req.Topics[0].Partitions[0]
}

// fetchResponse returns the response to a guard's Fetch, with one batch and these aborted transactions.
func fetchResponse(topic string, partition int32, lastStable int64, firsts ...int64) *kmsg.FetchResponse {
	p := kmsg.FetchResponseTopicPartition{
		Partition: partition, LastStableOffset: lastStable, RecordBatches: batchOf(70),
		AbortedTransactions: []kmsg.FetchResponseTopicPartitionAbortedTransaction{},
	}
	for _, first := range firsts {
		p.AbortedTransactions = append(p.AbortedTransactions, kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: 9, FirstOffset: first})
	}
	return &kmsg.FetchResponse{Version: codec.FetchGuard, Topics: []kmsg.FetchResponseTopic{{Topic: topic, Partitions: []kmsg.FetchResponseTopicPartition{p}}}}
}

// batchOf returns a record batch of n bytes.
func batchOf(n int) []byte {
	b := make([]byte, n)
	putInt32At(b, 8, int32(n-batchPrefix))
	return b
}

func encodeFetch(resp *kmsg.FetchResponse) []byte {
	b := resp.AppendTo(make([]byte, codec.ResponseFixedLen))
	codec.PutSize(b)
	return b
}

func replicaMachine(t fataler, req *kmsg.ListOffsetsRequest, highest int16) *Machine {
	t.Helper()
	r, err := ParseRequest(encodeRequest(req, []byte("c"), 7))
	if err != nil {
		t.Fatal(err)
	}
	return NewReplica(r, highest, AlsoEarliestLocal)
}

// replicaModel is a leader with aborted transactions, the same in each partition.
type replicaModel struct {
	broker
	aborted []aborted
	// overlaps: what older leaders uploaded ends inside a segment of this one.
	overlaps bool
}

func (b *replicaModel) reply(a Lookup) []byte {
	if a.Key != codec.KeyFetch {
		return b.broker.reply(a.Frame)
	}
	topic, p := fetchOf(b.t, a.Frame)
	var firsts []int64
	for _, x := range b.aborted {
		if x.marker >= p.FetchOffset && x.first < p.FetchOffset+10 { // brokers list some that begin later
			firsts = append(firsts, x.first)
		}
	}
	lastStable := b.logs[topic][p.Partition].LastStableOffset()
	resp := fetchResponse(topic, p.Partition, lastStable, firsts...)
	if b.overlaps && p.PartitionMaxBytes > 70 && lastStable > p.FetchOffset+1 {
		resp.Topics[0].Partitions[0].RecordBatches = append(batchOf(70), batchOf(70)...)
	}
	return encodeFetch(resp)
}

// skipsTo returns where a replica may start, by the model's native -6.
func (b *replicaModel) skipsTo(l *tierlog.Log, local int64) (x tierlog.Response, ok bool) {
	x = l.NativeEarliestPendingUpload(0, 2, -1)
	before := l.ListOffset(codec.LatestTieredTimestamp, 0, 2, -1)
	spans := slices.ContainsFunc(b.aborted, func(a aborted) bool { return a.first < x.Offset && a.marker >= x.Offset-1 })
	boundary := before.Epoch == l.LeaderEpoch() || !b.overlaps && l.LastStableOffset() > x.Offset
	return x, boundary && x.Offset > local && x.Epoch >= 0 && x.Epoch == before.Epoch && l.LastStableOffset() >= x.Offset && !spans
}

// In random histories a replica gets the native -6 exactly where that is safe and saves something, and
// otherwise the broker's own -4, byte for byte. If a lookup is unreadable or never answered, it gets
// one of the two.
func TestModelOfReplicas(t *testing.T) {
	var outcomes [Bootstraps]int
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			for _, d := range checkReplica(t) {
				outcomes[d.Outcome]++
			}
		}
	})
	t.Logf("decisions by outcome: %v", outcomes)
	if outcomes[BootstrapSkipped] == 0 || outcomes[BootstrapAbortedTransaction] == 0 {
		t.Errorf("the histories are too poor: %v", outcomes)
	}
}

func checkReplica(t *rapid.T) []Decision {
	b := &replicaModel{broker: broker{t: t, maxVersion: oneOf[int16](t, "broker", 9, 10, 11), logs: map[string][]*tierlog.Log{}}}
	b.overlaps = evenly(t, 2, "overlaps") == 0
	wanted := []partitionRequest{pending("unknown", 0)}
	for i := range int32(4) {
		b.logs["t"] = append(b.logs["t"], history(t))
		wanted = append(wanted, partitionRequest{"t", i, oneOf[int64](t, "timestamp", -4, -4, -6, -6, -2), -1})
		first := int64(evenly(t, 100, "first"))
		b.aborted = append(b.aborted, aborted{first, first + 1 + int64(evenly(t, 15, "length"))})
	}
	req := listOffsetsRequest(0, 2, wanted...)
	req.Version = min(b.maxVersion, oneOf[int16](t, "version", 8, 9, 10, 11))
	m := replicaMachine(t, req, b.maxVersion)
	harmed := driveReplica(t, m, b)

	for i := range wanted {
		if wanted[i].timestamp == codec.EarliestPendingUploadTimestamp {
			wanted[i].timestamp = codec.EarliestLocalTimestamp
		}
	}
	want := b.listOffsets(&kmsg.ListOffsetsRequest{Version: req.Version, ReplicaID: 2, Topics: listOffsetsRequest(0, 2, wanted...).Topics})
	got := decodeListOffsets(t, m.Response(), req.Version)
	for i, l := range b.logs["t"] {
		own := &want.Topics[1].Partitions[i]
		x, ok := b.skipsTo(l, own.Offset)
		if ok && own.ErrorCode == 0 && wanted[i+1].timestamp != codec.EarliestTimestamp && (!harmed || got.Topics[1].Partitions[i].Offset != own.Offset) {
			*own = responseOf(own.Partition, x)
		}
	}
	if !slices.Equal(m.Response(), encodeResponse(want, 7)) {
		t.Fatalf(" got %+v\nwant %+v\nlogs %v, aborted %v", got, want, b.logs, b.aborted)
	}
	_, decisions, _ := m.Decisions()
	for _, d := range decisions[1:] {
		if row := got.Topics[1].Partitions[d.Partition]; d.Start != row.Offset || (d.Outcome == BootstrapSkipped) != (d.Start > d.Local) {
			t.Fatalf("decision %+v for %+v", d, row)
		}
	}
	return decisions
}

// driveReplica runs a machine to its end, and reports whether a lookup was cut or never answered.
func driveReplica(t *rapid.T, m *Machine, b *replicaModel) (harmed bool) {
	harmAt, harm := 1+evenly(t, 12, "harmed lookup"), oneOf(t, "harm", "cut", "expire")
	var queue []Lookup
	for n := 0; m.State() != Done; n++ {
		queue = append(queue, ready(m)...)
		resp := b.reply(queue[0])
		switch {
		case n == harmAt && harm == "expire":
			if unanswered, ok := m.Expire(); !ok || unanswered != len(queue) {
				t.Fatalf("Expire: %d, %v with %d lookups under way", unanswered, ok, len(queue))
			}
			return true
		case n == harmAt:
			resp, harmed = resp[:evenly(t, len(resp), "cut")], true
		}
		if err := m.Step(resp); err != nil {
			t.Fatal(err)
		}
		queue = queue[1:]
	}
	return harmed
}

// uploadedTo399 returns a leader of n partitions that are local from 0 on.
func uploadedTo399(t fataler, n int) *replicaModel {
	l := tierlog.New(3)
	l.SetRemoteStorage(codec.RemoteStorageEnabled)
	l.Append(500)
	l.Upload(399)
	return &replicaModel{broker: broker{t: t, maxVersion: 10, logs: map[string][]*tierlog.Log{"t": slices.Repeat([]*tierlog.Log{l}, n)}}}
}

// Only a complete list of aborted transactions lets a replica skip.
func TestGuardDoubts(t *testing.T) {
	type row = kmsg.FetchResponseTopicPartition
	for name, c := range map[string]struct {
		change func(r *kmsg.FetchResponse, p *row)
		want   Bootstrap
	}{
		"no doubt":          {func(*kmsg.FetchResponse, *row) {}, BootstrapSkipped},
		"throttled":         {func(r *kmsg.FetchResponse, _ *row) { r.Topics = nil }, BootstrapFailed},
		"session error":     {func(r *kmsg.FetchResponse, _ *row) { r.ErrorCode = 70 }, BootstrapFailed},
		"another topic":     {func(r *kmsg.FetchResponse, _ *row) { r.Topics[0].Topic = "u" }, BootstrapFailed},
		"another partition": {func(_ *kmsg.FetchResponse, p *row) { p.Partition = 1 }, BootstrapFailed},
		"out of range":      {func(_ *kmsg.FetchResponse, p *row) { p.ErrorCode = 1 }, BootstrapFailed},
		"denied":            {func(_ *kmsg.FetchResponse, p *row) { p.ErrorCode = topicDenied }, BootstrapDenied},
		"open transaction":  {func(_ *kmsg.FetchResponse, p *row) { p.LastStableOffset = 399 }, BootstrapFailed},
		"no records":        {func(_ *kmsg.FetchResponse, p *row) { p.RecordBatches = []byte{} }, BootstrapFailed},
		"no list":           {func(_ *kmsg.FetchResponse, p *row) { p.AbortedTransactions = nil }, BootstrapFailed},
		"list beyond the front": {func(_ *kmsg.FetchResponse, p *row) {
			p.AbortedTransactions = slices.Repeat(p.AbortedTransactions, 2000)
		}, BootstrapFailed},
	} {
		b, m := uploadedTo399(t, 1), replicaMachine(t, listOffsetsRequest(0, 2, pending("t", 0)), 10)
		if _, ok := m.Expire(); ok {
			t.Error("the machine expired without the broker's own response")
		}
		for a, ok := m.Ready(); ok; a, ok = m.Ready() {
			resp := b.reply(a)
			if a.Key == codec.KeyFetch {
				r := fetchResponse("t", 0, 400, 400)
				c.change(r, &r.Topics[0].Partitions[0])
				resp = encodeFetch(r)
			}
			if err := m.Step(resp); err != nil {
				t.Fatal(err)
			}
		}
		start := decodeListOffsets(t, m.Response(), 11).Topics[0].Partitions[0]
		if _, d, _ := m.Decisions(); d[0].Outcome != c.want || start.ErrorCode != 0 || start.Offset != 400*int64(bit(c.want == BootstrapSkipped)) {
			t.Errorf("%s: %+v, %+v; want %v", name, d[0], start, c.want)
		}
	}
}

// After an upload of an earlier epoch, a single batch shows the end of a segment only if the Fetch had room for more.
func TestGuardDoubtsABatchThatFillsTheFetch(t *testing.T) {
	for size, want := range map[int]Bootstrap{segmentProbe - 1: BootstrapSkipped, segmentProbe: BootstrapSegmentOverlap} {
		b, m := uploadedTo399(t, 1), replicaMachine(t, listOffsetsRequest(0, 2, pending("t", 0)), 10)
		b.logs["t"][0].NewLeaderEpoch(4)
		for a, ok := m.Ready(); ok; a, ok = m.Ready() {
			resp := b.reply(a)
			if a.Key == codec.KeyFetch {
				r := fetchResponse("t", 0, 500)
				r.Topics[0].Partitions[0].RecordBatches = batchOf(size)
				resp = encodeFetch(r)
			}
			if err := m.Step(resp); err != nil {
				t.Fatal(err)
			}
		}
		if _, d, _ := m.Decisions(); d[0].Outcome != want {
			t.Errorf("a batch of %d bytes: %+v, want %v", size, d[0], want)
		}
	}
}

func TestReplicaPartitionsBeyondTheLimitGetEarliestLocal(t *testing.T) {
	const n = MaxReplicaPartitions + 6
	var wanted []partitionRequest
	for i := range int32(n) {
		wanted = append(wanted, pending("t", i))
	}
	b, m := uploadedTo399(t, n), replicaMachine(t, listOffsetsRequest(0, 2, wanted...), 10)
	for a, ok := m.Ready(); ok; a, ok = m.Ready() {
		if err := m.Step(b.reply(a)); err != nil {
			t.Fatal(err)
		}
	}
	for i, p := range decodeListOffsets(t, m.Response(), 11).Topics[0].Partitions {
		if want := 400 * int64(bit(i < MaxReplicaPartitions)); p.ErrorCode != 0 || p.Offset != want {
			t.Errorf("got %+v, want offset %d", p, want)
		}
	}
	if lookups := m.Report().Lookups; lookups != 3+MaxReplicaPartitions {
		t.Errorf("%d lookups, want %d", lookups, 3+MaxReplicaPartitions)
	}
}

// Any client can claim to be a replica, and a topic's name can fill its request.
func TestReplicaKeepsALongNameOnce(t *testing.T) {
	name := func(s string) []byte { return codec.AppendString(nil, codec.Flexible, s) }
	var wanted []partitionRequest
	for i := range int32(MaxReplicaPartitions) {
		wanted = append(wanted, pending("orders", i))
	}
	frame := encodeRequest(listOffsetsRequest(0, 2, wanted...), nil, 7)
	frame = bytes.Replace(frame, name("orders"), name(strings.Repeat("t", 1<<20)), 1) // kmsg refuses to write it.
	codec.PutSize(frame)
	r, err := ParseRequest(frame)
	if err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	m := NewReplica(r, 10, OnlyPendingUpload)
	runtime.ReadMemStats(&after)
	// A session has made room for four times the request.
	if grown, size := int64(after.TotalAlloc-before.TotalAlloc), m.Size(); grown > 4<<20 || size > 4<<20 || size < 3<<20 {
		t.Errorf("%d bytes allocated and %d counted for a request of 1 MiB, want 3 to 4 MiB", grown, size)
	}
}
