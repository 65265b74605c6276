// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiergate/internal/output"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/rebuildlab"
	"tiergate/loadtest/rig/replication"
)

// The cluster of MeasureRebuild.
const (
	lostNode     int32 = 3
	linkRate           = 50 << 20
	largeSegment       = 4 << 20
)

// Way is how a wiped broker is rebuilt.
type Way string

// The ways of MeasureRebuild.
const (
	NoProxy  Way = "no proxy"
	KIP1023  Way = "Kafka's KIP-1023"
	Beside   Way = "tiergate rebuild"
	Prepared Way = "tiergate prepare"
)

// MinSegments is the least number of segments with which a part of a log is only in remote storage.
const MinSegments = 3

// RebuildOptions are the options of MeasureRebuild.
type RebuildOptions struct {
	// Version of Kafka. Before 4.3 there is no row for KIP-1023.
	Version string
	// Binary is the path of tiergate.
	Binary string
	// Segments are uploaded of each of the 60 partitions, 4 MiB each. Half a segment follows, and each
	// way adds a segment. At least MinSegments. Default: 24.
	Segments int
	// Logger gets the progress.
	Logger *slog.Logger
}

// Rebuilt is one rebuild of the wiped broker.
type Rebuilt struct {
	Kafka string
	Way   Way
	// SentBytes are all that the broker's interface has received until it was in sync. PendingBytes
	// are the values of the records that were not uploaded, including those written meanwhile.
	SentBytes, PendingBytes int64
	// BacklogBytes are those of PendingBytes that were there before the way began.
	BacklogBytes int64
	// InSync starts with the broker's process. BrokerStart is the part of it until the broker and its
	// tiered storage were ready.
	InSync, BrokerStart time.Duration
	// Preparation is the time of tiergate prepare, which ends before the broker's process starts.
	Preparation time.Duration
}

// MeasureRebuild kills and wipes one of three real brokers, and rebuilds it in each Way over a link
// of 50 MiB/s, from the same backlog and while a producer runs. After the last way it must deliver what
// the other leaders did. Each broker has a network namespace, which needs Linux and root.
func MeasureRebuild(ctx context.Context, o RebuildOptions) (rows []Rebuilt, err error) {
	log := cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Segments = cmp.Or(o.Segments, 24); o.Segments < MinSegments {
		return nil, fmt.Errorf("invalid number of segments %d: want at least %d", o.Segments, MinSegments)
	}
	if err := rebuildlab.Check(); err != nil {
		return nil, err
	}
	l, err := rebuildlab.Launch(ctx, rebuildlab.Options{Version: o.Version, Binary: o.Binary, Logger: log})
	if err != nil {
		return nil, err
	}
	defer l.Close()
	size, replicas := o.Segments*largeSegment+largeSegment/2, []int32{1, 2, lostNode}
	filled := (o.Segments - 1) * largeSegment // LevelBacklog adds the rest
	topics := []rebuildlab.Topic{
		{Name: "local", Partitions: 15, Replicas: replicas, Bytes: filled, SegmentBytes: largeSegment},
		{Name: "tiered", Partitions: 45, Replicas: replicas, Bytes: filled, SegmentBytes: largeSegment, LocalBytes: size - 2*largeSegment},
	}
	log.Info("filling topics", "kafka", o.Version, "size", output.Bytes(60*size))
	if err := l.Fill(ctx, topics...); err != nil {
		return nil, err
	}
	// Each way makes the wholly local logs a segment longer. Those are nearly all that KIP-1023
	// copies, so it is first.
	for _, way := range []Way{KIP1023, NoProxy, Beside, Prepared} {
		if way == KIP1023 && !kafka.AtLeast(o.Version, 4, 3) {
			continue
		}
		row := Rebuilt{Kafka: o.Version, Way: way}
		if err := row.measure(ctx, l, topics, log); err != nil {
			return rows, fmt.Errorf("%s: %w\n%s", way, err, l.Node(lostNode).LogTail())
		}
		log.Info("in sync", "way", string(way), "backlog", output.Bytes(row.BacklogBytes), "sent", output.Bytes(row.SentBytes),
			"took", row.InSync.Round(time.Millisecond).String())
		if way == NoProxy {
			rows = slices.Insert(rows, 0, row) // the control
		} else {
			rows = append(rows, row)
		}
	}
	log.Info("comparing what the leaders deliver")
	return rows, l.Verify(ctx, lostNode, topics...)
}

// lose kills the broker while it leads a third of the partitions, and wipes it.
func lose(ctx context.Context, l *rebuildlab.Lab, topics []rebuildlab.Topic) error {
	if err := l.LevelBacklog(ctx, topics...); err != nil {
		return err
	}
	if err := l.ElectPreferred(ctx, topics...); err != nil {
		return err
	}
	l.Node(lostNode).Kill()
	return l.WipeDisk(ctx, lostNode, rebuildlab.Names(topics...)...)
}

func (row *Rebuilt) measure(ctx context.Context, l *rebuildlab.Lab, topics []rebuildlab.Topic, log *slog.Logger) (err error) {
	node, host := l.Node(lostNode), l.Host(lostNode)
	if err := lose(ctx, l, topics); err != nil {
		return err
	}
	if err := errors.Join(node.SetProperty(replication.LastTieredOffset, strconv.FormatBool(row.Way == KIP1023)), host.Limit(linkRate)); err != nil {
		return err
	}
	pending := map[string][]int64{}
	for _, t := range topics {
		if pending[t.Name], err = l.Pending(ctx, t); err != nil {
			return err
		}
		row.BacklogBytes += l.BytesFrom(t.Name, pending[t.Name])
	}
	stop := l.Produce(ctx, topics...)
	defer func() { err = errors.Join(err, stop(), host.Limit(0)) }()
	before, err := host.Received()
	if err != nil {
		return err
	}
	tiergate, err := row.begin(ctx, l, log)
	if tiergate != nil {
		defer tiergate.Kill()
	}
	if err != nil {
		return err
	}
	began := time.Now()
	if err := node.Start(ctx); err != nil {
		return err
	}
	row.BrokerStart = time.Since(began)
	if err := l.AwaitISR(ctx, lostNode, rebuildlab.Names(topics...)...); err != nil {
		return err
	}
	row.InSync = time.Since(began)
	for topic, offsets := range pending {
		row.PendingBytes += l.BytesFrom(topic, offsets)
	}
	after, err := host.Received()
	row.SentBytes = after - before
	if err != nil || tiergate == nil {
		return err
	}
	return succeeds(ctx, tiergate, log)
}

// begin does what the way needs before the broker starts. It returns tiergate if that goes on running.
func (row *Rebuilt) begin(ctx context.Context, l *rebuildlab.Lab, log *slog.Logger) (*cluster.Command, error) {
	switch row.Way {
	case Beside:
		tiergate, err := l.Rebuild(lostNode, "-b", l.ReplicationAddress(1))
		if err != nil {
			return nil, err
		}
		return tiergate, tiergate.Await(ctx, "waiting for the broker")
	case Prepared:
		began := time.Now()
		tiergate, err := l.Tiergate(lostNode, "prepare", l.Node(lostNode).PropertiesPath(), "-b", l.ReplicationAddress(1))
		if err != nil {
			return nil, err
		}
		err = succeeds(ctx, tiergate, log)
		row.Preparation = time.Since(began)
		return nil, err
	case NoProxy, KIP1023:
	}
	return nil, nil //nolint:nilnil // Kafka's own ways need no process
}

// succeeds waits for the end of tiergate, which must exit with 0.
func succeeds(ctx context.Context, tiergate *cluster.Command, log *slog.Logger) error {
	if code, err := tiergate.Wait(ctx); err != nil || code != 0 {
		return errors.Join(err, fmt.Errorf("tiergate has the exit code %d:\n%s", code, tiergate.Output()))
	}
	log.Info("tiergate has ended", "output", tiergate.Output())
	return nil
}

// RebuildTable returns the results of MeasureRebuild.
func RebuildTable(rows []Rebuilt) report.Table {
	t := report.Table{
		Title: "A wiped broker behind a link of 50 MiB/s",
		Text: "60 partitions with three replicas, a quarter entirely local, a third led by the lost broker. " +
			"Sent is all that the broker's " +
			"interface received. Not uploaded is the backlog at the start, and what a producer wrote meanwhile. " +
			"The time starts with the broker's process, and when the broker was ready.",
		Head: []string{"Kafka", "way", "sent, MiB", "not uploaded, MiB", "ratio", "in sync, s", "after it was ready, s"},
	}
	var backlogs []string
	for _, r := range rows {
		backlogs = append(backlogs, output.Bytes(r.BacklogBytes))
		if r.Way == Prepared {
			t.Text += fmt.Sprintf(" Before that, tiergate prepare took %.1f s on %s.", r.Preparation.Seconds(), r.Kafka)
		}
		t.Rows = append(t.Rows, []string{
			r.Kafka, string(r.Way), output.Grouped(r.SentBytes >> 20), output.Grouped(r.PendingBytes >> 20),
			fmt.Sprintf("%.2f", float64(r.SentBytes)/float64(r.PendingBytes)),
			fmt.Sprintf("%.1f", r.InSync.Seconds()), fmt.Sprintf("%.1f", (r.InSync - r.BrokerStart).Seconds()),
		})
	}
	if len(rows) > 0 {
		t.Text += " The backlogs were " + strings.Join(backlogs, ", ") + "."
	}
	return t
}
