// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/internal/lookup"
)

// skipCase changes the usual scene, whose log is local from 100 on, is uploaded up to 399, and ends at 500.
type skipCase struct {
	change func(*scene)
	// reason is empty if the replica is prepared. directory is its start with its leader epochs then.
	reason, directory string
}

func runSkipCases(t *testing.T, cases map[string]skipCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			c.change(s)
			s.expect(t.Context(), 0, c.reason, c.directory)
		})
	}
}

// Kafka can build the next follower at the end of the upload, so that offset must be safe wherever this replica starts.
func TestTheNextRebuildStaysSafe(t *testing.T) {
	type span = [2]int64
	aborts := func(keptMiB int64, spans ...span) func(*scene) {
		return func(s *scene) {
			s.KeepLocal.bytes = keptMiB << 20
			s.aborted = spans
		}
	}
	const aborted = `"aborted_transaction"`
	runSkipCases(t, map[string]skipCase{
		"an abort across X":                  {aborts(0, span{300, 420}), aborted, ""},
		"an abort across X with a kept size": {aborts(250, span{300, 420}), aborted, ""},
		"aborts beside X":                    {aborts(0, span{150, 390}, span{400, 420}), "", atX},
		"an abort across the kept start":     {aborts(200, span{250, 390}), "", "250: 1 50, 4 200"},
		"another abort across that start":    {aborts(200, span{150, 260}, span{250, 390}), "", "150: 1 50"},
		"aborts down to the local start":     {aborts(200, span{100, 390}), aborted, ""},
		"an epoch begins at X":               {func(s *scene) { s.epochs[2].Offset = 400 }, `"epoch_boundary"`, ""},
		"an epoch begins just after X":       {func(s *scene) { s.epochs[2].Offset = 401 }, "", atX},
		"an open transaction from X on":      {func(s *scene) { s.stable, s.aborted = 400, []span{{300, 420}} }, aborted, ""},
		"the rest saves too little": {func(s *scene) {
			aborts(200, span{110, 390})(s)
			s.MinSaving = 20 << 20
		}, `"small_saving"`, ""},
	})
}

func TestTheMetadataMustSurvive(t *testing.T) {
	// metadata gives the partition that describes orders-0 these replicas. The other two are healthy, or have a single replica.
	metadata := func(others []int32, leader int32, replicas, isr []int32) func(*scene) {
		return func(s *scene) {
			const partitions = 3
			for i := range int32(partitions) {
				s.logs[lookup.Partition{Topic: codec.RemoteLogMetadata, Index: i}] = &simLog{leader: 1, replicas: others, isr: others}
			}
			own := lookup.Partition{Topic: codec.RemoteLogMetadata, Index: tiered.MetadataPartition(s.topicID, 0, partitions)}
			s.logs[own] = &simLog{leader: leader, replicas: replicas, isr: isr}
		}
	}
	fails := func(code int16, properties string) func(*scene) {
		return func(s *scene) {
			s.properties += properties
			on(s, func(_ int32, req kmsg.Request, resp *kmsg.MetadataResponse) {
				if topics := req.(*kmsg.MetadataRequest).Topics; len(topics) == 1 && *topics[0].Topic == codec.RemoteLogMetadata {
					resp.Topics = []kmsg.MetadataResponseTopic{{Topic: topics[0].Topic, ErrorCode: code}}
				}
			})
		}
	}
	const atRisk, otherManager = `"metadata_at_risk"`, "remote.log.metadata.manager.class.name=com.example.Manager\n"
	one, two := []int32{1}, []int32{1, 2}
	runSkipCases(t, map[string]skipCase{
		"replicated":                  {metadata(one, 1, two, two), "", atX},
		"one replica is left":         {metadata(one, 1, []int32{1, self}, one), "", atX},
		"a single replica":            {metadata(two, 1, one, one), atRisk, ""},
		"no leader":                   {metadata(two, -1, two, one), atRisk, ""},
		"no such topic":               {fails(kerr.UnknownTopicOrPartition.Code, ""), "", atX},
		"an error":                    {fails(kerr.UnknownServerError.Code, ""), `"failed"`, ""},
		"denied":                      {fails(kerr.TopicAuthorizationFailed.Code, ""), `"metadata_denied"`, ""},
		"denied with another manager": {fails(kerr.TopicAuthorizationFailed.Code, otherManager), "", atX},
	})
}
