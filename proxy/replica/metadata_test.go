// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
)

// metadataOn returns a metadata topic of one partition.
func metadataOn(leader int32, replicas, isr []int32) kmsg.MetadataResponseTopic {
	return kmsg.MetadataResponseTopic{Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: leader, Replicas: replicas, ISR: isr}}}
}

func TestMetadataMustSurvive(t *testing.T) {
	both := []int32{1, self}
	for name, c := range map[string]struct {
		topic kmsg.MetadataResponseTopic
		want  Outcome
	}{
		"in sync on another broker":     {metadataOn(1, both, []int32{1}), Skipped},
		"led by the replica's broker":   {metadataOn(self, both, both), Skipped},
		"in sync only on that broker":   {metadataOn(self, both, []int32{self}), MetadataAtRisk},
		"a single replica, elsewhere":   {metadataOn(1, []int32{1}, []int32{1}), MetadataAtRisk},
		"no leader":                     {metadataOn(-1, both, []int32{1}), MetadataAtRisk},
		"another metadata manager":      {kmsg.MetadataResponseTopic{ErrorCode: kerr.UnknownTopicOrPartition.Code}, OtherMetadataManager},
		"the topic cannot be described": {kmsg.MetadataResponseTopic{ErrorCode: kerr.LeaderNotAvailable.Code}, Failed},
	} {
		l := usualLeader()
		l.metadata = c.topic
		w := newWorld(l, rewrite.ReplicaBootstrapAlways, nil)
		want := l.local
		if c.want == Skipped {
			want = 400
		}
		if got, ok := w.listOffset(codec.EarliestLocalTimestamp); !ok || got != want || w.events[0].Decision.Outcome != c.want {
			t.Errorf("%s: got %d after %q, want %d and %v", name, got, w.story(), want, c.want)
		}
	}
}

// leaderAsClient is an own client that sees what a leader does.
type leaderAsClient struct{ *leader }

func (c leaderAsClient) Request(ctx context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	return c.leader.Request(ctx, req)
}

// If the follower may not describe the metadata topic, tiergate's own client does. If neither may, nothing skips.
func TestDeniedMetadata(t *testing.T) {
	denying, telling := usualLeader(), usualLeader()
	denying.metadata = kmsg.MetadataResponseTopic{ErrorCode: kerr.TopicAuthorizationFailed.Code}
	telling.metadata = metadataOn(1, []int32{1}, []int32{1})
	q := Question{Leader: denying, Brokers: leaderAsClient{telling}, Topic: "t", Replica: self, LeaderEpoch: 1}
	if d := Decide(t.Context(), q); d.Outcome != MetadataAtRisk {
		t.Errorf("with the own client: %+v", d)
	}
	q.Brokers = leaderAsClient{denying}
	if d := Decide(t.Context(), q); d.Outcome != MetadataDenied {
		t.Errorf("if both are denied: %+v", d)
	}
}

// The operator's word counts only for a cluster that is known to have no metadata topic.
func TestTrustedMetadataManager(t *testing.T) {
	for want, topic := range map[Outcome]kmsg.MetadataResponseTopic{
		Skipped:        {ErrorCode: kerr.UnknownTopicOrPartition.Code},
		MetadataDenied: {ErrorCode: kerr.TopicAuthorizationFailed.Code},
		MetadataAtRisk: metadataOn(1, []int32{1}, []int32{1}),
	} {
		w := newWorld(usualLeader(), everyone, nil)
		w.metadata, w.follower.TrustMetadataManager = topic, true
		if w.listOffset(codec.EarliestLocalTimestamp); w.events[0].Decision.Outcome != want {
			t.Errorf("got %q, want %v", w.story(), want)
		}
	}
}

func TestTheZeroOutcomeIsNoSkip(t *testing.T) {
	var s start
	s.becomeDecided(Decision{}, leaderLog{}, newFetcher(rewrite.ReplicaBootstrapAlways, nil).now)
	if s.skips() {
		t.Error("a decision without an outcome allows a skip")
	}
}
