// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
)

// steady is the controller, and the leader of the internal topics. Faults hit the brokers 2 to 4.
const steady = 1

// faulty is a cluster whose brokers can lose remote storage one by one.
type faulty struct {
	*proxiedLab
	links string
	// metadata is between broker 4 and __remote_log_metadata.
	metadata *relay
}

func launchFaulty(t *testing.T, version string, mode replication.Mode, properties map[string]string) *faulty {
	f := &faulty{links: t.TempDir()}
	remote := t.TempDir()
	f.proxiedLab = launch(t, replication.Options{
		Version: version, Mode: mode, Brokers: 4, Properties: properties,
		BeforeLaunch: func(o *kafka.Options) error {
			ports, err := kafka.FreePorts(len(o.Nodes))
			for i := 0; i < len(o.Nodes) && err == nil; i++ {
				n, late := &o.Nodes[i], kafka.Listener{Name: "LATE", Port: ports[i]}
				n.Properties["rsm.config.dir"] = f.link(n.NodeID)
				if err = os.Symlink(remote, f.link(n.NodeID)); err == nil && n.NodeID == steady {
					f.metadata, late.Advertised, err = startRelay(t, kafka.Loopback(late.Port))
				}
				n.Listeners = append(n.Listeners, late)
			}
			o.Nodes[3].Properties["remote.log.metadata.manager.listener.name"] = "LATE"
			return err
		},
	})
	f.remote = remote
	_, err := f.transactionalProducer(&partition{topic: "none"}) // creates __transaction_state
	f.Must(err)
	for topic, n := range map[string]int32{codec.RemoteLogMetadata: 1, "__transaction_state": 3} {
		var all []*partition
		for i := range n {
			all = append(all, &partition{topic: topic, index: i, leader: steady})
		}
		replicas := []int32{steady}
		if topic == codec.RemoteLogMetadata {
			replicas = append(replicas, 3) // No replica skips while this topic has a single replica.
		}
		f.reassign(all, replicas...)
		f.awaitISR(all, replicas...)
	}
	return f
}

// run runs a subtest on the same brokers.
func (f *faulty) run(name string, test func(f *faulty)) {
	f.proxiedLab.run(name, func(c *proxiedLab) {
		sub := *f
		sub.proxiedLab = c
		test(&sub)
	})
}

func (f *faulty) link(id int32) string { return filepath.Join(f.links, strconv.Itoa(int(id))) }

// loseStorage takes remote storage from a broker until restore is called.
func (f *faulty) loseStorage(id int32) (restore func()) {
	point := func(to string) {
		f.Must(os.Symlink(to, f.link(id)+".new"))
		f.Must(os.Rename(f.link(id)+".new", f.link(id)))
	}
	point(os.DevNull)
	restore = func() { point(f.remote) }
	f.T.Cleanup(restore)
	return restore
}

// freeze stops a broker's process until thaw is called.
func (f *faulty) freeze(id int32) (thaw func()) {
	f.Must(cluster.Signal(syscall.SIGSTOP, f.Node(id)))
	return func() { f.Must(cluster.Signal(syscall.SIGCONT, f.Node(id))) }
}

// limitConsumers gives the lookups on a follower's connections a consumer quota, until lift is called.
func (f *faulty) limitConsumers(follower int32, bytesPerSecond float64) (lift func()) {
	alter := func(op kadm.AlterClientQuotaOp) {
		altered, err := f.Admin().AlterClientQuotas(f.Ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new(fmt.Sprintf("broker-%d-fetcher-0", follower))}},
			Ops:    []kadm.AlterClientQuotaOp{op},
		}})
		f.Must(err)
		f.Must(altered[0].Err)
	}
	alter(kadm.AlterClientQuotaOp{Key: "consumer_byte_rate", Value: bytesPerSecond})
	return func() { alter(kadm.AlterClientQuotaOp{Key: "consumer_byte_rate", Remove: true}) }
}

// lead makes the first of the replicas the leader. It must be in the ISR.
func (f *faulty) lead(all []*partition, replicas ...int32) {
	f.T.Helper()
	f.reassign(all, replicas...)
	f.awaitElection(all, replicas[0], kadm.ElectPreferredReplica)
}

// electUnclean makes the only live replica the leader. Its log is now all that the partitions have. The
// requests go to the steady broker, since a client's might go to a frozen one.
func (f *faulty) electUnclean(all []*partition, leader int32) {
	f.T.Helper()
	var set kadm.TopicsSet
	for _, p := range all {
		set.Add(p.topic, p.index)
		p.leader = leader
	}

	broker := cluster.AtVersion(cluster.Address(f.Node(steady).Address()), 2)
	for _, p := range all {
		f.Await(fmt.Sprintf("broker %d to lead %v", leader, p), func(ctx context.Context) error {
			if err := cluster.Elect(ctx, broker, kadm.ElectLiveReplica, set); err != nil {
				return err
			}
			end, err := f.offset(ctx, leader, p, codec.LatestTimestamp)
			if err == nil {
				p.end, p.records = end, slices.DeleteFunc(p.records, func(w written) bool { return w.offset >= end })
			}
			return err
		})
	}
}

// failedBuilds counts how often a broker has logged that it cannot build a partition from remote storage.
func (f *faulty) failedBuilds(id int32, p *partition) int {
	log, err := os.ReadFile(f.Node(id).LogPath())
	f.Must(err)
	return strings.Count(string(log), "remote log auxiliary state for "+p.String()+"\n")
}

// slowestWrite writes with acks=all to a partition until stop is called, which returns the longest wait.
func (f *faulty) slowestWrite(p *partition, pause time.Duration, records int) (stop func() time.Duration) {
	stopped, done := make(chan struct{}), make(chan error, 1)
	var slowest time.Duration
	go func() {
		for {
			began := time.Now()
			err := f.plainProducer(p).write(records, smallRecord)
			slowest = max(slowest, time.Since(began))
			select {
			case <-time.After(pause):
				if err == nil {
					continue
				}
			case <-stopped:
			}
			done <- err
			return
		}
	}()
	return func() time.Duration {
		close(stopped)
		f.Must(cmp.Or(<-done, f.Ctx.Err()))
		return slowest
	}
}
