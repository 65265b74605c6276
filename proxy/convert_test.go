// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/rewrite"
	"tiergate/test/kit/stand"
)

// converting switches Rules.AnyListOffsetsVersion on.
func converting(o *Options) { o.Endpoints[0].Rules.AnyListOffsetsVersion = true }

// newConvertingServer puts tiergate in front of a broker whose ListOffsets ends at highest. The broker's topic has n
// partitions with the same log.
func newConvertingServer(t *testing.T, highest int16, l *tierlog.Log, n int, with ...func(*Options)) (*oldBroker, *Server) {
	t.Helper()
	old := &oldBroker{max: highest, logs: map[string][]*tierlog.Log{"t": slices.Repeat([]*tierlog.Log{l}, n)}}
	uploads := &modelUploads{of: old}
	with = append(with, converting, remoteStorageFrom(&fixedRemoteStorage{resolved: statusOfT(l.RemoteStorage())}),
		func(o *Options) { o.Endpoints[0].Uploads = uploads })
	return old, newServer(t, newBroker(t, old.serve).dial, rewrite.Rules{Uploads: uploads}, with...)
}

func partlyUploaded() *tierlog.Log { return tierlog.Vectors()[3].Log() }

// Requests of every version are pipelined with others, by a client that has not requested the broker's versions.
func TestEveryVersionIsConverted(t *testing.T) {
	// The requests and responses of the larger topic are converted off the loop.
	for _, partitions := range []int{1, largeFrame / 10} {
		for highest := int16(8); highest <= 11; highest++ {
			t.Run(fmt.Sprintf("%d partitions, up to version %d", partitions, highest), func(t *testing.T) {
				if partitions > 1 && highest <= 9 {
					stand.Tier(t, raceTier)
				}
				old, s := newConvertingServer(t, highest, partlyUploaded(), partitions)
				var out, want []byte
				for version := int16(1); version <= 11; version++ {
					id := int32(version)
					pending, latest := old.offsetsRequest(version, -6), old.offsetsRequest(version, -1)
					out = slices.Concat(out, frameOfRequest(pending, id), request(0x7f, 1, id), frameOfRequest(latest, id))
					want = slices.Concat(want, old.native(pending, id), response(id, 0, 1, 'c'), responseFrame(id, old.listOffsets(latest)))
				}
				c := connect(t, s)
				written := make(chan error, 1)
				go func() {
					_, err := c.Write(out)
					_ = c.CloseWrite()
					written <- err
				}()
				got, err := io.ReadAll(c)
				if writeErr := <-written; err != nil || writeErr != nil {
					t.Fatal(err, writeErr)
				}
				if !bytes.Equal(got, want) {
					t.Fatalf("the responses differ at byte %d of %d", firstDifference(got, want), len(want))
				}
			})
		}
	}
}

// The broker serves -4 and -5 itself, and needs one request for that.
func TestOtherTieredTimestampsAreConverted(t *testing.T) {
	old, s := newConvertingServer(t, 9, partlyUploaded(), 1)
	c := connect(t, s)
	for _, timestamp := range []int64{-4, -5} {
		req := old.offsetsRequest(2, timestamp)
		mustWrite(t, c, frameOfRequest(req, 70))
		compare(t, "response", mustRead(t, c), responseFrame(70, old.listOffsets(req)))
	}
	compareLines(t, old.requested(), []string{`api_versions v0 #1 "c"`, `list_offsets v9 #2 "c" -4`, `list_offsets v9 #3 "c" -5`})
}

func TestRequestsThatAreNotConverted(t *testing.T) {
	old := &oldBroker{logs: map[string][]*tierlog.Log{"t": {partlyUploaded()}}}
	pending := frameOfRequest(old.offsetsRequest(5, -6), 2)
	truncated := bytes.Clone(pending[:len(pending)-1])
	codec.PutSize(truncated)
	ofReplica := func(version int16) []byte {
		req := old.offsetsRequest(version, -6)
		req.ReplicaID = 0
		return frameOfRequest(req, 2)
	}
	on := rewrite.Rules{AnyListOffsetsVersion: true, ReplicaBootstrap: rewrite.ReplicaBootstrapOff}
	for _, tt := range []struct {
		name    string
		rules   rewrite.Rules
		highest int16
		frame   []byte
	}{
		{"switched off", rewrite.Rules{}, 10, pending},
		{"-6 is off", rewrite.Rules{AnyListOffsetsVersion: true, PendingUpload: rewrite.PendingUploadOff}, 11, pending},
		{"the broker lacks the lookups", on, 8, pending},
		{"version 0", on, 10, frameOfRequest(old.offsetsRequest(0, -6), 2)},
		{"a timestamp that the version has", on, 10, frameOfRequest(old.offsetsRequest(5, -2), 2)},
		{"truncated", on, 10, truncated},
		{"a replica at version 5", on, 10, ofReplica(5)},
		{"a replica at version 10", on, 10, ofReplica(10)},
		{"a replica of a native broker", on, 11, ofReplica(10)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := newBroker(t, scripted(map[int16][]byte{codec.KeyApiVersions: responseFrame(0, versionsResponse(3, tt.highest))}))
			c := connect(t, newServer(t, b.dial, tt.rules))
			mustWrite(t, c, frameOfRequest(&kmsg.ApiVersionsRequest{Version: 3}, 1))
			mustRead(t, c)
			mustWrite(t, c, tt.frame)
			compare(t, "the request, echoed", mustRead(t, c), response(2, tt.frame[codec.RequestFixedLen:]...))
		})
	}
}

// The limit on collected bytes applies to the request at version 11, which is longer than the client's.
func TestConvertedRequestTooLarge(t *testing.T) {
	const limit = 1500
	j := &journal{}
	old, s := newConvertingServer(t, 10, partlyUploaded(), 100, loggingTo(j), func(o *Options) { o.MaxUnauthenticatedBytes = limit })
	frame := frameOfRequest(old.offsetsRequest(1, -6), 1)
	if len(frame) > limit {
		t.Fatalf("the client's own %d bytes are above the limit", len(frame))
	}
	c := connect(t, s)
	mustWrite(t, c, frame)
	_ = ending(t, c)
	j.awaitLine(t, "reason=held_too_large", "converted to version 11", "max_unauthenticated_bytes is 1500")

	req := old.offsetsRequest(1, -6)
	req.Topics[0].Partitions = req.Topics[0].Partitions[:80]
	c = connect(t, s)
	mustWrite(t, c, frameOfRequest(req, 1))
	compare(t, "a smaller request", mustRead(t, c), old.native(req, 1))
}

// The limits on collected bytes do not stop a request that needs no conversion, unless the broker could mistake a -6 in it
// for a time.
func TestLargeRequestPassesUncollected(t *testing.T) {
	for highest := int16(8); highest <= 11; highest++ {
		j := &journal{}
		old, s := newConvertingServer(t, highest, partlyUploaded(), largeFrame/10, loggingTo(j), func(o *Options) { o.MaxUnauthenticatedBytes = 1500 })
		c := connect(t, s)
		mustWrite(t, c, frameOfRequest(&kmsg.ApiVersionsRequest{Version: 3}, 1))
		mustRead(t, c)
		latest := old.offsetsRequest(5, -1)
		if highest == 8 {
			mustWrite(t, c, frameOfRequest(latest, 2)[:1000])
			j.awaitLine(t, "reason=held_too_large", "max_unauthenticated_bytes is 1500")
			continue
		}
		mustWrite(t, c, frameOfRequest(latest, 2))
		compare(t, "response", mustRead(t, c), responseFrame(2, old.listOffsets(latest)))
	}
}

// A response that cannot be converted must not reach a client that would misread it.
func TestInvalidResponseToConvertedRequest(t *testing.T) {
	b := newBroker(t, scripted(map[int16][]byte{codec.KeyApiVersions: responseFrame(0, versionsResponse(0, 11))}))
	j := &journal{}
	c := connect(t, newServer(t, b.dial, rewrite.Rules{}, converting, loggingTo(j)))
	old := &oldBroker{logs: map[string][]*tierlog.Log{"t": {partlyUploaded()}}}
	mustWrite(t, c, frameOfRequest(old.offsetsRequest(2, -6), 1))
	_ = ending(t, c)
	j.awaitLine(t, "session closed", "list_offsets response for v2")
}

// An open connection follows a reload in both directions. While conversion is off, the log suggests it once.
func TestConversionFollowsReload(t *testing.T) {
	old, b := newOldBroker(t, 10, partlyUploaded())
	j := &journal{}
	s := newServer(t, b.dial, rewrite.Rules{}, loggingTo(j))
	reload := func(rules rewrite.Rules) {
		e := endpointAt(s.Addr(0).String(), "broker", b.dial)
		e.Rules = &rules
		if err := s.Reconfigure(Options{Endpoints: []Endpoint{e}}); err != nil {
			t.Fatal(err)
		}
	}
	c := connect(t, s)
	exchange := func(req *kmsg.ListOffsetsRequest, want []byte, suggestions int) {
		t.Helper()
		mustWrite(t, c, frameOfRequest(req, 9))
		compare(t, "response", mustRead(t, c), want)
		if lines := j.with("WARN", "remove any_list_offsets_version: false", "client_id=c version=2"); len(lines) != suggestions {
			t.Fatalf("the log has %q, want %d lines", lines, suggestions)
		}
	}
	latest, pending := old.offsetsRequest(2, -1), old.offsetsRequest(2, -6)
	refused := responseFrame(9, old.listOffsets(pending))
	exchange(latest, responseFrame(9, old.listOffsets(latest)), 0)
	reload(rewrite.Rules{AnyListOffsetsVersion: true})
	exchange(pending, old.native(pending, 9), 0)
	reload(rewrite.Rules{})
	exchange(pending, refused, 1)
	reload(rewrite.Rules{})
	exchange(pending, refused, 1)
}
