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
	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/upstream/lookup"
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
			change: func(*scene, *simLog, [][]byte) {},
			code:   0, text: `"start":50,"end":400,"newest_record":"1970-01-20T16:13:20Z","may_lead":true,"other_replicas":[2],"may_have_more":[2],"have_more":[]`, directory: atX,
		},
		"another has more": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.down[2] = false },
			code:   2, text: `"may_have_more":[],"have_more":[2]`,
		},
		"a broker was skipped": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.Checked = &[]int32{self} },
			code:   2, text: `"reason":"unchecked_replica"`,
		},
		"an empty list": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.Checked = new([]int32) },
			code:   2, text: `"reason":"unchecked_replica"`,
		},
		"none was skipped": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.Checked = &[]int32{2} },
			code:   0, text: `do what it prints.","nodes":[3]`, directory: atX,
		},
		"a running one is asked": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.Checked, s.down[2] = &[]int32{self}, false },
			code:   2, text: `"reason":"longer_replica"`,
		},
		"--checked alone": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.Checked, s.Restore = &[]int32{2}, false },
			code:   64, text: "--checked needs --restore",
		},
		"a dry run": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.DryRun, s.JSON = true, false },
			code:   0, text: "Would restore 1 partition",
		},
		"not requested": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.doesNotRestore(); s.JSON = false },
			code:   2, text: "with --restore",
		},
		"not chosen": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.Topic = []string{"x"} },
			code:   2, text: "not_chosen",
		},
		"not tiered": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.configs["remote.storage.enable"] = "false" },
			code:   2, text: "not_tiered",
		},
		"another history": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.hasLog(120) },
			code:   2, text: `"reason":"diverged"`, directory: "120: ",
		},
		"an older empty log": {
			change: empty(200),
			code:   0, text: `"end":400`, directory: atX,
		},
		"a further empty log": {
			change: empty(450),
			code:   0, text: `"restored":[]`, directory: "450: 1 50, 4 200",
		},
		"made again": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.topicID[1] = 1 },
			code:   2, text: "no_segment",
		},
		"a gap": {
			change: func(_ *scene, _ *simLog, r [][]byte) { r[2] = remoteSegment(2, 300, 399, 4).Record() },
			code:   2, text: `"gap"`,
		},
		"a record of the future": {
			change: func(_ *scene, _ *simLog, r [][]byte) { r[3] = []byte{1, 9, 0} },
			code:   2, text: "unreadable_record",
		},
		"offline metadata": {
			change: func(_ *scene, m *simLog, _ [][]byte) { m.leader = -1 },
			code:   2, text: "metadata_offline",
		},
		"its end is withheld": {
			change: func(_ *scene, m *simLog, _ [][]byte) { m.stable = 2 },
			code:   2, text: "delivers nothing from offset 2",
		},
		"its head is lost": {
			change: func(_ *scene, m *simLog, _ [][]byte) { m.start = 2 },
			code:   2, text: "metadata_truncated",
		},
		"another manager": {
			change: func(s *scene, _ *simLog, _ [][]byte) { s.properties += "remote.log.metadata.manager.class.name=Own\n" },
			code:   2, text: "other_metadata_manager",
		},
		"no READ": {
			change: func(s *scene, _ *simLog, _ [][]byte) {
				on(s, func(_ int32, _ kmsg.Request, r *kmsg.FetchResponse) {
					r.Topics[0].Partitions[0].ErrorCode = kerr.TopicAuthorizationFailed.Code
				})
			},
			code: 2, text: "metadata_denied",
		},
		"groups are unknown": {
			change: func(s *scene, _ *simLog, _ [][]byte) {
				s.logs[lookup.Partition{Topic: "__consumer_offsets"}] = &simLog{leader: -1}
			},
			code: 0, text: `"groups_complete":false`, directory: atX,
		},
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
