// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"net"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/tierlog"
	"tiergate/rewrite"
)

func byAge(a, b SessionState) int { return cmp.Compare(b.Age, a.Age) }

// sessionsOf returns the states of a server's sessions, the oldest first.
func sessionsOf(t *testing.T, s *Server, limit int) (first []SessionState, total int) {
	t.Helper()
	first, total, err := s.Sessions(t.Context(), limit, byAge)
	if err != nil {
		t.Fatal(err)
	}
	return first, total
}

// A session says who the client is, what has moved, and how -6 is served.
func TestSessions(t *testing.T) {
	_, b := newOldBroker(t, 10, tierlog.Vectors()[3].Log())
	s := newServerWithoutTicks(t, b.dial, rewrite.Rules{})
	c := connect(t, s)
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.Version, versions.ClientSoftwareName, versions.ClientSoftwareVersion = 3, "apache-kafka-java", "4.2.0"
	request := frameOfRequest(versions, 1)
	mustWrite(t, c, request)
	response := mustRead(t, c)
	tickAfter(t, s, time.Hour)
	got, total := sessionsOf(t, s, 10)
	if len(got) != 1 || total != 1 {
		t.Fatalf("%d states of %d sessions, want 1 of 1", len(got), total)
	}
	if age := got[0].Age.Round(time.Minute); age != time.Hour || got[0].Idle.Round(time.Minute) != time.Hour {
		t.Errorf("age %v, idle %v, want an hour", got[0].Age, got[0].Idle)
	}
	got[0].Age, got[0].Idle = 0, 0
	if client := got[0].Client.String(); client != c.LocalAddr().String() {
		t.Errorf("client %s, want %s", client, c.LocalAddr())
	}
	got[0].Client = nil
	want := SessionState{
		Listener: "test", Broker: "broker", ClientID: "c", Software: "apache-kafka-java", SoftwareVersion: "4.2.0",
		RequestBytes: uint64(len(request)), ResponseBytes: uint64(len(response)), PendingUpload: "by tiergate",
	}
	if got[0] != want {
		t.Errorf("got  %+v\nwant %+v", got[0], want)
	}
}

// Of many sessions the first are returned, by the order that is wanted.
func TestSessionsLimit(t *testing.T) {
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.Loops = 2 })
	for i := range 5 {
		c := connect(t, s)
		mustWrite(t, c, request(3, 1, 1, make([]byte, i)...))
		mustRead(t, c)
	}
	got, total, err := s.Sessions(t.Context(), 2, func(a, b SessionState) int { return cmp.Compare(b.RequestBytes, a.RequestBytes) })
	if err != nil || total != 5 || len(got) != 2 || got[0].RequestBytes != 19 || got[1].RequestBytes != 18 {
		t.Errorf("got %+v of %d (%v), want those with 19 and 18 bytes of 5", got, total, err)
	}
}

// A client that does not read is stalled until it reads.
func TestStalledSide(t *testing.T) {
	s := newServerWithoutTicks(t, newBroker(t, flood).dial, rewrite.Rules{})
	c := connect(t, s)
	mustWrite(t, c, request(1, 1, 1))
	awaitSessions(t, s, 1)
	stalled := func() string {
		tickAfter(t, s, 0)
		got, _ := sessionsOf(t, s, 1)
		return got[0].Stalled
	}
	if got := stalled(); got != "" {
		t.Errorf("%q is stalled after one tick", got)
	}
	await(t, "the client is stalled", func() bool { return stalled() == "client" })
	mustRead(t, c)
	if got := stalled(); got != "" {
		t.Errorf("%q is stalled after the client has read all", got)
	}
}

// A client that reads nothing for 5 minutes is logged and counted, until it reads.
func TestLongStall(t *testing.T) {
	j := &journal{}
	s := newServerWithoutTicks(t, newBroker(t, flood).dial, rewrite.Rules{}, loggingTo(j))
	c := connect(t, s)
	mustWrite(t, c, request(1, 1, 1))
	awaitSessions(t, s, 1)
	long := func(after time.Duration) float64 {
		tickAfter(t, s, after)
		return testutil.ToFloat64(s.metrics.long.WithLabelValues("client"))
	}
	await(t, "the client is stalled", func() bool {
		tickAfter(t, s, 0)
		got, _ := sessionsOf(t, s, 1)
		return got[0].Stalled == "client"
	})
	if got := long(longStall - time.Minute); got != 0 {
		t.Errorf("%v are counted after 4 minutes", got)
	}
	for range 2 {
		if got := long(longStall + time.Minute); got != 1 {
			t.Errorf("%v are counted after 6 minutes, want 1", got)
		}
	}
	if got := j.with("WARN session stalled: the client has read nothing for 5 minutes"); len(got) != 1 {
		t.Errorf("warnings %q, want one", got)
	}
	mustRead(t, c)
	if got := long(longStall + 2*time.Minute); got != 0 {
		t.Errorf("%v are counted after the client has read all", got)
	}
}

// flood responds to a request with more than sockets and buffers keep.
func flood(c *net.TCPConn) {
	if _, err := readFrame(c); err != nil {
		return
	}
	_, _ = c.Write(response(1, make([]byte, 32<<20)...))
}
