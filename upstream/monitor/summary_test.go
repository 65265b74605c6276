// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/upstream/monitor/overdue"
)

// probed is a leader whose probes take no time, and have the result that a test sets.
type probed struct {
	*broker
	result *probeResult
}

type probeResult struct {
	closed bool
	err    error
}

func (p probed) fetch(ctx context.Context, questions []question, to horizon, limit int32, wait time.Duration) (fetched, error) {
	switch {
	case wait == 0:
		return p.broker.fetch(ctx, questions, to, limit, wait)
	case p.result.closed:
		return fetched{}, p.result.err
	}
	return fetched{waited: wait}, p.result.err
}

// after runs a round when some time has passed. The round may fail.
func (b *bed) after(d time.Duration) {
	b.clock = b.clock.Add(d)
	_ = b.round(b.t.Context())
}

// wantSummary checks all lines of the summary.
func (b *bed) wantSummary(want ...string) {
	b.t.Helper()
	s := b.Summary()
	got := slices.Concat(s.Problems, s.Doubts)
	if line := s.Uploads.Trouble(); line != "" {
		got = slices.Insert(got, 0, line)
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("got  %q\nwant %q", got, want)
	}
}

func (b *bed) wantNoProblem() {
	b.t.Helper()
	if got := b.Summary().Problems; len(got) > 0 {
		b.t.Errorf("problems %q", got)
	}
}

func (b *bed) wantLogged(text string, times int) {
	b.t.Helper()
	if got := strings.Count(b.log.String(), text); got != times {
		b.t.Errorf("%q is logged %d times, want %d:\n%s", text, got, times, &b.log)
	}
}

// The summary, the metrics and the log agree throughout an outage. Neither a leader that has forgotten its uploads
// nor a reload ends the outage, or begins another one.
func TestOutage(t *testing.T) {
	const begun, ended = `level=WARN msg="uploads are overdue`, `level=INFO msg="uploads are no longer overdue"`
	b := emptyBed(t, nil)
	probe := &probeResult{}
	b.prober.segments = func(of *broker) segments { return probed{of, probe} }
	b.produce(b.clock, b.clock)
	b.update("t", func(l *tierlog.Log) {
		l.Upload(0)
		l.DeleteLocal(1)
	})
	b.wantSummary("the upload monitor has not finished its first round")
	b.after(0)
	b.after(24 * time.Hour)
	b.wantSummary() // the partition is idle

	probe.closed = true
	b.after(30 * time.Second)
	b.after(90 * time.Second)
	b.wantSummary()
	b.wantSeries(map[string]float64{"partition_states on_time": 1, "partition_states overdue": 0, "upload_overdue_seconds 0 t": 90})
	b.after(30 * time.Second) // The segment has closed between two probes.
	b.wantSummary("it is unknown whether 1 partition is overdue: t-0: a closed segment has waited for at least 2 minutes")
	b.wantSeries(map[string]float64{"partition_states unknown": 1, "upload_overdue_seconds 0 t": absent})
	b.wantLogged("level=", 0)

	b.after(time.Second)
	b.after(16 * time.Minute)
	b.wantSummary("1 partition is overdue, by 18 minutes")
	b.wantSeries(map[string]float64{
		"partition_states on_time": 0, "partition_states overdue": 1,
		"overdue_partition_info  0 0 t": 1, "topic_partitions_overdue  t": 1, "leader_partitions_overdue  0": 1,
	})
	b.wantLogged("partitions=1 longest=2m1s first=t-0 leader=0", 1)

	b.replace(func(*Options) {})
	b.wantSummary("1 partition is overdue, by 18 minutes")
	b.after(time.Second)
	b.update("t", func(l *tierlog.Log) { l.Restart(5) })
	b.after(time.Second)
	b.wantSummary("it is unknown whether 1 partition is overdue: t-0: the leader does not know what is uploaded")
	b.wantSeries(map[string]float64{"partition_states on_time": 0, "partition_states unknown": 1})
	b.wantLogged(ended, 0)

	b.update("t", func(l *tierlog.Log) { l.Upload(1) })
	b.after(time.Second)
	b.after(time.Second)
	b.wantSummary()
	b.wantLogged(begun, 1)
	b.wantLogged(ended, 1)
}

// Nobody knows whether the uploads of a topic that is left out have caught up.
func TestOverdueTopicIsLeftOut(t *testing.T) {
	b := emptyBed(t, nil)
	b.prober.segments = func(of *broker) segments { return probed{of, &probeResult{closed: true}} }
	b.produce(b.clock)
	b.after(0)
	b.after(time.Hour)
	b.replace(func(o *Options) { o.ExcludeTopics = []string{"t"} })
	b.after(time.Second)
	b.wantLogged("the partitions that were overdue are no longer monitored", 1)
	b.wantLogged("no longer overdue", 0)
}

// A backlog from before the start is not called on time until its leader has been probed.
func TestUnprobedIsUnknown(t *testing.T) {
	b := emptyBed(t, nil)
	probe := &probeResult{err: errors.New("timeout")}
	b.prober.segments = func(of *broker) segments { return probed{of, probe} }
	b.produce(b.clock)
	b.after(0)
	b.wantSummary("it is unknown whether 1 partition is overdue: t-0: the leader's segments have not been probed yet")
	probe.err = nil
	b.after(30 * time.Second)
	b.wantSummary()
}

func TestLastingDoubtIsLogged(t *testing.T) {
	b := emptyBed(t, map[string]string{"segment.bytes": "100"})
	probe := &probeResult{err: errors.New("timeout")}
	b.prober.segments = func(of *broker) segments { return probed{of, probe} }
	b.produce(b.clock, b.clock, b.clock)
	b.after(0)
	b.after(overdue.After)
	b.wantLogged("level=", 0)
	b.after(time.Second)
	b.after(time.Second)
	probe.err = nil
	b.after(time.Second)
	b.after(time.Second)
	b.wantLogged("cannot tell whether some partitions are overdue", 1)
	b.wantLogged("can tell again", 1)
}

func TestWatchingNothing(t *testing.T) {
	const nothing = "the upload monitor watches nothing"
	f := func(opts Options, want string) {
		t.Helper()
		b := newBed(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled}, opts)
		b.after(0)
		b.after(discoverEvery)
		b.wantSummary(want)
		b.wantLogged(nothing, strings.Count(want, nothing))
	}
	f(Options{Topics: []string{"ordres", "x*", "sessions"}},
		nothing+`: no topic with remote storage matches "ordres", "x*", "sessions" of monitor.topics`)
	f(Options{ExcludeTopics: []string{"*"}},
		nothing+": it sees no topic with remote.storage.enable=true besides those of monitor.exclude_topics")
	f(Options{Topics: []string{"orders", "paymnets"}}, `no topic with remote storage matches "paymnets" of monitor.topics`)
	f(Options{MaxPartitions: 2},
		"the upload monitor leaves out 5 of the partitions: raise monitor.max_partitions, or set monitor.series: topic")

	b := emptyBed(t, nil)
	b.update("t", func(l *tierlog.Log) { l.SetRemoteStorage(codec.RemoteStorageDisabled) })
	b.after(0)
	b.wantSummary(nothing + ": " + errNoTieredTopic.Error())
	b.wantNoProblem()
	b.wantLogged(`level=INFO msg="`+nothing, 1)
	b.wantLogged("level=WARN", 0)
	b.wantSeries(map[string]float64{"partitions": 0, "partition_states overdue": absent})
	b.update("t", func(l *tierlog.Log) { l.SetRemoteStorage(codec.RemoteStorageEnabled) })
	b.after(discoverEvery)
	b.wantSummary()
	b.wantLogged("the upload monitor watches partitions now", 1)
	b.update("t", func(l *tierlog.Log) { l.SetRemoteStorage(codec.RemoteStorageDisabled) })
	b.after(discoverEvery)
	b.wantLogged(`level=WARN msg="`+nothing, 1)
}

// A missing DESCRIBE_CONFIGS is named, whether the broker or tiergate computes -6. It is no fault of the cluster.
func TestSummaryWithoutConfigs(t *testing.T) {
	for _, version := range []sim.Version{sim.Kafka41, sim.Kafka43} {
		b := newBed(t, sim.Options{
			Version: version, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled,
		}, Options{Topics: []string{"sessions"}})
		b.opts.RemoteStorage = unreadable{b}
		b.after(0)
		b.wantNoProblem()
		if got := b.Summary().Doubts; len(got) != 1 || !strings.Contains(got[0], "DESCRIBE_CONFIGS") {
			t.Errorf("Kafka %v: doubts %q", version, got)
		}
	}
}

func TestOldRoundIsNoAllClear(t *testing.T) {
	b := emptyBed(t, nil)
	b.after(0)
	b.clock = b.clock.Add(4 * time.Hour)
	b.wantSummary("the upload monitor has not finished a round for 4h 0m")
}
