// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

const (
	// survivor is the controller, and has the internal topics. It is never lost.
	survivor int32 = 1
	// spare writes the logs of other histories, and has the metadata topic where that topic is to be offline.
	spare int32 = 5
)

// replicaNodes have the replicas of every case. They stop in reverse order, so node 2 is always the last leader.
var replicaNodes = [3]int32{2, 3, 4}

// lossLab is a set of real brokers that can return to the moment after the loss. Its cluster.Cluster has no client,
// so the methods of that type cannot send requests. The tests use client, which rewind replaces.
type lossLab struct {
	stand.Lab
	dir    string
	client *kgo.Client
	// startTime is how long the latest start of a broker took. It tells how busy the machine is.
	startTime time.Duration
}

// launch starts the nodes from the survivor to last. properties override those of the table, and jvm are further flags.
func launch(t *testing.T, version string, last int32, properties map[string]string, jvm ...string) *lossLab {
	t.Helper()
	nodes := []kafka.NodeOptions{{NodeID: survivor}}
	for id := survivor + 1; id <= last; id++ {
		nodes = append(nodes, kafka.NodeOptions{NodeID: id, Role: kafka.RoleBroker})
	}
	return launchNodes(t, version, nodes, properties, jvm...)
}

func launchNodes(t *testing.T, version string, nodes []kafka.NodeOptions, properties map[string]string, jvm ...string) *lossLab {
	t.Helper()
	c := &lossLab{Lab: stand.NewLab(t), dir: scratchDir(t)}
	options := kafka.Options{
		Version: version, TieredStorage: kafka.TieredStorageOn, Dir: c.dir, Properties: brokerProperties(),
		JVM: append(stand.QuietJava(), jvm...), Nodes: nodes,
	}
	maps.Copy(options.Properties, properties)
	c.Cluster = &cluster.Cluster{Cluster: stand.Brokers(t, options)}
	c.InstallCommands(c.Jars(), filepath.Join(c.dir, "bin"))
	c.client = c.newClient()
	t.Cleanup(func() { c.client.Close() })
	return c
}

// scratchDir prefers memory, because a broker syncs several files for each partition at each election.
func scratchDir(t *testing.T) string {
	t.Helper()
	if !hasRoom("/dev/shm", 1<<30) {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp("/dev/shm", "tiergate-recovery-")
	stand.Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func brokerProperties() map[string]string {
	p := cluster.Properties(1)
	p["broker.session.timeout.ms"] = "30000"
	p["log.cleaner.enable"] = "false"
	p["log.retention.check.interval.ms"] = "1000"
	p["offsets.topic.num.partitions"] = "1"
	p["remote.log.manager.copier.thread.pool.size"] = "16"
	p["remote.log.manager.expiration.thread.pool.size"] = "16"
	p["remote.log.manager.thread.pool.size"] = "16"
	p["remote.log.manager.task.interval.ms"] = "1000"
	p["replica.fetch.backoff.ms"] = "500"
	p["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	p["transaction.state.log.num.partitions"] = "1"
	// A run can outlast the timeout of the open transaction. Its later scenes would then get abort markers that their
	// controls did not get.
	p["transaction.abort.timed.out.transaction.cleanup.interval.ms"] = "86400000"
	return p
}

func (c *lossLab) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := c.Client(append(options, kgo.RequestTimeoutOverhead(time.Minute))...)
	c.Must(err)
	return client
}

// broker sends requests to one node, whatever the client's metadata says.
func broker(client *kgo.Client, node int32) *kgo.Broker { return client.SeedBrokers()[node-1] }

// start starts nodes at the same time. It does nothing for a node that runs.
func (c *lossLab) start(nodes ...int32) {
	c.T.Helper()
	began := time.Now()
	c.Must(cluster.Together(nodes, func(id int32) error {
		if c.Node(id).Running() {
			return nil
		}
		return c.Node(id).Start(c.Ctx)
	}))
	if took := time.Since(began); took > time.Second {
		c.startTime = took
	}
}

// stop shuts nodes down one after the other, and waits until the controller has fenced each.
func (c *lossLab) stop(nodes ...int32) {
	c.T.Helper()
	for _, id := range nodes {
		c.StopNode(id)
		if id != survivor {
			c.awaitFenced(id)
		}
	}
}

// pause is longer than that of kafka.Poll, because each attempt concerns hundreds of partitions.
func (c *lossLab) pause() {
	select {
	case <-time.After(300 * time.Millisecond):
	case <-c.Ctx.Done():
		c.T.Fatal(c.Ctx.Err())
	}
}

// snapshot is of the moment after the loss.
func (c *lossLab) snapshot() stand.Snapshot { return stand.Snapshot(filepath.Join(c.dir, "snapshot")) }

// rewind kills all nodes, and puts the snapshot back.
func (c *lossLab) rewind() {
	c.Rewind(c.snapshot())
	// The old client would fail a request on each connection that has ended.
	c.client.Close()
	c.client = c.newClient()
}
