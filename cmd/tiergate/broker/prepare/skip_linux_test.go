// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/upstream/lookup"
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
			s.logs[own] = describing(uploads(0, s.simLog, 50, 200, 400)...)
			s.logs[own].leader, s.logs[own].replicas, s.logs[own].isr = leader, replicas, isr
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
	distrusts := func(change func(*scene)) func(*scene) {
		return func(s *scene) { change(s); s.TrustMetadataManager = false }
	}
	const atRisk, otherManager = `"metadata_at_risk"`, "remote.log.metadata.manager.class.name=com.example.Manager\n"
	one, two := []int32{1}, []int32{1, 2}
	runSkipCases(t, map[string]skipCase{
		"replicated":                    {metadata(one, 1, two, two), "", atX},
		"one replica is left":           {metadata(one, 1, []int32{1, self}, one), "", atX},
		"a single replica":              {metadata(two, 1, one, one), atRisk, ""},
		"no leader":                     {metadata(two, -1, two, one), atRisk, ""},
		"no such topic":                 {fails(kerr.UnknownTopicOrPartition.Code, ""), "", atX},
		"no such topic and no choice":   {distrusts(fails(kerr.UnknownTopicOrPartition.Code, "")), `"other_metadata_manager"`, ""},
		"another manager and no choice": {distrusts(fails(0, otherManager)), `"other_metadata_manager"`, ""},
		"an error":                      {fails(kerr.UnknownServerError.Code, ""), `"failed"`, ""},
		"denied":                        {fails(kerr.TopicAuthorizationFailed.Code, ""), `"metadata_denied"`, ""},
		"denied with another manager":   {fails(kerr.TopicAuthorizationFailed.Code, otherManager), "", atX},
	})
}

// uploads returns the records of finished segments of a partition, from each bound to the next, with the epochs of a log.
func uploads(partition int32, l *simLog, bounds ...int64) (records [][]byte) {
	for i, start := range bounds[:len(bounds)-1] {
		segment := remoteSegment(0, start, bounds[i+1]-1, l.epochAt(start))
		segment.TopicID, segment.Partition = l.topicID, partition
		binary.BigEndian.PutUint64(segment.ID[8:], uint64(start+1))
		for _, e := range l.epochs {
			if e.Offset > start && e.Offset <= segment.End {
				segment.Epochs = append(segment.Epochs, tierlog.EpochStart(e))
			}
		}
		records = append(records, segment.Record(), segment.Update(tierlog.CopySegmentFinished))
	}
	return records
}

// describing returns a healthy partition of the metadata topic.
func describing(records ...[]byte) *simLog {
	both := []int32{1, 2}
	return &simLog{leader: 1, replicas: both, isr: both, end: int64(len(records)), record: func(offset int64) []byte { return records[offset] }}
}

// describesUploads gives the metadata topic of one partition a segment for all that each leader has uploaded.
func (s *scene) describesUploads() {
	var records [][]byte
	for p, l := range s.logs {
		if p.Topic != codec.RemoteLogMetadata {
			records = append(records, uploads(p.Index, l, l.start, l.pending)...)
		}
	}
	s.logs[lookup.Partition{Topic: codec.RemoteLogMetadata}] = describing(records...)
}

func TestTheLocalRetentionMustBeShorter(t *testing.T) {
	const full = `"full_local_retention"`
	runSkipCases(t, map[string]skipCase{
		"the default":    {func(s *scene) { s.configs["local.retention.bytes"] = "-2" }, full, ""},
		"the same value": {func(s *scene) { s.configs["retention.bytes"] = s.configs["local.retention.bytes"] }, full, ""},
		"copying is disabled": {func(s *scene) { // Kafka then refuses a shorter one.
			s.configs["local.retention.bytes"], s.configs["remote.log.copy.disable"] = "-2", "true"
		}, `"copy_disabled"`, ""},
		"shorter and still local": {func(s *scene) { s.local = s.start }, "", atX},
	})
}

func TestRemoteStorageMustHaveWhatIsSkipped(t *testing.T) {
	usual, source := usualLog(), lookup.Partition{Topic: codec.RemoteLogMetadata}
	has := func(records ...[][]byte) func(*scene) {
		return func(s *scene) { s.logs[source] = describing(slices.Concat(records...)...) }
	}
	and := func(first, second func(*scene)) func(*scene) { return func(s *scene) { first(s); second(s) } }
	fetchFails := func(code int16) func(*scene) {
		return func(s *scene) {
			on(s, func(_ int32, _ kmsg.Request, resp *kmsg.FetchResponse) {
				if resp.Topics[0].Topic == source.Topic {
					resp.Topics[0].Partitions[0].ErrorCode = code
				}
			})
		}
	}
	replaces := func(s *scene) { s.hasLog(120); s.Replace = true }
	whole, middle := uploads(0, usual, 50, 100, 300, 400), remoteSegment(9, 100, 299, 1)
	own := middle
	own.Epochs = []tierlog.EpochStart{{Epoch: 1, Offset: 100}, {Epoch: 4, Offset: 200}}
	around := func(records ...[]byte) func(*scene) {
		return has(uploads(0, usual, 50, 100), records, uploads(0, usual, 300, 400))
	}
	finished, deleting := own.Update(tierlog.CopySegmentFinished), own.Update(tierlog.DeleteSegmentStarted)
	// lost returns a segment that ends in an epoch which the log has left at offset 200.
	lost := func(first, last int64) [][]byte {
		segment := remoteSegment(8, first, last, 1)
		return [][]byte{segment.Record(), segment.Update(tierlog.CopySegmentFinished)}
	}
	beginsAt := func(offset int64) func(*scene) { return func(s *scene) { s.logs[source].start = offset } }
	keeps := func(mib int64) func(*scene) { return func(s *scene) { s.KeepLocal.bytes = mib << 20 } }
	const lacks, diverged = `"not_in_remote_storage"`, `"diverged_segment"`
	runSkipCases(t, map[string]skipCase{
		"all of it":                       {around(own.Record(), finished), "", atX},
		"segments that overlap":           {has(uploads(0, usual, 50, 250), uploads(0, usual, 150, 450)), "", atX},
		"nothing":                         {has(), lacks, ""},
		"only the last upload":            {has(uploads(0, usual, 300, 400)), lacks, ""},
		"not the last offset":             {has(uploads(0, usual, 50, 399)), lacks, ""},
		"a gap of one offset":             {has(uploads(0, usual, 50, 250), uploads(0, usual, 251, 400)), lacks, ""},
		"a copy has not finished":         {around(own.Record()), lacks, ""},
		"a segment is being deleted":      {around(own.Record(), finished, deleting), lacks, ""},
		"a segment of another history":    {around(middle.Record(), finished), lacks, ""},
		"a gap above the kept start":      {and(has(uploads(0, usual, 50, 300)), func(s *scene) { s.KeepLocal.bytes = 200 << 20 }), "", "300: 1 50, 4 200"},
		"a segment ends in lost records":  {has(whole, lost(150, 249)), diverged, ""},
		"they are above the kept start":   {and(has(whole, lost(120, 249)), keeps(350)), diverged, ""},
		"a segment has only lost records": {has(whole, lost(200, 249)), "", atX},
		"a segment ends with its epoch":   {has(whole, lost(150, 199)), "", atX},
		"Kafka alone reads them too":      {and(has(whole, lost(150, 249)), func(s *scene) { s.local = 200 }), "", atX},
		"old metadata has expired":        {and(has(whole), beginsAt(2)), "", atX},
		"needed metadata has expired":     {and(has(whole), beginsAt(3)), lacks, ""},
		"a gap that Kafka does not copy":  {has(uploads(0, usual, 100, 400)), "", atX},
		"a gap below a replaced log":      {and(has(uploads(0, usual, 100, 400)), replaces), lacks, "120: "},
		"no gap below a replaced log":     {and(has(whole), replaces), "", atX},
		"the topic may not be read":       {and(has(whole), fetchFails(kerr.TopicAuthorizationFailed.Code)), `"metadata_denied"`, ""},
		"a record cannot be read":         {has(whole, [][]byte{{9}}), `"metadata_unread"`, ""},
		"the read outlasts --timeout": {
			and(and(has(whole), fetchFails(kerr.NotLeaderForPartition.Code)), func(s *scene) { s.Timeout = 4 * time.Second }), `"metadata_unread"`, "",
		},
	})
}

// BenchmarkCovered prepares 1,000 simulated partitions within the --timeout of the chart and the drop-in. A tenth of
// their segments is still local.
func BenchmarkCovered(b *testing.B) {
	const records, partitions = 5_000_000, 1000
	for _, sources := range []int{50, 1} {
		b.Run(fmt.Sprintf("records=%d/sources=%d", records, sources), func(b *testing.B) {
			s := newScene(b)
			delete(s.logs, orders)
			s.manySegments(records, partitions, partitions, sources)
			for _, l := range s.logs {
				if l.record != nil {
					l.replicas, l.isr = []int32{1, 2}, []int32{1, 2}
				}
			}
			s.Timeout = time.Minute
			s.start, s.pending = 0, records/partitions*50
			s.local, s.end, s.epochs = s.pending/10*9, s.pending+100, nil
			for offset := int64(0); offset < s.pending; offset += 1000 {
				s.leaderEpoch = int32(offset / 1000)
				s.epochs = append(s.epochs, lookup.EpochStart{Epoch: s.leaderEpoch, Offset: offset})
			}
			for b.Loop() {
				s.dirs = []string{b.TempDir()}
				if code, out := s.run(b.Context()); code != 0 || strings.Count(out, fmt.Sprintf(`"start":%d`, s.pending)) != partitions {
					b.Fatalf("exit code %d:\n%.2000s", code, out)
				}
			}
			reportPeak(b)
		})
	}
}
