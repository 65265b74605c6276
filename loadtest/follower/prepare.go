// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/output"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// The topic of ShowPrepare. The leader has deleted the first of its segments locally.
const (
	shownTopic    = "orders"
	shownSegments = 16
)

// PrepareOptions are the options of ShowPrepare. All are required.
type PrepareOptions struct {
	// Version of Kafka, and the path of tiergate.
	Version, Binary string
	// Out takes the steps, tiergate's output and the result.
	Out io.Writer
}

// ShowPrepare wipes one of two real brokers twice. It starts once as Kafka alone does, and once after
// tiergate prepare. Then it leads, and must deliver what the other broker did. No privilege is needed.
func ShowPrepare(ctx context.Context, o PrepareOptions) error {
	fmt.Fprintf(o.Out, "Starting two brokers of Kafka %s with tiered storage, on 127.0.0.1.\n", o.Version)
	brokers, err := launchPair(ctx, o.Version)
	if err != nil {
		return err
	}
	defer brokers.Close()
	client, err := brokers.Client(kgo.ProduceRequestTimeout(kafka.WaitTimeout))
	if err != nil {
		return err
	}
	defer client.Close()

	s := Headline().shape
	s.partitions = 12
	t := newTopic(brokers, client, shownTopic, Case{
		shape: s, configs: partLocal(((shownSegments-1)*s.segmentBatches + s.activeBatches) * headlineBatchBytes),
	})
	ofBatches := func(n int) string { return output.Bytes(int(s.partitions) * n * headlineBatchBytes) }
	fmt.Fprintf(o.Out, "Writing %d partitions: %s that the leader uploads, and %s that it does not upload yet.\n",
		s.partitions, ofBatches(shownSegments*s.segmentBatches), ofBatches(s.activeBatches))
	if err := steps(create, segments(shownSegments), active, uploaded(int64(s.segmentBatches)*s.batchRecords))(ctx, t); err != nil {
		return err
	}

	fmt.Fprintf(o.Out, "\nBroker %d loses its disk, and starts with Kafka alone.\n", wipedNode)
	alone, err := t.restartEmpty(ctx, func() error { return nil })
	if err != nil {
		return err
	}
	fmt.Fprintf(o.Out, "Broker %d loses its disk again, and is prepared before it starts.\n", wipedNode)
	prepared, err := t.restartEmpty(ctx, func() error { return runPrepare(ctx, o, brokers) })
	if err != nil {
		return err
	}
	if prepared.Start != t.rolled {
		return fmt.Errorf("the prepared replicas start at offset %d, want %d", prepared.Start, t.rolled)
	}
	if err := verify(ctx, t); err != nil {
		return err
	}
	_, err = fmt.Fprintf(o.Out, "\n%-18s %12s %12s  %s\n%s%s\nAs leader, the prepared broker delivers the same %s records as the other one.\n"+
		"The remote storage is a local directory, and no network limits the copy.\n",
		"", "FROM OFFSET", "COPIED", "IN SYNC AFTER IT WAS READY",
		shownRow("Kafka alone", alone), shownRow(string(Prepared), prepared), output.Grouped(int64(s.partitions)*t.end))
	return err
}

func shownRow(way string, r Row) string {
	return fmt.Sprintf("%-18s %12d %12s  %.1f s\n", way, r.Start, output.Bytes(r.CopiedBytes), (r.CaughtUp - r.BrokerStart).Seconds())
}

// launchPair starts two brokers that replicate directly. The first is the controller too.
func launchPair(ctx context.Context, version string) (*cluster.Cluster, error) {
	properties := cluster.Properties(2)
	properties["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	// An upload mostly waits for its metadata.
	properties["remote.log.manager.thread.pool.size"] = "12"
	properties["remote.log.manager.copier.thread.pool.size"] = "12"
	return cluster.Launch(ctx, kafka.Options{
		Version: version, TieredStorage: kafka.TieredStorageOn, Properties: properties,
		Nodes: []kafka.NodeOptions{{NodeID: leaderNode}, {NodeID: wipedNode, Role: kafka.RoleBroker}},
	})
}

// restartEmpty wipes the follower, calls beforeStart, starts it, and returns what it has copied.
func (t *topic) restartEmpty(ctx context.Context, beforeStart func() error) (Row, error) {
	if err := t.cluster.WipeDisk(ctx, wipedNode, t.name); err != nil {
		return Row{}, err
	}
	if err := beforeStart(); err != nil {
		return Row{}, err
	}
	err := startFollower(ctx, round{}, t)
	return t.row, err
}

// runPrepare shows the command and its output.
func runPrepare(ctx context.Context, o PrepareOptions, brokers *cluster.Cluster) error {
	args := []string{"prepare", brokers.Node(wipedNode).PropertiesPath(), "-b", brokers.Node(leaderNode).Address()}
	fmt.Fprintf(o.Out, "\n$ tiergate %s\n", strings.Join(args, " "))
	cmd := exec.CommandContext(ctx, o.Binary, args...)
	cmd.Stdout, cmd.Stderr = o.Out, o.Out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("tiergate prepare: %w", err)
	}
	return nil
}
