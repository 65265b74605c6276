// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"tiergate/proxy/reactor"
)

// A small frame does not wait for a large one that moves in the opposite direction.
func TestSmallFrameCrossesALargeOne(t *testing.T) {
	body := make([]byte, pumpBudget/2)
	for _, direction := range []string{directionRequests, directionResponses} {
		t.Run(direction, func(t *testing.T) {
			f, s, client, broker := oneSession(t, pumpBudget)
			client.arrive(request(1, 11, 1))
			f.round()
			broker.read(pumpBudget)
			sender, receiver, large, small := client, broker, request(1, 11, 2, body...), response(1)
			if direction == directionResponses {
				sender, receiver, large, small = broker, client, response(1, body...), request(1, 11, 2)
			}
			arriveDuringSplice(s, receiver, small)
			waitedFor := 0
			s.sys.Send = func(fd int, p []byte) (int, error) {
				if f.socks[fd] == sender {
					waitedFor = len(receiver.out)
				}
				return f.send(fd, p)
			}
			sender.arrive(large)
			fakeRounds(f)
			compare(t, "the large frame", receiver.read(pumpBudget), large)
			compare(t, "the small frame", sender.read(pumpBudget), small)
			if most := pumpStride + f.pipes[fakePipes].size; waitedFor == 0 || waitedFor > most {
				t.Errorf("the small frame was sent after %d bytes of the large one, want 1 to %d", waitedFor, most)
			}
		})
	}
}

// A malformed request that is read between two strides does not cut the response off.
func TestMalformedRequestDuringALargeResponse(t *testing.T) {
	f, s, client, broker := oneSession(t, pumpBudget)
	client.arrive(request(1, 11, 1))
	f.round()
	broker.read(pumpBudget)
	arriveDuringSplice(s, client, []byte{0xff, 0xff, 0xff, 0xff})
	large := response(1, make([]byte, pumpBudget/2)...)
	broker.arrive(large)
	fakeRounds(f)
	compare(t, "the response", client.read(pumpBudget), large)
	s.loops[0].tick(f.now.Add(2 * closingTimeout))
	if got := testutil.ToFloat64(s.metrics.ended.WithLabelValues(reasonMalformed.String())); got != 1 || f.misuse != "" {
		t.Errorf("%v sessions ended as %s, want 1; %s", got, reasonMalformed, f.misuse)
	}
}

// arriveDuringSplice has the peer of a socket send p during the next splice.
func arriveDuringSplice(s *Server, socket *fakeSocket, p []byte) {
	splice := s.sys.Splice
	s.sys.Splice = func(from, to, n int) (int, error) {
		s.sys.Splice = splice
		socket.arrive(p)
		return splice(from, to, n)
	}
}

// After its last stride, a flow leaves the opposite flow's bytes for the event that the poller has for them.
func TestDrainedFlowDoesNotReadAhead(t *testing.T) {
	f, s, client, broker := oneSession(t, pumpBudget)
	client.arrive(request(1, 11, 1))
	f.round()
	broker.read(pumpBudget)

	l := s.loops[0]
	se := only(l)
	large, next := response(1, make([]byte, 2*pumpStride)...), request(1, 11, 2)
	broker.arrive(large)
	client.arrive(next)
	// One wait has returned both events.
	f.onEvent(se.broker.State().Descriptor, reactor.Edges{Readable: true})
	f.onEvent(se.client.State().Descriptor, reactor.Edges{Readable: true})

	compare(t, "the response", client.read(pumpBudget), large)
	compare(t, "the request", broker.read(pumpBudget), next)
	if l.count.useless != 0 {
		t.Errorf("%d useless events, want 0", l.count.useless)
	}
}

// While the only request is incomplete, the broker has nothing to send, and is not read.
func TestBrokerIsNotReadDuringItsOnlyRequest(t *testing.T) {
	f, s, client, broker := oneSession(t, pumpBudget)
	s.sys.Receive = func(fd int, p []byte) (int, error) {
		if f.socks[fd] == broker {
			t.Error("the broker was read")
		}
		return f.receive(fd, p)
	}
	half := request(1, 11, 1, make([]byte, pumpBudget)...)[:pumpBudget/2]
	client.arrive(half)
	fakeRounds(f)
	compare(t, "what the broker got", broker.read(pumpBudget), half)
}
