// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
)

// Frequent exchanges make no garbage, also if tiergate changes them.
func TestExchangesDoNotAllocate(t *testing.T) {
	listOffsets := &kmsg.ListOffsetsRequest{Version: 11, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: "topic", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}},
	}}}
	for _, tt := range []struct {
		name              string
		request, response []byte
	}{
		{"unchanged", request(1, 11, 2), response(2)},
		{"ListOffsets v11 without -6", kmsg.NewRequestFormatter().AppendRequest(nil, listOffsets, 2), response(2)},
		{"Metadata", request(3, 1, 2), metadataResponse(2, 5, "broker-5.internal", 29092)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f, _, client, broker := oneSession(t, 1<<20, func(o *Options) { o.Endpoints[0].Rules = &rewrite.Rules{Addresses: proxied} })
			send := func(from, to *fakeSocket, frame []byte) {
				from.in, from.woken, to.out = frame, true, to.out[:0]
				for _, fd := range f.order {
					f.event(fd)
				}
				if len(to.out) == 0 {
					t.Fatal("the frame was not forwarded")
				}
			}
			send(client, broker, request(codec.KeyApiVersions, 0, 1))
			send(broker, client, responseFrame(1, versionsResponse(0, 10)))
			if n := testing.AllocsPerRun(100, func() {
				send(client, broker, tt.request)
				send(broker, client, tt.response)
			}); n != 0 {
				t.Errorf("%v allocations per exchange, want 0", n)
			}
		})
	}
}
