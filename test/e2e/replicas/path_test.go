// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

// TestReplicationPath puts tiergate between the brokers of a running cluster, operates it, and takes
// it out again.
func TestReplicationPath(t *testing.T) {
	stand.Tier(t, stand.Release)
	c := launch(t, replication.Options{
		Version: kafka.Kafka41, Mode: replication.Always, Bypassed: []int32{1, 2},
		Properties: map[string]string{"replica.lag.time.max.ms": "10000"},
		BeforeLaunch: func(o *kafka.Options) error {
			// The controller stays up while the brokers restart.
			o.Nodes[0].Role = kafka.RoleBroker
			o.Nodes = append(o.Nodes, kafka.NodeOptions{
				NodeID: 0, Role: kafka.RoleController,
				Properties: map[string]string{"inter.broker.listener.name": "PLAINTEXT"},
			})
			return nil
		},
	})
	all := c.createTopic("traffic", 1, 1<<20, 1, 2)
	load := c.startTraffic(all[0])
	roll := func(c *proxiedLab, restart func(context.Context, int32) error) {
		for _, id := range []int32{2, 1} {
			c.AwaitFullISRs(c.Brokers())
			c.Must(restart(c.Ctx, id))
			all[0].leader = other(id)
			load.awaitProgress(c)
		}
		c.AwaitFullISRs(c.Brokers())
		c.elect(all, 1)
	}
	keepsISR := func(c *proxiedLab, disturb func()) {
		before := c.shrinks(1, all[0])
		disturb()
		load.awaitProgress(c)
		c.Must(c.hasISR(c.Ctx, all, 1, 2))
		if got := c.shrinks(1, all[0]) - before; got != 0 {
			c.T.Errorf("the ISR shrank %d times, want never", got)
		}
	}

	c.run("roll-out", func(c *proxiedLab) {
		c.wantCheck(1, "replicas pass through: no: node 1 advertises")
		roll(c, c.proxies.Attach)
		c.wantCheck(1, "replicas pass through: yes: node 1 advertises", "replicas get: all followers skip")
		load.awaitProgress(c) // that these records pass through tiergate shows when it is down
	})
	c.run("tiergate is restarted", func(c *proxiedLab) {
		keepsISR(c, func() {
			c.Must(c.proxies.Gate(1).Stop())
			c.Must(c.proxies.Gate(1).Start(c.Ctx))
		})
	})
	c.run("tiergate is killed and started", func(c *proxiedLab) {
		keepsISR(c, func() {
			c.proxies.Gate(1).Kill()
			c.Must(c.proxies.Gate(1).Start(c.Ctx))
		})
	})
	c.run("tiergate is down for longer than replica.lag.time.max.ms", func(c *proxiedLab) {
		before := c.shrinks(1, all[0])
		c.Must(c.proxies.Gate(1).Stop())
		c.awaitISR(all, 1)
		load.awaitProgress(c) // with min.insync.replicas=1
		c.Must(c.proxies.Gate(1).Start(c.Ctx))
		c.AwaitFullISRs(c.Brokers())
		if c.shrinks(1, all[0]) == before {
			c.T.Error("the broker has not logged that the ISR shrank")
		}
	})
	c.run("unclean election", uncleanElection)
	c.run("tiergate is upgraded", func(c *proxiedLab) {
		c.AwaitFullISRs(c.Brokers())
		keepsISR(c, func() { c.upgrade(1) })
	})
	c.run("removal", func(c *proxiedLab) {
		c.AwaitFullISRs(c.Brokers())
		roll(c, c.proxies.Bypass)
		keepsISR(c, func() {
			c.proxies.Gate(1).Kill()
			c.proxies.Gate(2).Kill()
		})
	})
	c.run("no record is lost or repeated", func(c *proxiedLab) {
		c.Must(load.stop())
		c.T.Logf("%d records", len(all[0].records))
		c.wantRecords(all...)
		c.elect(all, 2)
		c.wantRecords(all...)
	})
}

// wantCheck waits until `tiergate check` prints these texts for a broker's tiergate.
func (c *proxiedLab) wantCheck(id int32, texts ...string) {
	c.T.Helper()
	c.Await("the result of check", func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, stand.Binary(), "check", "--config", c.proxies.Gate(id).ConfigPath()).CombinedOutput()
		for _, text := range texts {
			if !strings.Contains(string(out), text) {
				err = errors.Join(err, fmt.Errorf("no %q in\n%s", text, out))
			}
		}
		return err
	})
}

// shrinks returns how often a leader has logged that it shrinks the ISR of a partition. Polling the
// ISR could miss that.
func (c *proxiedLab) shrinks(leader int32, p *partition) int {
	c.T.Helper()
	log, err := os.ReadFile(c.Node(leader).LogPath())
	c.Must(err)
	return len(regexp.MustCompile(`Partition `+p.String()+` .*Shrinking ISR`).FindAll(log, -1))
}

// upgrade runs `tiergate upgrade` and waits until the old process has ended. The new one is no child
// of the test, and is killed when the subtest ends; the gate then starts a child again.
func (c *proxiedLab) upgrade(id int32) {
	c.T.Helper()
	g := c.proxies.Gate(id)
	config, err := os.ReadFile(g.ConfigPath())
	c.Must(err)
	admin := regexp.MustCompile(`admin:\s+address: "(.+)"`).FindSubmatch(config)
	if admin == nil {
		c.T.Fatalf("no admin address in\n%s", config)
	}
	out, err := exec.CommandContext(c.Ctx, stand.Binary(), "upgrade", "--admin", string(admin[1])).CombinedOutput()
	pid := regexp.MustCompile(`Process (\d+) has taken over`).FindSubmatch(out)
	if err != nil || pid == nil {
		c.T.Fatalf("tiergate upgrade: %v\n%s", err, out)
	}
	number, _ := strconv.Atoi(string(pid[1]))
	successor, err := os.FindProcess(number)
	c.Must(err)
	c.T.Cleanup(func() {
		c.Must(successor.Kill())
		c.Await("the port to be free", func(ctx context.Context) error {
			conn, err := kafka.Dial(ctx, c.proxies.GateAddress(id), "test")
			if err != nil {
				return nil
			}
			conn.Close()
			return fmt.Errorf("%s accepts connections", c.proxies.GateAddress(id))
		})
		c.Must(g.Start(c.Ctx))
	})
	select {
	case <-g.Process().Done():
		c.Must(g.Process().Err())
	case <-c.Ctx.Done():
		c.T.Fatal("the old process has not ended")
	}
}

// traffic is an idempotent producer with acks=all. It owns its partition's records until stop returns.
type traffic struct {
	acknowledged atomic.Int64
	stop         func() error
}

func (c *proxiedLab) startTraffic(p *partition) *traffic {
	c.T.Helper()
	client, err := c.Client(kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0))
	c.Must(err)
	c.T.Cleanup(client.Close)
	load := new(traffic)
	stopped, done := make(chan struct{}), make(chan error, 1)
	go func() {
		pace := time.NewTicker(10 * time.Millisecond)
		defer pace.Stop()
		for {
			select {
			case <-stopped:
				done <- nil
				return
			case <-pace.C:
			}
			r := &kgo.Record{Topic: p.topic, Partition: p.index, Key: []byte(strconv.Itoa(len(p.records))), Value: make([]byte, smallRecord)}
			if err := client.ProduceSync(c.Ctx, r).FirstErr(); err != nil {
				done <- err
				return
			}
			p.records = append(p.records, written{record: record{r.Offset, string(r.Key), len(r.Value)}})
			p.end = r.Offset + 1
			load.acknowledged.Add(1)
		}
	}()
	load.stop = func() error {
		close(stopped)
		return <-done
	}
	return load
}

func (l *traffic) awaitProgress(c *proxiedLab) {
	c.T.Helper()
	want := l.acknowledged.Load() + 50
	c.Await("50 more acknowledged records", func(context.Context) error {
		if got := l.acknowledged.Load(); got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

// uncleanElection has a new leader whose log ends inside a remote segment of the old one. A replica
// that started after that segment would have records that the partition has lost.
func uncleanElection(c *proxiedLab) {
	all := c.createTopic("unclean", 1, smallSegment, 2, 1)
	p := all[0]
	c.fill(p, 4, smallBatch, smallRecord)
	c.deleteLocally(all, 1, 2)
	c.fill(p, 4, smallBatch, smallRecord)
	kept := len(p.records) // the remote segment from 70 to 100 will be cut at 80

	c.Must(c.Elect(c.Ctx, 1, "__remote_log_metadata"))
	c.Must(c.proxies.Gate(2).Stop())
	c.fill(p, 3, smallBatch, smallRecord)
	c.awaitISR(all, 2)
	if got := c.awaitUploads(p); got != 100 {
		c.T.Fatalf("uploaded up to %d, want 100", got)
	}
	c.StopNode(2)
	c.awaitElection(all, 1, kadm.ElectLiveReplica)
	p.records, p.end = p.records[:kept], int64(kept)
	c.removeFollower(p)
	c.StartNode(2)
	c.Must(c.proxies.Gate(2).Start(c.Ctx))
	c.AwaitFullISRs(c.Brokers())
	c.fill(p, 1, 25, 1) // other records at the lost offsets, in the same segment
	c.Must(c.reaches(1, p, codec.LatestTieredTimestamp, 79))

	c.addFollower(p)
	c.wantDecision(p, 2, "epoch_boundary", 40)
	c.elect(all, 2)
	c.wantRecords(p)

	// Once the new epoch is uploaded, a replica skips again.
	c.removeFollower(p)
	c.fill(p, 7, smallBatch, smallRecord)
	pending := c.awaitUploads(p)
	c.addFollower(p)
	c.wantDecision(p, 1, "skipped", pending)
	c.elect(all, 1)
	c.wantRecords(p)
}
