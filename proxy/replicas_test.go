// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/tierlog"
	"tiergate/rewrite"
)

// leader is an oldBroker whose topic t is local from 100 on and uploaded up to 399. fetched writes
// the response to a Fetch.
type leader struct {
	oldBroker
	fetched func(c *net.TCPConn, frame []byte)
}

func newLeader(t *testing.T, highest int16, batch int) (*leader, *broker) {
	t.Helper()
	log := tierlog.New(3)
	log.SetRemoteStorage(codec.RemoteStorageEnabled)
	log.Append(500)
	log.Upload(399)
	log.DeleteLocal(100)
	l := &leader{
		oldBroker: oldBroker{max: highest, logs: map[string][]*tierlog.Log{"t": {log}}},
		fetched:   func(c *net.TCPConn, frame []byte) { _, _ = c.Write(frame) },
	}
	return l, newBroker(t, func(c *net.TCPConn) {
		for frame, err := readFrame(c); err == nil; frame, err = readFrame(c) {
			if codec.RequestKey(frame) != codec.KeyFetch {
				resp, _ := l.respond(frame)
				_, _ = c.Write(resp)
				continue
			}
			l.note("fetch")
			l.fetched(c, responseFrame(codec.RequestCorrelationID(frame), &kmsg.FetchResponse{
				Version: codec.FetchGuard,
				Topics: []kmsg.FetchResponseTopic{{Topic: "t", Partitions: []kmsg.FetchResponseTopicPartition{{
					LastStableOffset: 500, AbortedTransactions: []kmsg.FetchResponseTopicPartitionAbortedTransaction{}, RecordBatches: make([]byte, batch),
				}}}},
			}))
		}
	})
}

// requestOf returns a request of a replica id for t-0.
func (l *leader) requestOf(replicaID int32, version int16, timestamp int64) []byte {
	req := l.offsetsRequest(version, timestamp)
	req.ReplicaID = replicaID
	return frameOfRequest(req, 7)
}

// startIn returns the offset in a response, or its error code.
func startIn(t *testing.T, frame []byte) string {
	t.Helper()
	resp := kmsg.ListOffsetsResponse{Version: 10}
	if err := resp.ReadFrom(frame[codec.ResponseFixedLen+1:]); err != nil || codec.ResponseCorrelationID(frame) != 7 {
		t.Fatalf("response %x: %v", frame, err)
	}
	if p := resp.Topics[0].Partitions[0]; p.ErrorCode != 0 {
		return fmt.Sprint("error ", p.ErrorCode)
	}
	return fmt.Sprint(resp.Topics[0].Partitions[0].Offset)
}

// Each mode serves its timestamps and versions, for replicas only. Every request comes byte by byte,
// and without ApiVersions, as from a follower.
func TestReplicaBootstrapModes(t *testing.T) {
	requested, always := rewrite.Rules{}, rewrite.Rules{ReplicaBootstrap: rewrite.ReplicaBootstrapAlways}
	off := rewrite.Rules{ReplicaBootstrap: rewrite.ReplicaBootstrapOff}
	for i, c := range []struct {
		rules           rewrite.Rules
		broker, version int16
		replicaID       int32
		timestamp       int64
		want            string
		guarded         bool
	}{
		{requested, 9, 9, 2, -6, "400", true},
		{requested, 10, 10, 0, -6, "400", true},
		{requested, 11, 10, 2, -6, "400", true},
		{requested, 10, 11, 2, -6, "400", false},
		{requested, 10, 10, 2, -4, "100", false},
		{requested, 10, 10, -1, -6, "error 35", false},
		{requested, 10, 9, -2, -6, "error 35", false},
		{always, 9, 9, 2, -4, "400", true},
		{always, 10, 8, 2, -4, "400", true},
		{always, 11, 11, 2, -4, "400", true},
		{always, 11, 11, 2, -6, "400", true},
		{always, 10, 10, 2, -2, "0", false},
		{always, 10, 10, -1, -4, "100", false},
		{always, 8, 8, 2, -4, "100", false},
		{off, 10, 10, 2, -6, "error 35", false},
		{rewrite.Rules{PendingUpload: rewrite.PendingUploadOff}, 10, 10, 2, -6, "error 35", false},
		{rewrite.Rules{PendingUpload: rewrite.PendingUploadOff, ReplicaBootstrap: rewrite.ReplicaBootstrapAlways}, 10, 10, 2, -4, "400", true},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			l, b := newLeader(t, c.broker, 100)
			conn := connect(t, newServer(t, b.dial, c.rules))
			for _, one := range l.requestOf(c.replicaID, c.version, c.timestamp) {
				mustWrite(t, conn, []byte{one})
			}
			got, seen := startIn(t, mustRead(t, conn)), strings.Join(l.requested(), "\n")
			if got != c.want || strings.Contains(seen, "fetch") != c.guarded {
				t.Errorf("%+v: got %s after\n%s", c, got, seen)
			}
		})
	}
}

// A reload reaches a follower's open connection.
func TestReplicaBootstrapFollowsAReload(t *testing.T) {
	l, b := newLeader(t, 10, 100)
	s := newServer(t, b.dial, rewrite.Rules{})
	c := connect(t, s)
	for _, step := range []struct {
		mode rewrite.ReplicaBootstrap
		want string
	}{{rewrite.ReplicaBootstrapRequested, "100"}, {rewrite.ReplicaBootstrapAlways, "400"}, {rewrite.ReplicaBootstrapOff, "100"}} {
		e := s.endpoints[0].Endpoint
		e.Address, e.Rules = s.Addr(0).String(), &rewrite.Rules{ReplicaBootstrap: step.mode}
		if err := s.Reconfigure(Options{Endpoints: []Endpoint{e}}); err != nil {
			t.Fatal(err)
		}
		mustWrite(t, c, l.requestOf(2, 10, -4))
		if got := startIn(t, mustRead(t, c)); got != step.want {
			t.Errorf("%v: got %s, want %s", step.mode, got, step.want)
		}
	}
}

// A batch far above every limit of memory is dropped as it comes, and the connection goes on.
func TestGuardKeepsOnlyTheFrontOfItsBatch(t *testing.T) {
	l, b := newLeader(t, 10, 24<<20)
	last := make(chan struct{})
	l.fetched = func(c *net.TCPConn, frame []byte) {
		_, _ = c.Write(frame[:len(frame)-1])
		<-last
		_, _ = c.Write(frame[len(frame)-1:])
	}
	var log journal
	s := newServerWithoutTicks(t, b.dial, rewrite.Rules{}, loggingTo(&log), func(o *Options) { o.MaxHeldBytes = 1 << 20 })
	c := connect(t, s)
	mustWrite(t, c, l.requestOf(2, 10, -6), request(10_000, 0, 8, 1, 2, 3))
	awaitSession(t, s, "all but one byte is read", func(se *session) bool {
		if se.memory.buffered > 64<<10 {
			t.Errorf("the session keeps %d bytes", se.memory.buffered)
		}
		return se.responses.frame.part == partSkim && se.responses.frame.left == 1
	})
	close(last)
	if got := startIn(t, mustRead(t, c)); got != "400" {
		t.Errorf("got %s, want 400", got)
	}
	if id := codec.ResponseCorrelationID(mustRead(t, c)); id != 8 {
		t.Errorf("the next response has correlation id %d, want 8", id)
	}
	log.awaitLine(t, "replica bootstrap", "topic=t", "partition=0", "replica=2", "outcome=skipped", "start=400", "skipped_records=300")
	if n := testutil.ToFloat64(s.metrics.replicas.partitions.WithLabelValues("skipped")); n != 1 {
		t.Errorf("%v partitions are counted as skipped, want 1", n)
	}
}

// A slow guard costs the saving, not the connection, however much of its response has come.
func TestSlowGuardGivesTheBrokersOwnResponse(t *testing.T) {
	for _, early := range []int{0, 6, 5000} {
		l, b := newLeader(t, 10, 100_000)
		late := make(chan struct{})
		l.fetched = func(c *net.TCPConn, frame []byte) {
			_, _ = c.Write(frame[:early])
			<-late
			_, _ = c.Write(frame[early:])
		}
		var log journal
		s := newServerWithoutTicks(t, b.dial, rewrite.Rules{}, loggingTo(&log))
		c := connect(t, s)
		mustWrite(t, c, l.requestOf(2, 10, -6))
		awaitSession(t, s, "the guard waits", func(se *session) bool {
			e := se.exchanges.oldest()
			return e != nil && e.key == codec.KeyFetch && (early < 5000 || se.responses.frame.part == partSkim)
		})
		tickAfter(t, s, replicaTimeout+time.Second)
		if got := startIn(t, mustRead(t, c)); got != "100" {
			t.Errorf("after %d bytes: got %s, want 100", early, got)
		}
		log.awaitLine(t, "replica bootstrap", "outcome=timeout", "start=100", "skipped_records=0")
		mustWrite(t, c, l.requestOf(2, 10, -6))
		awaitSession(t, s, "the next request waits behind it", func(se *session) bool { return se.lookup != nil })
		close(late)
		if got := startIn(t, mustRead(t, c)); got != "400" {
			t.Errorf("after %d bytes, the second time: got %s, want 400", early, got)
		}
	}
}
