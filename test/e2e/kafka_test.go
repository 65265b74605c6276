// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/stand"
)

// testLatestTieredOffsetOfAnUploadedTopic checks what all others rely on, without tiergate: the
// launcher, a log state over a restart, and the Java tools.
func testLatestTieredOffsetOfAnUploadedTopic(t *testing.T, ctx context.Context, c *kafka.Cluster) {
	logs, err := logstates.Build(ctx, c, "uploaded", logstates.Named("uploaded, all still local"))
	must(t, err)
	l := logs[0]
	d, err := l.Disk()
	must(t, err)
	tiered := want{topic: l.Topic, timestamp: codec.LatestTieredTimestamp, epoch: anyEpoch}
	resp, err := dial(t, ctx, c.Node(1).Address()).Request(ctx, listOffsets(10, consumer, readUncommitted, tiered))
	must(t, err)
	got := results(resp.(*kmsg.ListOffsetsResponse))[0]
	if got.errorCode != 0 || got.position != (kafka.Position{Offset: d.Active() - 1}) || d.Active() < 1 {
		t.Errorf("got %+v; want offset %d, the one before the active segment, of epoch 0", got, d.Active()-1)
	}

	// The restart adds a leader epoch, and the log is what it was.
	must(t, c.Restart(ctx))
	must(t, logstates.AwaitSettled(ctx, logs))
	end := l.End
	must(t, l.Append(ctx, 1, 1))
	if len(l.Epochs) != 2 || l.Epochs[1].Offset != end || l.Epochs[1].Epoch <= l.Epochs[0].Epoch {
		t.Errorf("epochs after a restart: %v; want a second one from %d on", l.Epochs, end)
	}
	r, err := c.Jars().Run(ctx, kafka.Tool{
		Class: getOffsetShell,
		Args:  []string{"--bootstrap-server", c.Node(1).Address(), "--topic", l.Topic, "--time", "latest"},
	})
	must(t, err)
	if want := shellLine(l.Topic, 0, end+1); r.ExitCode != 0 || r.Stdout != want {
		t.Errorf("GetOffsetShell: %v\nwant %s", r, want)
	}
}

// TestKafka43 has the native broker: the oracle.
func TestKafka43(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	ctx := realBrokers(t)
	s := newRig(t, kafka.Kafka43)
	s.buildLogs(t, ctx)
	t.Run("model", func(t *testing.T) { checkShell(t, ctx, s, s.cluster.Node(nodeID).Address()) })
	t.Run("differential", func(t *testing.T) {
		s.open(t, ctx, "always")
		testDifferential(t, ctx, s, 0)
	})
	t.Run("any version", func(t *testing.T) { testAnyVersion(t, ctx, s, "auto") })
}

// TestKafka43Long has the tests with the native broker that take too long for CI.
func TestKafka43Long(t *testing.T) {
	stand.Tier(t, stand.Release)
	t.Parallel()
	ctx := realBrokers(t)
	s := newRig(t, kafka.Kafka43)
	s.buildLogs(t, ctx)
	t.Run("untouched", func(t *testing.T) {
		s.open(t, ctx, "auto")
		testNativeUntouched(t, ctx, s)
	})
	t.Run("freshness", func(t *testing.T) {
		stand.Tier(t, stand.Suite)
		s.open(t, ctx, "always")
		testFreshness(t, ctx, s, "always")
	})
	t.Run("differential", func(t *testing.T) {
		stand.Tier(t, stand.Suite)
		s.open(t, ctx, "always")
		testDifferential(t, ctx, s, 2)
	})
}

// TestKafka41 has an older broker with ListOffsets v10.
func TestKafka41(t *testing.T) {
	stand.Tier(t, stand.Quick)
	t.Parallel()
	ctx := realBrokers(t)
	s := newRig(t, kafka.Kafka41)
	s.buildLogs(t, ctx)
	s.runOpen(t, ctx, []rigTest{
		{"newcomer", func(t *testing.T) { testNewcomer(t, ctx, s) }},
		{"history", func(t *testing.T) { testHistory(t, ctx, s) }},
		{"pipelined", func(t *testing.T) { testPipelined(t, ctx, s) }},
	})
	t.Run("any version", func(t *testing.T) { testAnyVersion(t, ctx, s, "auto") })
}

// TestKafka41Long has the tests with that broker that take too long for CI. Most need one broker
// only, whatever its version.
func TestKafka41Long(t *testing.T) {
	stand.Tier(t, stand.Release)
	t.Parallel()
	ctx := realBrokers(t)
	s := newRig(t, kafka.Kafka41)
	t.Run("latest tiered offset", func(t *testing.T) { testLatestTieredOffsetOfAnUploadedTopic(t, ctx, s.cluster) })
	prepareManyTiered(t, ctx, s)
	s.buildLogs(t, ctx)
	s.runOpen(t, ctx, []rigTest{
		{"freshness", func(t *testing.T) { testFreshness(t, ctx, s, "auto") }},
		{"direct bytes", func(t *testing.T) { testDirectBytes(t, ctx, s, 10, kafka.Kafka43, kafka.Kafka39) }},
		{"rewriting", func(t *testing.T) { testRewriting(t, ctx, s, kafka.Kafka43) }},
		{"rolling restart", func(t *testing.T) { testRollingRestart(t, ctx, s) }},
		{"2000 partitions", func(t *testing.T) { testManyPartitions(t, ctx, s) }}, // last: the broker is slower after it
	})
}

// TestKafka39 has an older broker with ListOffsets v9, whose requests have no timeout.
func TestKafka39(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	ctx := realBrokers(t)
	s := newRig(t, kafka.Kafka39)
	s.buildLogs(t, ctx)
	s.runOpen(t, ctx, []rigTest{
		{"newcomer", func(t *testing.T) { testNewcomer(t, ctx, s) }},
		{"history", func(t *testing.T) { testHistory(t, ctx, s) }},
		{"pipelined", func(t *testing.T) { testPipelined(t, ctx, s) }},
		{"freshness", func(t *testing.T) { testFreshness(t, ctx, s, "auto") }},
		{"direct bytes", func(t *testing.T) { testDirectBytes(t, ctx, s, 9) }},
	})
}

// rigTest is a test with tiergate before the broker.
type rigTest struct {
	name string
	run  func(*testing.T)
}

// runOpen gives every test a tiergate and recorders of its own.
func (s *rig) runOpen(t *testing.T, ctx context.Context, tests []rigTest) {
	t.Helper()
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s.open(t, ctx, "auto")
			test.run(t)
		})
	}
}
