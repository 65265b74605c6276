// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"tiergate/codec"
	"tiergate/internal/tierlog"
)

// Whichever byte of a request for -6 is changed, its session is served or ends, if the broker
// responds to each complete request or closes. Only a size field that promises more bytes makes it wait.
func TestMutatedRequestsDoNotHang(t *testing.T) {
	b := &oldBroker{max: 10, logs: map[string][]*tierlog.Log{"t": {tierlog.Vectors()[3].Log()}}}
	replica := b.offsetsRequest(10, -6)
	replica.ReplicaID = 2
	for name, whole := range map[string][]byte{"client": frameOfRequest(b.offsetsRequest(11, -6), 7), "replica": frameOfRequest(replica, 7)} {
		for at, was := range whole {
			for _, value := range []byte{0, 1, 0x7f, 0x80, 0xff, was - 1, was + 1} {
				frame := slices.Clone(whole)
				frame[at] = value
				t.Run(fmt.Sprintf("%s/%d=%02x", name, at, value), func(t *testing.T) { checkServedOrEnded(t, b, frame) })
			}
		}
	}
}

func checkServedOrEnded(t *testing.T, b *oldBroker, frame []byte) {
	j := &journal{}
	f, s, client, broker := oneSession(t, 1<<20, loggingTo(j))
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
