// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"testing"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/rewrite"
	"tiergate/test/kit/stand"
)

// Whichever byte of a request for -6 is changed, its session is served or ends, if the broker
// responds to each complete request or closes. Only a size field that promises more bytes makes it wait.
func TestMutatedRequestsDoNotHang(t *testing.T) {
	b := &oldBroker{max: 10, logs: map[string][]*tierlog.Log{"t": {tierlog.Vectors()[3].Log()}}}
	eachMutation(t, frameOfRequest(b.offsetsRequest(11, -6), 7), func(t *testing.T, frame []byte) { checkServedOrEnded(t, b, frame) })
}

// So is that of a replica. Its lookups wait in a goroutine, which takes real sockets.
func TestMutatedRequestsOfReplicasDoNotHang(t *testing.T) {
	stand.Tier(t, stand.CI)
	l := &leader{max: 10, logs: map[string][]*tierlog.Log{"t": {tierlog.Vectors()[3].Log()}}}
	b := newBroker(t, func(c *net.TCPConn) {
		for frame, err := readFrame(c); err == nil; frame, err = readFrame(c) {
			response := l.respondUnlessGuard(frame)
			if response == nil {
				return
			}
			_, _ = c.Write(response)
		}
	})
	j := &journal{}
	s := newServer(t, b.dial, rewrite.Rules{}, loggingTo(j))
	for _, whole := range [][]byte{l.requestOf(2, 10, -6), fetchOf(2, 17, 400)} {
		eachMutation(t, whole, func(t *testing.T, frame []byte) {
			if int(codec.Size(frame)) > len(frame)-codec.SizeLen {
				return
			}
			c := connect(t, s)
			mustWrite(t, c, frame)
			if _, err := readFrame(c); errors.Is(err, os.ErrDeadlineExceeded) || len(j.with("panic")) > 0 {
				t.Errorf("%x: %v; %q", frame, err, j.with("panic"))
			}
		})
	}
}

func eachMutation(t *testing.T, whole []byte, check func(*testing.T, []byte)) {
	for at, was := range whole {
		for _, value := range []byte{0, 1, 0x7f, 0x80, 0xff, was - 1, was + 1} {
			frame := slices.Clone(whole)
			frame[at] = value
			t.Run(fmt.Sprintf("%d=%02x", at, value), func(t *testing.T) { check(t, frame) })
		}
	}
}

func checkServedOrEnded(t *testing.T, b *oldBroker, frame []byte) {
	j := &journal{}
	f, s, client, broker := oneSession(t, 1<<20, loggingTo(j), func(o *Options) {
		o.Endpoints[0].Rules = &rewrite.Rules{ReplicaBootstrap: rewrite.ReplicaBootstrapOff}
	}, impatient)
	defer f.closeAll()
	client.arrive(frame)
	var pending []byte
	for range 20 {
		pending = append(pending, f.flush(broker)...)
		for len(pending) >= codec.SizeLen && len(pending)-codec.SizeLen >= int(codec.Size(pending)) && !broker.ended {
			request := mustRead(t, bytes.NewReader(pending))
			pending = pending[len(request):]
			if response, _ := b.respond(request); response != nil {
				broker.arrive(response)
			} else {
				broker.end()
			}
		}
		fakeExchange(f, client, broker, nil, nil)
	}
	if int(codec.Size(frame)) > len(frame)-codec.SizeLen {
		s.loops[0].tick(f.now)
		s.loops[0].tick(f.now.Add(s.opts.Load().ProgressTimeout))
	}
	if got := f.flush(client); len(got) == 0 && !client.over() || len(j.with("panic")) > 0 {
		t.Errorf("%x: the client got %x, and the broker has %x of a request; %q", frame, got, pending, j.lines)
	}
}
