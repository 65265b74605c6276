// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

const (
	strangerWarning = "THE CLUSTER KNOWS NONE OF THE TOPICS"
	// wayOut ends the hold for an empty cluster, and no other.
	wayOut = "--accept-loss=__cluster_metadata"
)

// TestVotersFormattedAsStandalone has start scripts that format each new disk as the first node of a new cluster.
func TestVotersFormattedAsStandalone(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	q := newQuorum(t, kafka.Kafka44)
	q.startTogether()
	first, second, third := q.nodes[0], q.nodes[1], q.nodes[2]
	q.replaceDisk(first)
	q.awaitOutOfISRs(first)
	q.kill(second, third)
	saved := t.TempDir()
	for _, m := range []*member{second, third} {
		q.CopyFiles(m.dataDir(), filepath.Join(saved, fmt.Sprint(m.id)))
	}
	putBack := func(members ...*member) {
		for _, m := range members {
			q.replaceDisk(m)
			q.CopyFiles(filepath.Join(saved, fmt.Sprint(m.id)), m.dataDir())
		}
	}

	t.Log("One voter leads an empty cluster. The other two are a majority.")
	q.format(first, "--standalone")
	q.start(first)
	for _, m := range []*member{second, third} {
		q.wants(q.prepare(2, m), strangerWarning, "stop node 1")
		q.wants(q.prepare(2, m, "--protect"), strangerWarning, "stop node 1")
	}
	q.stop(first)
	for _, m := range []*member{second, third} {
		q.prepare(0, m, "--protect")
	}
	q.start(second, third)
	q.hasEveryRecord()

	t.Log("Kafka alone starts with the same disks.")
	q.kill(second, third)
	putBack(second, third)
	q.start(second, third)
	if keys := q.records(); !slices.Equal(keys, q.written) {
		stand.KafkaDiffers(t, "the intact majority has the records %v", keys)
	}

	t.Log("Two voters lead an empty cluster each, and -b names only one of them.")
	q.kill(second, third)
	putBack(third)
	q.replaceDisk(second)
	q.format(second, "--standalone")
	q.start(first, second)
	line := stand.ShellLine("tiergate", "prepare", third.file(), "-b", first.brokers, "--protect", "--wait=1s")
	q.wants(q.WantExit(2, line), "DO NOT START", strangerWarning, wayOut)
	for _, m := range []*member{second, first} {
		q.kill(m)
		q.wants(q.WantExit(2, line), "DO NOT START", strangerWarning, wayOut)
	}

	t.Log("The second disk was only not mounted, so the hold has become needless.")
	putBack(second)
	q.WantExit(0, line+" "+wayOut)
	q.WantExit(0, line)
	q.start(second, third)
	q.hasEveryRecord()
}

// TestWipedSeparateController leaves the last copy of the cluster's metadata on a node that is only a broker.
func TestWipedSeparateController(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	m := &machines{snapshotLab: &snapshotLab{Lab: stand.NewLab(t), layout: separate, dir: t.TempDir()}, acknowledged: map[string][]cluster.Record{}}
	o := m.options(kafka.Kafka41)
	o.Nodes = slices.DeleteFunc(o.Nodes, func(n kafka.NodeOptions) bool { return n.NodeID == 3 })
	o.Properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = "2"
	m.LaunchBrokers(o)
	defer m.logFailure()
	m.installCommands()
	m.createTiered(orders, nil, 1)
	m.AwaitFullISRs(m.Brokers())
	for _, id := range []int32{2, 1, controller} {
		m.StopNode(id)
	}
	m.WipeNode(2)
	m.WipeNode(controller)
	m.save(shutDown)
	protect := func(id int32, flags ...string) string {
		return stand.ShellLine(append([]string{"tiergate", "prepare", m.Node(id).PropertiesPath(), "-b", m.servers(), "--protect"}, flags...)...)
	}

	t.Log("No broker has started yet.")
	m.start(controller)
	m.wants(m.WantExit(0, protect(2)), "the controllers say that the cluster is new")
	m.wants(m.WantExit(2, protect(1)), "DO NOT START", strangerWarning, wayOut)

	t.Log("A broker has joined the empty cluster, and the disk has no mark.")
	m.Must(os.Remove(filepath.Join(m.Node(1).DataDir(), "tiergate-held-back")))
	m.start(2)
	m.wants(m.WantExit(2, protect(1)), "DO NOT START", strangerWarning, wayOut)
	m.killAll()
	m.wants(m.WantExit(2, protect(1, "--wait=1s")), "DO NOT START", strangerWarning, wayOut)

	t.Log("These are the steps of docs/quorum.md.")
	for _, id := range []int32{2, controller} {
		m.replaceVolumes(id)
		m.CopyFiles(m.snapshot(shutDown).DataDir(id), m.Node(id).DataDir())
	}
	m.CopyFiles(m.metadataLog(1), m.metadataLog(controller))
	m.Must(os.Remove(filepath.Join(m.metadataLog(controller), "quorum-state")))
	m.start(controller)
	m.WantExit(0, protect(1, wayOut))
	m.start(1)
	m.wantAllRecords()

	t.Log("Kafka alone starts with the same disks.")
	m.rewind(shutDown)
	if err := m.awaitLossOfMetadataLog(1); err != nil {
		stand.KafkaDiffers(t, "%v", err)
	}
}

func (m *machines) metadataLog(id int32) string {
	return filepath.Join(m.Node(id).DataDir(), "__cluster_metadata-0")
}

// awaitLossOfMetadataLog starts the separate controller and a broker.
func (m *machines) awaitLossOfMetadataLog(id int32) error {
	segment := filepath.Join(m.metadataLog(id), strings.Repeat("0", 20)+".log")
	before, err := os.ReadFile(segment)
	m.Must(err)

	// A broker ignores a leader whose epoch is below its own. Each start of the controller raises the epoch.
	m.start(controller)
	for m.quorumState(controller).LeaderEpoch <= m.quorumState(id).LeaderEpoch {
		m.Node(controller).Kill()
		m.start(controller)
	}
	m.spawn(m.Node(id))
	return m.Poll("the broker to truncate its metadata log", func(context.Context) error {
		if now, err := os.ReadFile(segment); err == nil && bytes.HasPrefix(now, before) {
			return errors.New("it has all of that log")
		}
		return nil
	})
}
