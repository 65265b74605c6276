// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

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
