// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor/overdue"
)

const (
	// busy is written during the outages, and idle is not. sole has its only replica on the node that is replaced.
	busy, idle, sole = "busy", "idle", "sole"
	// Each topic begins with this many uploaded records, and one more in its active segment.
	firstUploads = 2 * recordsPerSegment
)

func TestS3(t *testing.T) {
	stand.Tier(t, stand.Release)
	l := launch(t)
	l.createTopic(busy, steady, replaced)
	l.createTopic(idle, steady, replaced)
	l.startGate()

	stand.Stage(l, "uploads", func(l *s3Lab) {
		for _, topic := range []string{busy, idle} {
			l.write(topic, firstUploads+1)
			written := l.Records(topic, cluster.ReadCommitted)
			l.trim(topic, firstUploads, steady, replaced)
			l.wantUploaded(topic, firstUploads)
			l.wantRecords(topic, written)
		}
		l.awaitIntact(busy, 2)
		l.wantNoDirectoryStorage()
	})
	uploaded := int64(firstUploads)
	for _, o := range outages {
		stand.Stage(l, o.name, func(l *s3Lab) {
			stand.Tier(l.T, o.tier)
			uploaded = l.survive(o, uploaded)
		})
	}
	stand.Stage(l, "prepare", func(l *s3Lab) { l.skip(uploaded) })
	stand.Stage(l, "restore", (*s3Lab).restore)
}

func is(want int64) func(float64) bool { return func(got float64) bool { return got == float64(want) } }

func positive(value float64) bool { return value > 0 }

// wantUploaded checks a topic of which only the record in the active segment is pending.
func (l *s3Lab) wantUploaded(topic string, below int64) {
	l.T.Helper()
	l.awaitOffset(topic, codec.EarliestPendingUploadTimestamp, below)
	l.wantPending(topic, below, 1)
	l.awaitMetrics(topic, map[string]func(float64) bool{
		"earliest_pending_upload_offset": is(below), "records_pending": is(1), "upload_overdue_seconds": is(0),
	})
}

// wantPending checks what `tiergate offsets` gets through the proxy.
func (l *s3Lab) wantPending(topic string, from, records int64) {
	l.T.Helper()
	run := l.Tiergate("offsets", "-b", l.proxy, "--topic", topic, "--json")
	var got struct {
		From     int64 `json:"earliest_pending_upload"`
		Records  int64 `json:"records_pending"`
		Computed bool  `json:"computed"`
	}
	if err := json.Unmarshal([]byte(run.Stdout), &got); err != nil || run.ExitCode != 0 || got.From != from || got.Records != records || got.Computed {
		l.T.Errorf("tiergate offsets: %v\nwant %d pending records from offset %d on, served by the proxy", run, records, from)
	}
}

// survive closes two segments during an outage, and returns the first pending offset after it.
func (l *s3Lab) survive(o outage, uploaded int64) int64 {
	const written = 2 * recordsPerSegment
	before := l.Records(busy, cluster.ReadCommitted)
	o.begin(l)
	l.write(busy, written)
	l.awaitMetrics(busy, map[string]func(float64) bool{
		"earliest_pending_upload_offset": is(uploaded), "records_pending": is(written + 1), "upload_overdue_seconds": positive,
	})
	l.wantUploaded(idle, firstUploads)

	run := l.awaitReplicas(busy, 2, "remote storage may be down", "0 ok, 2 failed")
	for _, wrong := range []string{"those of the other brokers", "kafka-delete-records.sh", "not checked"} {
		if strings.Contains(run.Stdout, wrong) {
			l.T.Errorf("the output has %q", wrong)
		}
	}
	// The uploads that have failed meanwhile must not count.
	l.wantPending(busy, uploaded, written+1)
	if o.cause != "" {
		l.wantCause(o.cause)
	}

	o.end(l)
	uploaded += written
	l.wantUploaded(busy, uploaded)
	l.awaitIntact(busy, 2)
	if after := l.Records(busy, cluster.ReadCommitted); len(after) != len(before)+written || !slices.Equal(after[:len(before)], before) {
		l.T.Errorf("%s delivers\n%v, want %d more records after\n%v", busy, after, written, before)
	}
	return uploaded
}

// wantCause requires the running monitor and a first look to name the cause, and to leave the idle topic alone.
func (l *s3Lab) wantCause(cause overdue.Cause) {
	l.Await("the cause in the metrics", func(ctx context.Context) error {
		named, err := l.gate.Metric(ctx, "tiergate_monitor_topic_partitions_overdue", fmt.Sprintf("topic=%q", busy), fmt.Sprintf("cause=%q", cause))
		if err == nil && named != 1 {
			return fmt.Errorf("%v partitions are overdue with the cause %s", named, cause)
		}
		return err
	})
	const exitLate = 4
	run := l.Tiergate("offsets", "-b", l.Node(steady).Address(), "--check")
	l.T.Logf("tiergate offsets --check\n%s%s", run.Stderr, run.Stdout)
	for _, want := range []string{"1 of 2 partitions is overdue", fmt.Sprintf("Cause %s, 1 partition:\n  %s-0 on node %d", cause, busy, steady)} {
		if run.ExitCode != exitLate || !strings.Contains(run.Stdout, want) {
			l.T.Errorf("exit code %d, want %d and %q", run.ExitCode, exitLate, want)
		}
	}
}

// skip replaces a disk. The leader has segments on its disk that the new replica takes from S3 alone.
func (l *s3Lab) skip(uploaded int64) {
	written := l.Records(busy, cluster.ReadCommitted)
	if log, err := l.LocalLog(steady, busy, 0); err != nil || log.Start >= uploaded {
		l.T.Fatalf("the leader's log is %+v (%v), so Kafka alone would skip as much", log, err)
	}
	l.Must(l.WipeDisk(l.Ctx, replaced, busy, idle))
	if got := l.prepare(0).Prepared; !slices.Contains(got, row{Topic: busy, Start: uploaded}) {
		l.T.Fatalf("prepared %+v, want %s from offset %d on", got, busy, uploaded)
	}

	l.StartNode(replaced)
	l.Must(l.AwaitISR(l.Ctx, replaced, busy, idle, codec.RemoteLogMetadata))
	if log, err := l.LocalLog(replaced, busy, 0); err != nil || log.Start != uploaded {
		l.T.Errorf("the new replica is %+v (%v), want its start at %d", log, err, uploaded)
	}
	l.awaitIntact(busy, 2)
	l.Must(l.Elect(l.Ctx, replaced, busy))
	l.wantRecords(busy, written)
	l.Must(l.Elect(l.Ctx, steady, busy))
}

// restore replaces the disk of a sole replica. Only the record in its active segment is lost.
func (l *s3Lab) restore() {
	l.createTopic(sole, replaced)
	l.write(sole, firstUploads+1)
	l.awaitOffset(sole, codec.EarliestPendingUploadTimestamp, firstUploads)
	uploaded := l.Records(sole, cluster.ReadCommitted)[:firstUploads]

	l.Must(l.WipeDisk(l.Ctx, replaced, busy, idle))
	if !l.prepare(2).HeldBack {
		l.T.Error("without --restore, the broker is not held back")
	}
	if got := l.prepare(0, "--restore"); got.HeldBack || !slices.Equal(got.Restored, []row{{Topic: sole, End: firstUploads}}) {
		l.T.Fatalf("got %+v, want %s restored up to %d", got, sole, firstUploads)
	}
	l.StartNode(replaced)
	l.wantRecords(sole, uploaded)
	l.awaitIntact(sole, 1)

	// The restored log takes writes, and its next segment continues the remote log.
	const next = firstUploads + recordsPerSegment
	l.write(sole, recordsPerSegment+1)
	written := l.Records(sole, cluster.ReadCommitted)
	l.trim(sole, next, replaced)
	l.wantRecords(sole, written)
	if len(written) != next+1 {
		l.T.Errorf("%s delivers %d records, want %d", sole, len(written), next+1)
	}
}
