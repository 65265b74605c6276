// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// pair is the leader 1 and the follower 2, with ACLs and remote storage that can be slow. The brokers and tiergate
// have rights only on the topics whose names begin with granted.
type pair struct {
	*proxiedLab
	storage *cluster.Copies
}

const granted = "granted-"

var brokerRights = []kadm.ACLOperation{kadm.OpDescribe, kadm.OpRead, kadm.OpDescribeConfigs}

func launchPair(t *testing.T, version string) *pair {
	dir := t.TempDir()
	password := filepath.Join(dir, "password")
	properties := security.AuthorizerProperties()
	maps.Copy(properties, map[string]string{
		"sasl.mechanism.inter.broker.protocol":              "PLAIN",
		"listener.name.replication.sasl.enabled.mechanisms": "PLAIN",
		"listener.name.replication.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required ` +
			`username="broker" password="broker-secret" user_broker="broker-secret" user_tiergate="tiergate-secret";`,
	})
	stand.Must(t, os.WriteFile(password, []byte("tiergate-secret"), 0o600))
	c := new(pair)
	c.proxiedLab = launch(t, replication.Options{
		Version: version, Mode: replication.Requested, Protocol: "SASL_PLAINTEXT", Properties: properties,
		UpstreamYAML: fmt.Sprintf("sasl: {mechanism: PLAIN, username: tiergate, password_file: %q}", password),
		BeforeLaunch: func(o *kafka.Options) (err error) {
			if c.storage, err = cluster.NewCopies(t.Context(), o.Version, dir); err != nil {
				return err
			}
			return c.storage.Install(o.Nodes[1])
		},
	})
	c.Must(security.AllowCluster(c.Ctx, c.Kafka(), "broker", kadm.OpClusterAction))
	c.Must(security.Allow(c.Ctx, c.Kafka(), "broker", granted, brokerRights...))
	c.Must(security.Allow(c.Ctx, c.Kafka(), "tiergate", granted, kadm.OpDescribe))
	c.Must(security.Allow(c.Ctx, c.Kafka(), "tiergate", codec.RemoteLogMetadata, kadm.OpDescribe))
	return c
}

func (c *pair) in(mode replication.Mode, name string, test func(c *pair)) {
	c.run(name+", "+string(mode), func(sub *proxiedLab) {
		sub.Must(sub.proxies.SetMode(sub.Ctx, mode))
		sub.mode = mode
		test(&pair{sub, c.storage})
	})
}

// TestNotWorseThanKafka has what tiergate must leave alone, and what it must not hold up.
func TestNotWorseThanKafka(t *testing.T) {
	stand.Tier(t, stand.Release)
	c := launchPair(t, kafka.Kafka41)
	c.in(replication.Requested, "a follower restarts without epochs", restartWithoutEpochs)
	c.in(replication.Always, "slow storage", slowStorage)
	if stand.Includes(stand.Suite) {
		c.in(replication.Always, "silent storage", silentStorage)
	}
}

func (c *pair) name(prefix string) string { return fmt.Sprintf("%s-%d", prefix, serial.Add(1)) }

// plain returns a partition without remote storage that has 100 records on both brokers.
func (c *pair) plain(prefix string) *partition {
	name := c.name(prefix)
	c.Must(c.CreateAssigned(c.Ctx, name, 1, []int32{1, 2}, map[string]string{"min.insync.replicas": "2"}))
	p := &partition{topic: name, leader: 1}
	c.fill(p, 10, smallBatch, smallRecord)
	return p
}

// backlog returns partitions of broker 1 that are local from 40 on, uploaded up to 130, and end at 140.
func (c *pair) backlog(n int32) []*partition {
	all := c.createTopic(c.name(granted+"backlog"), n, smallSegment, 1)
	fill := func(batches int) {
		each(c.proxiedLab, all, func(p *partition) (err error) {
			for i := 0; i < batches && err == nil; i++ {
				err = c.plainProducer(p).write(smallBatch, smallRecord)
			}
			return err
		})
	}
	fill(4)
	c.deleteLocally(all, 1)
	fill(10)
	for _, p := range all {
		c.awaitUploads(p)
	}
	return all
}

func (c *pair) fileOf(p *partition, name string) string {
	return filepath.Join(c.Node(2).DataDir(), p.String(), name)
}

func (c *pair) emptyEpochFile(p *partition) {
	c.Must(os.Truncate(c.fileOf(p, "leader-epoch-checkpoint"), 0))
}

// keeps returns the check that the follower has not written its first segment again.
func (c *pair) keeps(p *partition) (check func()) {
	first := c.fileOf(p, fmt.Sprintf("%020d.log", c.segments(2, p)[0]))
	before, err := os.Stat(first)
	c.Must(err)
	return func() {
		c.T.Helper()
		if now, err := os.Stat(first); err != nil || !now.ModTime().Equal(before.ModTime()) {
			c.T.Errorf("%v: the follower's first segment was deleted or written again (error %v)", p, err)
		}
	}
}

// restartWithoutEpochs has three followers whose Fetch looks like that of one which has lost its epochs.
func restartWithoutEpochs(c *pair) {
	hidden, plain := c.plain("hidden"), c.plain(granted+"plain")
	tiered := c.createTopic(c.name(granted+"tiered"), 1, smallSegment, 1, 2)[0]
	c.fill(tiered, 10, smallBatch, smallRecord)
	c.awaitUploads(tiered)
	c.deleteBefore(hidden.topic, hidden.end)
	c.Must(c.reaches(2, hidden, codec.EarliestTimestamp, hidden.end))
	c.AwaitFullISRs(c.Brokers())
	c.StopNode(2)
	c.emptyEpochFile(plain)
	c.emptyEpochFile(tiered)
	checks := []func(){c.keeps(plain), c.keeps(tiered)}
	c.StartNode(2)
	c.AwaitFullISRs(c.Brokers())
	for _, check := range checks {
		check()
	}
	if c.mode == replication.Off {
		return
	}
	c.wantLogged(1, tiered, "replica not held back", `"reason":"has_records"`)
	if n := c.logged(1, plain); n > 0 {
		c.T.Errorf("%d log lines are about the topic without remote storage", n)
	}
	c.Await("the warning about the rights", func(context.Context) error {
		if log, err := os.ReadFile(c.proxies.Gate(1).LogPath()); err != nil || !bytes.Contains(log, []byte(`"reason":"denied"`)) {
			return errors.Join(errors.New("there is none"), err)
		}
		return nil
	})
}

func (c *pair) downloads() int {
	n, err := c.storage.Downloads(2)
	if err != nil {
		c.T.Error(err)
	}
	return n
}

// waits is what the writes to a partition have waited for.
type waits struct {
	// downloads is the most that began during one write, and slowest its longest time.
	downloads int
	slowest   time.Duration
}

// writeOn writes with acks=all until stop is called. downloads counts those that matter.
func (c *pair) writeOn(p *partition, downloads func() int) (stop func() waits) {
	stopped, done := make(chan struct{}), make(chan error, 1)
	var most waits
	go func() {
		for {
			began, before := time.Now(), downloads()
			err := c.plainProducer(p).write(1, smallRecord)
			most = waits{max(most.downloads, downloads()-before), max(most.slowest, time.Since(began))}
			select {
			case <-time.After(100 * time.Millisecond):
				if err == nil {
					continue
				}
			case <-stopped:
			}
			done <- err
			return
		}
	}()
	return func() waits {
		close(stopped)
		c.Must(<-done)
		return most
	}
}

// addWith adds broker 2 to partitions while its storage has a fault, until meanwhile returns, and writes to another topic.
func (c *pair) addWith(fault cluster.CopyFault, all []*partition, meanwhile func()) waits {
	bystander := c.plain(granted + "bystander")
	c.Must(c.storage.SetDownloads(2, fault))
	var last atomic.Int64 // of the downloads with the fault
	last.Store(math.MaxInt32)
	stop := c.writeOn(bystander, func() int { return min(c.downloads(), int(last.Load())) })
	c.reassign(all, 1, 2)
	meanwhile()
	last.Store(int64(c.downloads()))
	c.Must(c.storage.SetDownloads(2, cluster.CopyFault{}))
	c.awaitEach(all)
	most := stop()
	skipped := slices.DeleteFunc(slices.Clone(all), func(p *partition) bool { return c.segments(2, p)[0] != 130 })
	c.T.Logf("%d of %d replicas have skipped; a write to another topic waited for up to %d downloads, and %v; its ISR shrank %d times",
		len(skipped), len(all), most.downloads, most.slowest.Round(100*time.Millisecond), c.shrinks(1, bystander))
	if c.mode != replication.Off && (c.shrinks(1, bystander) > 0 || len(skipped) < len(all)*9/10) {
		c.T.Error("want no smaller ISR, and 9 of 10 skipped")
	}
	return most
}

// awaitEach waits until broker 2 is in sync. Each partition has the time of one wait.
func (c *pair) awaitEach(all []*partition) {
	for i := range all {
		c.awaitISR(all[i:i+1], 1, 2)
	}
}

var slowFlag = flag.Int("slow", 100, "how many replicas are built from slow storage in the suite tier")

func slowStorage(c *pair) {
	n := int32(16)
	if stand.Includes(stand.Suite) {
		n = int32(*slowFlag)
	}
	all := c.backlog(n)
	// One burst has at most three builds, of two downloads each. A write needs two Fetches.
	const bursts = 2 * 3 * 2
	most := c.addWith(cluster.CopyFault{Delay: 300 * time.Millisecond}, all, func() { c.awaitEach(all) })
	if alone := c.mode == replication.Off; alone != (most.downloads > bursts) {
		c.T.Errorf("a write waited for %d downloads; want more than %d only with Kafka alone", most.downloads, bursts)
	}
}

func silentStorage(c *pair) {
	all, before := c.backlog(8), c.downloads()
	most := c.addWith(cluster.CopyFault{Delay: 10 * time.Second, Fails: true}, all, func() {
		c.Await("three downloads", func(context.Context) error {
			if n := c.downloads() - before; n < 3 {
				return fmt.Errorf("%d have begun", n)
			}
			return nil
		})
	})
	if alone := c.mode == replication.Off; alone != (most.downloads > 1) {
		c.T.Errorf("a write waited for %d downloads; want more than one only with Kafka alone", most.downloads)
	}
}
