// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/cmd/tiergate/internal/broker/logdir"
	"tiergate/codec"
	"tiergate/internal/lab/tierlog"
	"tiergate/internal/lookup"
)

func remoteSegment(n int, start, end int64, epoch int32) tierlog.RemoteSegment {
	return tierlog.RemoteSegment{Topic: "orders", TopicID: [16]byte{1}, ID: [16]byte{byte(n)}, Start: start, End: end, Epochs: []tierlog.EpochStart{{Epoch: epoch, Offset: start}}}
}

// lostScene has lost all replicas of orders-0. It returns the metadata topic, which has two segments.
func lostScene(tb testing.TB) (s *scene, source *simLog, records [][]byte) {
	s = newScene(tb)
	s.Restore, s.leader, s.isr, s.down[2] = true, -1, []int32{self}, true
	s.replicas = []int32{2, self}
	s.Checked = &[]int32{2}
	for _, segment := range []tierlog.RemoteSegment{remoteSegment(1, 50, 199, 1), remoteSegment(2, 200, 399, 4)} {
		records = append(records, segment.Record(), segment.Update(tierlog.CopySegmentFinished))
	}
	source = &simLog{leader: 1, replicas: []int32{1}, end: 4, record: func(offset int64) []byte { return records[offset] }}
	s.logs[lookup.Partition{Topic: codec.RemoteLogMetadata}] = source
	return s, source, records
}

func (s *scene) doesNotRestore() {
	s.Restore = false
	s.Checked = nil
}

func TestRestore(t *testing.T) {
	type change = func(s *scene, source *simLog, records [][]byte)
	empty := func(end int64) change {
		return func(s *scene, _ *simLog, _ [][]byte) {
			dirs, _ := logdir.Open(s.dirs, logdir.Write)
			defer dirs.Close()
			dirs.Dirs[0].Add(logdir.Log{Partition: orders, TopicID: s.topicID, End: end, Epochs: s.epochs[:min(2, end/200)]})
		}
	}
	for name, c := range map[string]struct {
		change          change
		code            int
		text, directory string
	}{
		"usual": {
			func(*scene, *simLog, [][]byte) {}, 0,
			`"start":50,"end":400,"newest_record":"1970-01-20T16:13:20Z","may_lead":true,"other_replicas":[2],"may_have_more":[2],"have_more":[]`, atX,
		},
		"another has more":       {func(s *scene, _ *simLog, _ [][]byte) { s.down[2] = false }, 2, `"may_have_more":[],"have_more":[2]`, atX},
		"a broker was skipped":   {func(s *scene, _ *simLog, _ [][]byte) { s.Checked = &[]int32{self} }, 2, `"reason":"unchecked_replica"`, atX},
		"an empty list":          {func(s *scene, _ *simLog, _ [][]byte) { s.Checked = new([]int32) }, 2, `"reason":"unchecked_replica"`, atX},
		"none was skipped":       {func(s *scene, _ *simLog, _ [][]byte) { s.Checked = &[]int32{2} }, 0, `their newer records.","nodes":[3]`, atX},
		"a running one is asked": {func(s *scene, _ *simLog, _ [][]byte) { s.Checked, s.down[2] = &[]int32{self}, false }, 2, `"reason":"longer_replica"`, atX},
		"--checked alone":        {func(s *scene, _ *simLog, _ [][]byte) { s.Checked, s.Restore = &[]int32{2}, false }, 64, "--checked needs --restore", ""},
		"a dry run":              {func(s *scene, _ *simLog, _ [][]byte) { s.DryRun, s.JSON = true, false }, 0, "Would restore 1 partition", ""},
		"not requested":          {func(s *scene, _ *simLog, _ [][]byte) { s.doesNotRestore(); s.JSON = false }, 2, "with --restore", ""},
		"not chosen":             {func(s *scene, _ *simLog, _ [][]byte) { s.Topic = []string{"x"} }, 2, "not_chosen", ""},
		"not tiered":             {func(s *scene, _ *simLog, _ [][]byte) { s.configs["remote.storage.enable"] = "false" }, 2, "not_tiered", ""},
		"another history":        {func(s *scene, _ *simLog, _ [][]byte) { s.hasLog(120) }, 2, `"reason":"diverged"`, "120: "},
		"an older empty log":     {empty(200), 0, `"end":400`, atX},
		"a further empty log":    {empty(450), 0, `"restored":[]`, "450: 1 50, 4 200"},
		"made again":             {func(s *scene, _ *simLog, _ [][]byte) { s.topicID[1] = 1 }, 2, "no_segment", ""},
		"a gap":                  {func(_ *scene, _ *simLog, r [][]byte) { r[2] = remoteSegment(2, 300, 399, 4).Record() }, 2, `"gap"`, ""},
		"a record of the future": {func(_ *scene, _ *simLog, r [][]byte) { r[3] = []byte{1, 9, 0} }, 2, "unreadable_record", ""},
		"offline metadata":       {func(_ *scene, m *simLog, _ [][]byte) { m.leader = -1 }, 2, "metadata_offline", ""},
		"its end is withheld":    {func(_ *scene, m *simLog, _ [][]byte) { m.stable = 2 }, 2, "delivers nothing from offset 2", ""},
		"its head is lost":       {func(_ *scene, m *simLog, _ [][]byte) { m.start = 2 }, 2, "metadata_truncated", ""},
		"another manager": {
			func(s *scene, _ *simLog, _ [][]byte) { s.properties += "remote.log.metadata.manager.class.name=Own\n" }, 2, "other_metadata_manager", "",
		},
		"no READ": {func(s *scene, _ *simLog, _ [][]byte) {
			on(s, func(_ int32, _ kmsg.Request, r *kmsg.FetchResponse) {
				r.Topics[0].Partitions[0].ErrorCode = kerr.TopicAuthorizationFailed.Code
			})
		}, 2, "metadata_denied", ""},
		"groups are unknown": {func(s *scene, _ *simLog, _ [][]byte) {
			s.logs[lookup.Partition{Topic: "__consumer_offsets"}] = &simLog{leader: -1}
		}, 0, `"groups_complete":false`, atX},
	} {
		t.Run(name, func(t *testing.T) {
			s, source, records := lostScene(t)
			c.change(s, source, records)
			s.expect(t.Context(), c.code, c.text, c.directory)
			if got, _ := os.ReadFile(s.dirs[0] + "/log-start-offset-checkpoint"); c.directory == atX && string(got) != "0\n1\norders 0 50\n" {
				t.Errorf("the log starts are %q", got)
			}
		})
	}
}

// manySegments gives the cluster partitions of equally many segments, of which the broker has lost the first ones.
func (s *scene) manySegments(records, partitions, lost, sources int) {
	clear(s.logs)
	bySource := make([][]int32, sources)
	for index := range int32(partitions) {
		source := tiered.MetadataPartition(s.topicID, index, sources)
		if bySource[source] = append(bySource[source], index); int(index) < lost {
			s.logs[lookup.Partition{Topic: "lost", Index: index}] = s.simLog
		}
	}
	for source, indexes := range bySource {
		s.logs[lookup.Partition{Topic: codec.RemoteLogMetadata, Index: int32(source)}] = &simLog{
			leader: 1, end: int64(records / partitions * len(indexes)), record: func(offset int64) []byte {
				n := offset / 2 / int64(len(indexes))
				segment := remoteSegment(0, 100*n, 100*n+99, int32(n/10))
				segment.Partition = indexes[offset/2%int64(len(indexes))]
				if binary.BigEndian.PutUint64(segment.ID[:], uint64(n)); offset%2 == 0 {
					return segment.Record()
				}
				return segment.Update(tierlog.CopySegmentFinished)
			},
		}
	}
}

func TestMoreSegmentsThanFitAtOnce(t *testing.T) {
	s, _, _ := lostScene(t)
	s.manySegments(100, 5, 5, 1)
	for limit, want := range map[int]string{10: "1000 <nil>", 9: "0 __remote_log_metadata-0: too many remote segments"} {
		r := &site{options: &s.Options, software: "test", display: &display{out: io.Discard, stderr: io.Discard}}
		s.DryRun = true
		s.run(t.Context()) // writes the broker's file
		if err := cmp.Or(r.open(t.Context()), r.connect(t.Context())); err != nil {
			t.Fatal(err)
		}
		logs := (&metadataReader{site: r, maxSegments: limit}).readAll(t.Context(), r.metadata.where(func(p *partition) bool { return p.Topic == "lost" }))
		if r.close(); len(logs) != 5 {
			t.Errorf("got %v", logs)
		}
		for p, log := range logs {
			if got := fmt.Sprint(log.End, " ", log.err); got != want {
				t.Errorf("room for %d: %s is %s, want %s", limit, p, got, want)
			}
		}
	}
}

// BenchmarkRestore restores 1,000 simulated partitions. In the last case, one metadata partition has only their segments.
func BenchmarkRestore(b *testing.B) {
	for _, c := range []struct{ records, partitions, sources int }{{1_000_000, 5000, 50}, {5_000_000, 5000, 50}, {5_000_000, 1000, 1}} {
		b.Run(fmt.Sprintf("records=%d/partitions=%d/sources=%d", c.records, c.partitions, c.sources), func(b *testing.B) {
			s, _, _ := lostScene(b)
			s.manySegments(c.records, c.partitions, 1000, c.sources)
			for b.Loop() {
				s.dirs = []string{b.TempDir()}
				code, out := s.run(b.Context())
				if code != 0 || strings.Count(out, fmt.Sprintf(`"end":%d,`, c.records/c.partitions*50)) != 1000 {
					b.Fatalf("exit code %d:\n%.2000s", code, out)
				}
				b.ReportMetric(float64(strings.Count(out, `"step":"reading"`)), "progress-lines")
			}
			reportPeak(b)
		})
	}
}
