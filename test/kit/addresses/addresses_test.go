// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package addresses

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestEveryKindOfAddressIsFound(t *testing.T) {
	listeners := []kmsg.DescribeQuorumResponseNodeListener{{Host: "g", Port: 65535}}
	for want, response := range map[string]kmsg.Response{
		"[a:1 b:2]":    &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{Host: "a", Port: 1}, {Host: "b", Port: 2}}},
		"[c:3]":        &kmsg.FindCoordinatorResponse{Host: "c", Port: 3},
		"[:0 d:4 :-1]": &kmsg.FindCoordinatorResponse{Coordinators: []kmsg.FindCoordinatorResponseCoordinator{{Host: "d", Port: 4}, {Port: -1}}},
		"[[::1]:5]":    &kmsg.FetchResponse{Brokers: []kmsg.FetchResponseBroker{{Host: "::1", Port: 5}}},
		"[e:6]":        &kmsg.ProduceResponse{Brokers: []kmsg.ProduceResponseBroker{{Host: "e", Port: 6}}},
		"[f:7]":        &kmsg.DescribeClusterResponse{Brokers: []kmsg.DescribeClusterResponseBroker{{Host: "f", Port: 7}}},
		"[g:65535]":    &kmsg.DescribeQuorumResponse{Nodes: []kmsg.DescribeQuorumResponseNode{{Listeners: listeners}}},
		"[]":           &kmsg.HeartbeatResponse{},
	} {
		if got := fmt.Sprint(In(response)); got != want {
			t.Errorf("%T: got %s, want %s", response, got, want)
		}
	}
}
