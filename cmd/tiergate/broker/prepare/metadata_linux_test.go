// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// In each of these responses, the wiped broker still leads although the controller has fenced it.
func TestAnOutdatedLeaderDoesNotHideALoss(t *testing.T) {
	for name, c := range map[string]struct{ listed, afterJudging bool }{
		"the topics are older than the broker list": {},
		"a later response is from a lagging broker": {listed: true, afterJudging: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := outputScene(t, "pod-wiped")
			s.Wait = time.Second
			judged := false
			s.change = func(_ int32, _ kmsg.Request, response kmsg.Response) {
				switch resp := response.(type) {
				case *kmsg.DescribeTopicPartitionsResponse:
					judged = true
				case *kmsg.MetadataResponse:
					if judged || !c.afterJudging {
						showAsLeader(resp, c.listed)
					}
				}
			}

			s.expect(t.Context(), 2, "DO NOT START NODE 3", "")
		})
	}
}

func showAsLeader(resp *kmsg.MetadataResponse, listed bool) {
	if listed {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: self, Host: "127.0.0.1", Port: 1})
	}
	for _, topic := range resp.Topics {
		if *topic.Topic == "orders" {
			topic.Partitions[0].Leader = self
		}
	}
}
