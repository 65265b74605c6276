// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/stand"
)

// TestKafka38 and TestKafka36 have brokers without -5: the newest, and the oldest with
// tiered storage.
func TestKafka38(t *testing.T) {
	stand.Tier(t, stand.Release)
	testWithoutLatestTiered(t, kafka.Kafka38)
}

func TestKafka36(t *testing.T) {
	stand.Tier(t, stand.Suite)
	testWithoutLatestTiered(t, kafka.Kafka36)
}

// testWithoutLatestTiered has tiergate serve -5 and -6 from the metadata topic.
func testWithoutLatestTiered(t *testing.T, version string) {
	t.Parallel()
	ctx := realBrokers(t)
	ports, err := kafka.FreePorts(1)
	must(t, err)
	s := newRig(t, version, logstates.PeekJVM(ports[0]))
	s.buildLogs(t, ctx)
	for _, test := range []rigTest{
		{"newcomer", func(t *testing.T) {
			testNewcomer(t, ctx, s)
			testLatestTieredShell(t, ctx, s)
		}},
		{"history", func(t *testing.T) { testHistoryOf(t, ctx, s, (*tierlog.Log).LearnTiered) }},
		// A leader that was there when uploaded records were deleted remembers them until
		// then: one of the differences that docs/earliest-pending-upload.md names.
		{"memory after a restart", func(t *testing.T) {
			s.restart(t, ctx)
			s.gate.awaitTieredOffsets(t, ctx)
			testBrokersMemory(t, ctx, s, ports[0])
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s.open(t, ctx, "metadata_topic")
			s.gate.awaitTieredOffsets(t, ctx)
			test.run(t)
		})
	}
}

// awaitTieredOffsets waits until tiergate has read the metadata topic.
func (g *gate) awaitTieredOffsets(t *testing.T, ctx context.Context) {
	t.Helper()
	must(t, kafka.Poll(ctx, "the tiered offsets", func(ctx context.Context) error {
		if g.counter(t, ctx, "tiergate_upstream_tiered_ready", "") == 0 {
			return errors.New("the topic has not been read")
		}
		return nil
	}))
}

// testLatestTieredShell is the other timestamp: GetOffsetShell refuses the broker, and
// through tiergate it prints the last uploaded offset, which lies on disk.
func testLatestTieredShell(t *testing.T, ctx context.Context, s *rig) {
	l := s.log(t, "uploaded, all still local")
	shell := func(bootstrap string) kafka.Result {
		r, err := jars(t, ctx, kafka.Kafka43).Run(ctx, kafka.Tool{Class: getOffsetShell, Args: []string{
			"--bootstrap-server", bootstrap, "--topic", l.Topic, "--time", "latest-tiered",
		}})
		must(t, err)
		return r
	}
	disk, err := l.Disk()
	must(t, err)
	if r, want := shell(s.rewriteA.Address()), shellLine(l.Topic, 0, disk.HighestUploaded()); r.ExitCode != 0 || r.Stdout != want {
		t.Errorf("latest-tiered through tiergate: %v\nwant on stdout %q", r, want)
	}
	const refusal = "does not support LIST_OFFSETS with version in range [9,11]"
	if r := shell(s.cluster.Node(nodeID).Address()); !strings.Contains(r.Stdout+r.Stderr, refusal) {
		t.Errorf("directly, GetOffsetShell does not say %q: %v", refusal, r)
	}
}

// testBrokersMemory waits until -5 through tiergate is what the leader has in memory, as it is
// once the leader is at rest.
func testBrokersMemory(t *testing.T, ctx context.Context, s *rig, debug int) {
	compared := 0
	must(t, kafka.Poll(ctx, "the leader's memory", func(ctx context.Context) (err error) {
		compared, err = s.compareMemory(ctx, debug)
		return err
	}))
	t.Logf("-5 in front of Kafka %s: %d partitions compared with the leader's memory", s.cluster.Jars().Version, compared)
	if compared != len(s.logs) {
		t.Errorf("%d partitions compared, want %d", compared, len(s.logs))
	}
}

func (s *rig) compareMemory(ctx context.Context, debug int) (compared int, err error) {
	memory, err := logstates.Peek(ctx, debug)
	if err != nil {
		return 0, err
	}
	conn, err := kafka.Dial(ctx, s.rewriteA.Address(), "endtoend")
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	var different []error
	for _, m := range memory {
		if !slices.ContainsFunc(s.logs, func(l logstates.StateLog) bool { return l.Topic == m.Topic }) {
			continue
		}
		want := m.Log
		if m.Task != nil && s.cluster.Jars().Version == kafka.Kafka36 {
			want = *m.Task // the log's own is filled by the next copy only, after a restart
		}
		resp, err := conn.Request(ctx, listOffsets(9, consumer, readUncommitted, want5(m.Topic)))
		if err != nil {
			return compared, err
		}
		if got := results(resp.(*kmsg.ListOffsetsResponse))[0]; got.errorCode != 0 || got.position.Offset != want {
			different = append(different, fmt.Errorf("%s: -5 is %+v, the leader has %d", m.Topic, got, want))
		}
		compared++
	}
	return compared, errors.Join(different...)
}

// want5 requests -5 of partition 0 of a topic.
func want5(topic string) want { return want{topic, 0, codec.LatestTieredTimestamp, anyEpoch} }
