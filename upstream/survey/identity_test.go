// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Node 1 leads, and the address of one node leads to another broker.
func TestAddressLeadsToAnotherBroker(t *testing.T) {
	for name, tc := range map[string]struct {
		node, reached int32
		denied        bool
		foreign       bool
		want          string
	}{
		"the leader in place of a follower":   {node: 3, reached: 1, denied: true, want: "leads to another node"},
		"a follower in place of the leader":   {node: 1, reached: 2, want: "leads to another node"},
		"a follower in place of another":      {node: 3, reached: 2, want: "leads to another node"},
		"the same node of another cluster":    {node: 3, reached: 3, foreign: true, want: `the cluster "theirs", but the bootstrap server belongs to "ours"`},
		"the right broker":                    {node: 3, reached: 3},
		"the right broker, which denies more": {node: 3, reached: 3, denied: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster()
			c.edit = func(node int32, req kmsg.Request, resp kmsg.Response) {
				switch resp := resp.(type) {
				case *kmsg.MetadataResponse:
					resp.ClusterID = new("ours")
					if tc.foreign && node == tc.node {
						resp.ClusterID = new("theirs")
					}
				case *kmsg.DescribeConfigsResponse:
					wanted := req.(*kmsg.DescribeConfigsRequest).Resources[0]
					switch {
					case wanted.ResourceType != kmsg.ConfigResourceTypeBroker:
					case tc.denied:
						resp.Resources[0].ErrorCode = kerr.ClusterAuthorizationFailed.Code
					case wanted.ResourceName != string('0'+node):
						resp.Resources[0].ErrorCode = kerr.InvalidRequest.Code
					}
				}
			}
			broker := func(id int32) kmsg.Requestor {
				if id == tc.node {
					id = tc.reached
				}
				return c.broker(id)
			}

			all, err := newSurvey(c.broker(1), broker, Options{}).take(t.Context(), []string{"t"})
			if err != nil {
				t.Fatal(err)
			}
			r := all[0].Replica(tc.node)
			if tc.want == "" && r.State != Intact {
				t.Errorf("got %v (%v), want intact", r.State, r.Err)
			}
			if tc.want != "" && (r.State != Unknown || r.Err == nil || !strings.Contains(r.Err.Error(), tc.want)) {
				t.Errorf("got %v (%v), want unknown, and an error with %q", r.State, r.Err, tc.want)
			}
		})
	}
}
