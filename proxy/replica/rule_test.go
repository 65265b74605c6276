// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
)

// changes returns what alters the responses of one type.
func changes[R kmsg.Response](change func(R)) func(*leader) {
	return func(l *leader) {
		l.change = func(response kmsg.Response) {
			if resp, ok := response.(R); ok {
				change(resp)
			}
		}
	}
}

func fetched(change func(*kmsg.FetchResponseTopicPartition)) func(*leader) {
	return changes(func(r *kmsg.FetchResponse) { change(&r.Topics[0].Partitions[0]) })
}

// Where the follower may not read the config, tiergate's own client does. Without either, nothing skips.
func TestDeniedConfig(t *testing.T) {
	l := usualLeader()
	l.copyDisabled = true
	changes(func(r *kmsg.DescribeConfigsResponse) { r.Resources[0].ErrorCode = kerr.TopicAuthorizationFailed.Code })(l)
	q := Question{Leader: l, Brokers: ownClient{l}, Topic: "t", Replica: self, LeaderEpoch: 1}
	if d := Decide(t.Context(), q); d.Outcome != CopyDisabled {
		t.Errorf("with the own client: %+v", d)
	}
	q.Brokers = nil
	if d := Decide(t.Context(), q); d.Outcome != ConfigDenied || d.Start != l.local {
		t.Errorf("without it: %+v", d)
	}
}

func TestRule(t *testing.T) {
	type row = kmsg.FetchResponseTopicPartition
	lags := func(log *span, removing ...int32) func(*leader) {
		return func(l *leader) { l.isr, l.thirdLog, l.removing = []int32{1}, log, removing }
	}
	for name, c := range map[string]struct {
		change func(*leader)
		want   Outcome
	}{
		"no doubt":                  {func(*leader) {}, Skipped},
		"no upload is known":        {func(l *leader) { l.tiered = -1 }, NothingToSkip},
		"nothing uploaded is local": {func(l *leader) { l.local = 400 }, NothingToSkip},
		"nothing is pending":        {func(l *leader) { l.end = 400 }, NothingToSkip},
		"an earlier epoch goes on":  {func(l *leader) { l.epochStart = 401 }, Skipped},
		"an epoch begins at X":      {func(l *leader) { l.epochStart = 400 }, EpochBoundary},
		"the upload has no epoch":   {func(l *leader) { l.oldFormat = true }, EpochBoundary},
		"the log lacks the upload's epoch": {func(l *leader) {
			l.epochStart = 401
			changes(func(r *kmsg.OffsetForLeaderEpochResponse) { r.Topics[0].Partitions[0].LeaderEpoch = -1 })(l)
		}, EpochBoundary},
		"copying is disabled":             {func(l *leader) { l.copyDisabled = true }, CopyDisabled},
		"the default local retention":     {func(l *leader) { l.keepsAll = true }, FullLocalRetention},
		"remote storage is off":           {func(l *leader) { l.untiered = true }, NothingToSkip},
		"a retention is not reported":     {changes(func(r *kmsg.DescribeConfigsResponse) { r.Resources[0].Configs = r.Resources[0].Configs[:3] }), Failed},
		"only tiergate reads the config":  {func(l *leader) { l.denies = []kmsg.Key{kmsg.DescribeConfigs} }, Skipped},
		"the config is not known":         {changes(func(r *kmsg.DescribeConfigsResponse) { r.Resources[0].ErrorCode = -1 }), Failed},
		"another replica lags":            {lags(&span{0, 399}), LaggingReplica},
		"another replica has reached X":   {lags(&span{0, 400}), Skipped},
		"another replica is empty":        {lags(&span{50, 50}), Skipped},
		"another replica is offline":      {lags(nil), LaggingReplica},
		"an offline replica is replaced":  {lags(nil, third), Skipped},
		"the metadata is of an old epoch": {changes(func(r *kmsg.MetadataResponse) { r.Topics[0].Partitions[0].LeaderEpoch = 0 }), Failed},
		"an abort below X":                {func(l *leader) { l.aborted = []span{{50, 398}} }, Skipped},
		"an abort that ends at X-1":       {func(l *leader) { l.aborted = []span{{150, 399}} }, AbortedTransaction},
		"an abort from X on":              {func(l *leader) { l.aborted = []span{{400, 410}} }, Skipped},
		"an abort across X":               {func(l *leader) { l.aborted = []span{{420, 421}, {100, 400}} }, AbortedTransaction},
		"an abort across L and X":         {func(l *leader) { l.aborted = []span{{99, 400}} }, NoSafeStart},
		"the same where L is X":           {func(l *leader) { l.local, l.aborted = 400, []span{{399, 400}} }, NoSafeStart},
		"the same where L is the start":   {func(l *leader) { l.start, l.aborted = 100, []span{{99, 400}} }, AbortedTransaction},
		"throttled":                       {changes(func(r *kmsg.FetchResponse) { r.Topics, r.ThrottleMillis = nil, 10 }), Failed},
		"session error":                   {changes(func(r *kmsg.FetchResponse) { r.ErrorCode = 70 }), Failed},
		"another partition":               {fetched(func(p *row) { p.Partition = 1 }), Failed},
		"denied":                          {fetched(func(p *row) { p.ErrorCode = kerr.TopicAuthorizationFailed.Code }), Denied},
		"an open transaction":             {fetched(func(p *row) { p.LastStableOffset = 399 }), Failed},
		"no records":                      {fetched(func(p *row) { p.RecordBatches = nil }), Failed},
		"no list":                         {fetched(func(p *row) { p.AbortedTransactions = nil }), Failed},
		"a list beyond the front": {fetched(func(p *row) {
			p.AbortedTransactions = slices.Repeat([]kmsg.FetchResponseTopicPartitionAbortedTransaction{{FirstOffset: 400}}, 2000)
		}), Failed},
	} {
		l := usualLeader()
		c.change(l)
		w, want := newWorld(l, rewrite.ReplicaBootstrapAlways, nil), l.local
		if c.want == Skipped {
			want = 400
		}
		if got, ok := w.listOffset(codec.EarliestLocalTimestamp); !ok || got != want || len(w.events) != 1 || w.events[0].Decision.Outcome != c.want {
			t.Errorf("%s: got %d after %q, want %d and %v", name, got, w.story(), want, c.want)
		}
		q := Question{Leader: l, Brokers: ownClient{l}, Topic: "t", Replica: self, LeaderEpoch: 1}
		if d := Decide(t.Context(), q); d.Outcome != c.want && name != "a list beyond the front" {
			t.Errorf("%s: Decide returns %+v, want %v", name, d, c.want)
		}
	}
}

func TestKeepsAllLocally(t *testing.T) {
	// Each key has retention.ms, local.retention.ms, retention.bytes and local.retention.bytes.
	for retentions, want := range map[[4]string]bool{
		{"1000", "-2", "-1", "-2"}:      true,
		{"-1", "-2", "-1", "-2"}:        true,
		{"-1", "-1", "-1", "-1"}:        true,
		{"1000", "1000", "500", "500"}:  true,
		{"1000", "2000", "500", "-1"}:   true,
		{"1000", "999", "-1", "-2"}:     false,
		{"-1", "0", "-1", "-2"}:         false,
		{"1000", "-2", "-1", "1048576"}: false,
		{"1000", "1000", "500", "499"}:  false,
	} {
		got, err := keepsAllLocally(map[string]string{
			"retention.ms": retentions[0], "local.retention.ms": retentions[1], "retention.bytes": retentions[2], "local.retention.bytes": retentions[3],
		})
		if got != want || err != nil {
			t.Errorf("%v: got %t, %v", retentions, got, err)
		}
	}
}

// A follower with KIP-1023 gets X whatever the local retention, at each version and in each mode. The rest of the rule applies.
func TestFollowerThatRequestsX(t *testing.T) {
	for _, version := range []int16{10, 11} {
		for _, setup := range []struct {
			mode  rewrite.ReplicaBootstrap
			mover Mover
		}{{requested, nil}, {everyone, nil}, {requested, &always{Move}}, {requested, &always{Copy}}} {
			for want, aborted := range map[int64][]span{400: nil, 100: {{390, 410}}} {
				w := newWorld(usualLeader(), setup.mode, setup.mover)
				w.highest, w.keepsAll, w.lastTiered, w.aborted = version, true, true, aborted
				if w.run(20) < 0 || w.base != want {
					t.Errorf("version %d, %+v: it starts at %d, want %d: %q", version, setup, w.base, want, w.story())
				}
			}
		}
	}
}
