// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/limits"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/rewrite"
)

// Requests that need no conversion make no garbage, whether conversion is on or off.
func TestUnconvertedRequestsDoNotAllocate(t *testing.T) {
	// The partition 250 has the last byte of -6, so the request is parsed in both cases.
	frame := frameOfRequest(&kmsg.ListOffsetsRequest{Version: 5, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: "topic", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: 250, Timestamp: -1}},
	}}}, 2)
	reply := response(2)
	for _, on := range []bool{false, true} {
		t.Run(fmt.Sprint(on), func(t *testing.T) {
			f, _, client, broker := oneSession(t, 1<<20, func(o *Options) { o.Endpoints[0].Rules = &rewrite.Rules{AnyListOffsetsVersion: on} })
			send := func(from, to *fakeSocket, frame []byte) {
				from.in, from.woken, to.out = frame, true, to.out[:0]
				for _, fd := range f.order {
					f.event(fd)
				}
				compare(t, "forwarded", to.out, frame)
			}
			if n := testing.AllocsPerRun(100, func() {
				send(client, broker, frame)
				send(broker, client, reply)
			}); n != 0 {
				t.Errorf("%v allocations per exchange, want 0", n)
			}
		})
	}
}

// A relayed request is the client's own, and the broker may have to search remote storage for it. So lookup_timeout
// does not apply.
func TestRelayedRequestHasNoLookupTimeout(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20, func(o *Options) { o.Endpoints[0].Rules = &rewrite.Rules{AnyListOffsetsVersion: true} })
	client.arrive(frameOfRequest(&kmsg.ApiVersionsRequest{Version: 3}, 0))
	f.round()
	broker.read(1 << 20)
	broker.arrive(responseFrame(0, versionsResponse(3, 11)))
	f.round()
	client.read(1 << 20)

	native := &oldBroker{max: 11, logs: map[string][]*tierlog.Log{"t": {partlyUploaded()}}}
	req := native.offsetsRequest(2, -6)
	client.arrive(frameOfRequest(req, 1))
	f.round()
	relayed := broker.read(1 << 20)
	tickOn(f, s, 3*limits.LookupTimeout)
	resp, _ := native.respond(relayed)
	broker.arrive(resp)
	f.round()
	compare(t, "the late response", client.read(1<<20), native.native(req, 1))
}
