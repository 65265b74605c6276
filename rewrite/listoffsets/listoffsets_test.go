// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listoffsets

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite/pendingupload"
)

// request has one topic with a partition for each timestamp. No field has its default.
func request(version int16, timestamps ...int64) *kmsg.ListOffsetsRequest {
	topic := kmsg.ListOffsetsRequestTopic{Topic: "orders"}
	for i, timestamp := range timestamps {
		topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: int32(i), CurrentLeaderEpoch: 7, Timestamp: timestamp})
	}
	return &kmsg.ListOffsetsRequest{Version: version, ReplicaID: -1, IsolationLevel: 1, TimeoutMillis: 1234, Topics: []kmsg.ListOffsetsRequestTopic{topic}}
}

// largeRequest has lengths of one, two and three bytes in the flexible encoding, and unknown tags.
func largeRequest(version int16) *kmsg.ListOffsetsRequest {
	req := request(version, slices.Repeat([]int64{-6, -1}, 10_000)...)
	for n := range 300 {
		topic := request(version, make([]int64, n)...).Topics[0]
		topic.Topic = strings.Repeat("t", n)
		req.Topics = append(req.Topics, topic)
	}
	req.UnknownTags.Set(9, []byte("request"))
	req.Topics[0].UnknownTags.Set(9, []byte("topic"))
	req.Topics[0].Partitions[0].UnknownTags.Set(9, []byte("partition"))
	return req
}

func frameOf(req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("client")).AppendRequest(nil, req, 42)
}

// atVersion11 decodes a request with kmsg, and gives it version 11.
func atVersion11(t *testing.T, frame []byte) *kmsg.ListOffsetsRequest {
	t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = codec.RequestVersion(frame)
	_, body, err := codec.RequestBody(frame, codec.EncodingOf(req.Version, firstFlexible))
	if err == nil {
		err = req.ReadFrom(frame[body:])
	}
	if err != nil {
		t.Fatalf("kmsg cannot decode %x: %v", frame, err)
	}
	if req.Version < codec.ListOffsetsTimeout {
		req.TimeoutMillis = 0 // the broker's default, where kmsg has one of its own
	}
	req.Version = codec.ListOffsetsPendingUpload
	return req
}

func TestConvert(t *testing.T) {
	for version := int16(1); version <= 10; version++ {
		for _, req := range []*kmsg.ListOffsetsRequest{request(version, -6), largeRequest(version)} {
			frame := frameOf(req)
			r, needed := NeedsConversion(frame)
			if !needed {
				t.Fatalf("version %d needs no conversion", version)
			}
			got, want := r.Convert(), frameOf(atVersion11(t, frame))
			if !bytes.Equal(got, want) || r.ConvertedLen() != len(want) {
				t.Errorf("version %d, announced as %d bytes:\n got %.200x\nwant %.200x", version, r.ConvertedLen(), got, want)
			}
		}
	}
}

func TestWhichRequestsNeedConversion(t *testing.T) {
	firstVersion := map[int64]int16{1 << 40: 1, 0: 1, -1: 1, -2: 1, -3: 7, -4: 8, -5: 9, -6: 11, -7: 12, -1 << 63: 12}
	for version := int16(1); version <= 10; version++ {
		for timestamp, first := range firstVersion {
			for _, replicaID := range []int32{-2, -1, 0, 3} {
				req := request(version, -1, timestamp, -2)
				req.ReplicaID = replicaID
				frame := frameOf(req)
				if _, got := NeedsConversion(frame); got != (version < first && replicaID < 0) {
					t.Errorf("version %d, timestamp %d, replica id %d: NeedsConversion is %v", version, timestamp, replicaID, got)
				}
				if got := WantsPendingUpload(frame); got != (timestamp == -6 && replicaID < 0) {
					t.Errorf("version %d, timestamp %d, replica id %d: WantsPendingUpload is %v", version, timestamp, replicaID, got)
				}
			}
		}
	}
}

func TestTruncatedRequestIsNotConverted(t *testing.T) {
	for version := int16(1); version <= 10; version++ {
		whole := frameOf(request(version, -6, -6))
		for n := codec.RequestFixedLen; n < len(whole); n++ {
			frame := bytes.Clone(whole[:n])
			codec.PutSize(frame)
			if _, needed := NeedsConversion(frame); needed {
				t.Errorf("version %d: %d of %d bytes are converted", version, n, len(whole))
			}
		}
	}
}

func TestWantsPendingUploadReadsOnlyItsOwnBytes(t *testing.T) {
	frame := frameOf(request(2, -6, -1))
	const lastPartition = indexLen + timestampLen
	for n := codec.RequestFixedLen; n <= len(frame); n++ {
		if got, want := WantsPendingUpload(frame[:n]), n >= len(frame)-lastPartition; got != want {
			t.Errorf("%d of %d bytes: got %v", n, len(frame), got)
		}
	}
	// The timestamp 250 has the same last byte as -6.
	if WantsPendingUpload(append(frameOf(request(2, 250)), frame...)) {
		t.Error("the next request counts")
	}
}

// response has a partition with an offset, and one for each error code.
func response(version int16, codes ...int16) *kmsg.ListOffsetsResponse {
	topic := kmsg.ListOffsetsResponseTopic{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Timestamp: 5, Offset: 4200, LeaderEpoch: 7}}}
	for i, code := range codes {
		topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: int32(i + 1), ErrorCode: code, Timestamp: -1, Offset: -1, LeaderEpoch: -1})
	}
	topic.UnknownTags.Set(9, []byte("topic"))
	topic.Partitions[0].UnknownTags.Set(9, []byte("partition"))
	resp := &kmsg.ListOffsetsResponse{Version: version, ThrottleMillis: 99, Topics: []kmsg.ListOffsetsResponseTopic{topic, {Topic: "empty"}}}
	resp.UnknownTags.Set(9, []byte("response"))
	return resp
}

func responseFrame(resp *kmsg.ListOffsetsResponse) []byte {
	frame := resp.AppendTo(codec.AppendNoTags([]byte{0, 0, 0, 0, 0, 0, 0, 42}, codec.EncodingOf(resp.Version, firstFlexible)))
	codec.PutSize(frame)
	return frame
}

func TestConvertResponse(t *testing.T) {
	frame := responseFrame(response(11, kerr.NotLeaderForPartition.Code, kerr.OffsetNotAvailable.Code))
	for version := int16(1); version <= 10; version++ {
		notAvailable := kerr.OffsetNotAvailable
		if version <= 4 {
			notAvailable = kerr.LeaderNotAvailable
		}
		got, want := frame, responseFrame(response(version, kerr.NotLeaderForPartition.Code, notAvailable.Code))
		var err error
		if !SameResponse(version) {
			got, err = ConvertResponse(frame, version)
		}
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("version %d (%v):\n got %x\nwant %x", version, err, got, want)
		}
	}
}

func TestInvalidResponse(t *testing.T) {
	whole := responseFrame(response(11))
	name := func(s string) []byte { return codec.AppendString(nil, codec.Flexible, s) }
	longName := bytes.Replace(whole, name("orders"), name(strings.Repeat("t", 1<<15)), 1) // kmsg refuses to write it.
	codec.PutSize(longName)
	invalid := [][]byte{append(bytes.Clone(whole), 0), longName}
	for n := range whole {
		invalid = append(invalid, whole[:n])
	}
	for _, frame := range invalid {
		if got, err := ConvertResponse(frame, 2); err == nil {
			t.Errorf("%.100x became %.100x", frame, got)
		}
	}
}

// A converted request means to kmsg what the original means, has the announced length, and can be served.
func FuzzConvert(f *testing.F) {
	for version := int16(1); version <= 10; version++ {
		f.Add(frameOf(request(version, -6, -1, -5)))
		f.Add(append(frameOf(request(version, -6)), "left over"...))
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		if len(frame) < codec.RequestFixedLen || codec.RequestKey(frame) != codec.KeyListOffsets || !Convertible(codec.RequestVersion(frame)) {
			return
		}
		frame = bytes.Clone(frame)
		codec.PutSize(frame)
		original := bytes.Clone(frame)
		WantsPendingUpload(frame[:max(codec.RequestFixedLen, len(frame)/2)])
		r, needed := NeedsConversion(frame)
		if !needed {
			return
		}
		converted := r.Convert()
		if !bytes.Equal(frame, original) {
			t.Fatalf("%x was changed to %x", original, frame)
		}
		if len(converted) != r.ConvertedLen() || 2*len(converted) >= 3*len(frame) {
			t.Fatalf("%x became %d bytes, announced as %d", frame, len(converted), r.ConvertedLen())
		}
		parsed, err := pendingupload.ParseRequest(converted)
		if err != nil || (parsed.PendingUpload > 0) != WantsPendingUpload(frame) {
			t.Fatalf("%x became %x, in which %d partitions have -6 (%v)", frame, converted, parsed.PendingUpload, err)
		}
		if got, want := frameOf(atVersion11(t, converted)), frameOf(atVersion11(t, frame)); !bytes.Equal(got, want) {
			t.Fatalf("%x:\n got %x\nwant %x", frame, got, want)
		}
	})
}

// A converted response is what kmsg makes of it at that version.
func FuzzConvertResponse(f *testing.F) {
	for version := range uint8(5) {
		f.Add(responseFrame(response(11, kerr.OffsetNotAvailable.Code)), version)
	}
	f.Fuzz(func(t *testing.T, frame []byte, choice uint8) {
		version := 1 + int16(choice%5)
		got, err := ConvertResponse(frame, version)
		if err != nil {
			return
		}
		resp := &kmsg.ListOffsetsResponse{Version: 11}
		body, _ := codec.ResponseBody(frame, codec.Flexible)
		if err := resp.ReadFrom(frame[body:]); err != nil {
			t.Fatalf("kmsg cannot decode %x: %v", frame, err)
		}
		for _, topic := range resp.Topics {
			for i := range topic.Partitions {
				topic.Partitions[i].ErrorCode = errorAt(version, topic.Partitions[i].ErrorCode)
			}
		}
		resp.Version = version
		want := responseFrame(resp)
		codec.PutResponseCorrelationID(want, codec.ResponseCorrelationID(frame))
		if !bytes.Equal(got, want) || len(got) > 2*len(frame) {
			t.Fatalf("%x at version %d:\n got %x\nwant %x", frame, version, got, want)
		}
	})
}

// BenchmarkWantsPendingUpload measures what an ordinary request costs while conversion is off.
func BenchmarkWantsPendingUpload(b *testing.B) {
	frame := frameOf(request(7, slices.Repeat([]int64{-1}, 10)...))
	for b.Loop() {
		WantsPendingUpload(frame)
	}
}
