// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/testkit"
	"tiergate/internal/testkit/stand"
	"tiergate/loadtest/kafka"
)

const (
	// survivor is the controller, and has the internal topics. It is never lost.
	survivor int32 = 1
	// spare writes the logs of other histories, and has the metadata topic where that topic is to be offline.
	spare int32 = 5
)

// replicaNodes have the replicas of every case. They stop in reverse order, so node 2 is always the last leader.
var replicaNodes = [3]int32{2, 3, 4}

// lab is a set of real brokers that can return to the moment after the loss. Its methods fail the test on an error.
type lab struct {
	*kafka.Cluster
	t       *testing.T
	ctx     context.Context
	version string
	dir     string
	client  *kgo.Client
	// startTime is how long the latest start of a broker took. It tells how busy the machine is.
	startTime time.Duration
}

func launch(t *testing.T, version string) *lab {
	t.Helper()
	c := &lab{t: t, ctx: t.Context(), version: version, dir: scratchDir(t)}
	options := kafka.Options{
		Version: version, TieredStorage: kafka.TieredStorageOn, Dir: c.dir, Properties: brokerProperties(), JVM: javaOptions,
		Nodes: []kafka.NodeOptions{{NodeID: survivor}},
	}
	for id := survivor + 1; id <= spare; id++ {
		options.Nodes = append(options.Nodes, kafka.NodeOptions{NodeID: id, Role: kafka.RoleBroker})
	}
	c.Cluster = stand.Brokers(t, options)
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
	testkit.Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func brokerProperties() map[string]string {
	p := kafka.Undisturbed()
	p["broker.session.timeout.ms"] = "30000"
	p["auto.leader.rebalance.enable"] = "false"
	p["log.cleaner.enable"] = "false"
	p["log.retention.check.interval.ms"] = "1000"
	p["remote.log.manager.copier.thread.pool.size"] = "16"
	p["remote.log.manager.expiration.thread.pool.size"] = "16"
	p["remote.log.manager.thread.pool.size"] = "16"
	p["remote.log.manager.task.interval.ms"] = "1000"
	p["replica.fetch.backoff.ms"] = "500"
	p["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	p["rlmm.config.remote.log.metadata.topic.min.isr"] = "1"
	p["transaction.state.log.num.partitions"] = "1"
	return p
}

// javaOptions save CPU time. The launcher waits for a line of each of the two loggers.
var javaOptions = []string{
	"-Xms256m", "-XX:MetaspaceSize=128m", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
	"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
	"-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info",
	"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager=info",
}

func (c *lab) must(err error) {
	c.t.Helper()
	testkit.Must(c.t, err)
}

func (c *lab) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := c.Client(append(options, kgo.RequestTimeoutOverhead(time.Minute))...)
	c.must(err)
	return client
}

// broker sends requests to one node, whatever the client's metadata says.
func broker(client *kgo.Client, node int32) *kgo.Broker { return client.SeedBrokers()[node-1] }

// start starts nodes at the same time. It does nothing for a node that runs.
func (c *lab) start(nodes ...int32) {
	c.t.Helper()
	errs := make([]error, len(nodes))
	var started sync.WaitGroup
	for i, id := range nodes {
		if !c.Node(id).Running() {
			started.Go(func() { errs[i] = c.Node(id).Start(c.ctx) })
		}
	}
	began := time.Now()
	started.Wait()
	c.must(errors.Join(errs...))
	if took := time.Since(began); took > time.Second {
		c.startTime = took
	}
}

// stop shuts nodes down one after the other, and waits until the controller has fenced each.
func (c *lab) stop(nodes ...int32) {
	c.t.Helper()
	for _, id := range nodes {
		c.must(c.Node(id).Stop(c.ctx))
		if id != survivor {
			c.awaitFenced(id)
		}
	}
}

// await waits for something that must happen.
func (c *lab) await(what string, condition func() error) {
	c.t.Helper()
	deadline := time.Now().Add(kafka.WaitTimeout)
	for err := condition(); err != nil; err = condition() {
		if time.Now().After(deadline) {
			c.t.Fatalf("waited in vain for %s: %v", what, err)
		}
		c.pause()
	}
}

// pause is longer than that of kafka.Poll, because each attempt concerns hundreds of partitions.
func (c *lab) pause() {
	select {
	case <-time.After(300 * time.Millisecond):
	case <-c.ctx.Done():
		c.t.Fatal(c.ctx.Err())
	}
}

// snapshotPaths maps each directory of the cluster to the place of its copy.
func (c *lab) snapshotPaths() map[string]string {
	paths := map[string]string{c.RemoteDir(): filepath.Join(c.dir, "snapshot", "remote")}
	for _, n := range c.Nodes() {
		paths[n.DataDir()] = filepath.Join(c.dir, "snapshot", fmt.Sprint(n.NodeID()))
	}
	return paths
}

// takeSnapshot copies remote storage and the log directories. No node may run.
func (c *lab) takeSnapshot() {
	for live, saved := range c.snapshotPaths() {
		c.must(os.CopyFS(saved, os.DirFS(live)))
	}
}

// rewind kills all nodes, and puts the snapshot back.
func (c *lab) rewind() {
	for _, n := range c.Nodes() {
		n.Kill()
	}
	// The old client would fail a request on each connection that has ended.
	c.client.Close()
	c.client = c.newClient()
	for live, saved := range c.snapshotPaths() {
		c.must(os.RemoveAll(live))
		c.must(os.CopyFS(live, os.DirFS(saved)))
	}
}
