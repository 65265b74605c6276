// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/survey"
)

// narrowUser sees one topic, and may not describe the cluster.
type narrowUser struct {
	survey.Client
	partitions int
}

func (u narrowUser) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.DescribeACLs.Int16() {
		return &kmsg.DescribeACLsResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}, nil
	}
	topic := kmsg.MetadataResponseTopic{Topic: new("orders"), Partitions: make([]kmsg.MetadataResponseTopicPartition, u.partitions)}
	return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}, nil
}

func TestOnlyAFileAllowsForHiddenTopics(t *testing.T) {
	for name, tc := range map[string]struct {
		partitions int
		forFile    bool
		want       string
	}{
		"serve -b":                    {smallCluster, false, "monitor: {} #"},
		"serve -b on a large cluster": {smallCluster + 1, false, "monitor: {series: topic} #"},
		"init":                        {smallCluster, true, "monitor: {series: topic} #"},
	} {
		got := Features{}.monitorKey(t.Context(), narrowUser{partitions: tc.partitions}, tc.forFile)
		if !strings.Contains("\n"+got, "\n"+tc.want) {
			t.Errorf("%s: got %q, want a line that begins with %q", name, got, tc.want)
		}
	}
}
