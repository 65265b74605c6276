// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/test/kit/stand"
)

// A segment holds three batches, each of one record.
const segmentSize, recordSize = 4096, 1200

func (l *unprivilegedLab) configs() map[string]string {
	return stand.TieredConfigs(stand.SegmentConfigs(l.SegmentKey(), segmentSize))
}

// topic has one partition. Its methods do nothing after an error, so that they can run beside others.
type topic struct {
	l        *unprivilegedLab
	name     string
	replicas []int32
	end      int64
	err      error
	// start is where a replica is expected to begin. 0: it is left to Kafka.
	start int64
	// elected is true from an election until the next write.
	elected bool
}

func (p *topic) do(f func() error) *topic {
	if p.err == nil {
		if err := f(); err != nil {
			p.err = fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return p
}

func (p *topic) must() *topic {
	p.l.T.Helper()
	p.l.Must(p.err)
	return p
}

func (l *unprivilegedLab) topic(name string, replicas ...int32) *topic {
	p := &topic{l: l, name: name, replicas: replicas}
	return p.do(func() error { return l.CreateAssigned(l.Ctx, name, 1, replicas, l.configs()) })
}

func record(topic string, partition int32) *kgo.Record {
	return stand.RandomRecord(topic, partition, recordSize)
}

func (p *topic) writeWith(client *kgo.Client, n int) error {
	end, err := p.l.Fill(client, p.name, n, recordSize)
	if end > 0 {
		p.end = end
		p.elected = false
	}
	return err
}

// write uses a new producer: an earlier one may know a topic of that name, or records that are lost.
func (p *topic) write(n int) *topic {
	return p.do(func() error {
		client, err := p.l.Client(kgo.ProducerLinger(0))
		if err != nil {
			return err
		}
		defer client.Close()
		return p.writeWith(client, n)
	})
}

func (p *topic) transaction(n int, end kgo.TransactionEndTry) *topic {
	return p.do(func() error {
		client, err := p.l.Client(kgo.ProducerLinger(0), kgo.TransactionalID(fmt.Sprint(p.name, p.end)), kgo.TransactionTimeout(10*time.Minute))
		if err != nil {
			return err
		}
		defer client.Close()
		err = cmp.Or(client.BeginTransaction(), p.writeWith(client, n), client.EndTransaction(p.l.Ctx, end))
		p.end++
		return cmp.Or(err, p.reaches(codec.LatestTimestamp, p.end).err)
	})
}

func (p *topic) offset(ctx context.Context, timestamp int64) (int64, error) {
	found, err := p.l.ListOffsets(ctx, []string{p.name}, []int32{0}, timestamp)
	return found[p.name][0].Offset, err
}

func (p *topic) reaches(timestamp, want int64) *topic {
	return p.do(func() error {
		return cluster.Poll(p.l.Ctx, fmt.Sprintf("offset %d to reach %d", timestamp, want), func(ctx context.Context) error {
			got, err := p.offset(ctx, timestamp)
			if errors.Is(err, kerr.LeaderNotAvailable) {
				// The controller can miss the election of a broker on a new disk. The manual's remedy is a preferred election.
				_, _ = p.l.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{p.name: {0: {}}})
			}
			if err == nil && got < want {
				err = fmt.Errorf("it is %d", got)
			}
			return err
		})
	})
}

// uploaded waits until x is the pending offset.
func (p *topic) uploaded(x int64) *topic {
	p.start = x
	return p.reaches(codec.LatestTieredTimestamp, x-1)
}

func (p *topic) set(key, value string) *topic {
	return p.do(func() error { return p.l.AlterTopicConfigs(p.l.Ctx, p.name, map[string]string{key: value}) })
}

// deleteLocally has the leader delete all but its last segment, which begins at x, and keep all later ones.
func (p *topic) deleteLocally(x int64) *topic {
	p.uploaded(x).set("local.retention.bytes", "1").reaches(codec.EarliestLocalTimestamp, x).set("local.retention.bytes", "-2")
	return p.do(p.l.settle)
}

// mayElect reports whether a node is one of the eligible leader replicas.
func (p *topic) mayElect(node int32) bool {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: p.name}}
	resp, err := req.RequestWith(p.l.Ctx, p.l.client)
	p.l.Must(err)
	return slices.Contains(resp.Topics[0].Partitions[0].EligibleLeaderReplicas, node)
}

var serial atomic.Int64

// settle waits until the running brokers have applied all changes. They do so in order, so a new topic shows that.
// It takes two, because a broker that gets several changes at once applies the topics before the configs.
func (l *unprivilegedLab) settle() error {
	for _, n := range slices.Repeat(l.Brokers(), 2) {
		if name := fmt.Sprint("alone-barrier-", serial.Add(1)); n.Running() {
			if err := l.CreateAssigned(l.Ctx, name, 1, []int32{n.NodeID()}, nil); err != nil {
				return err
			}
			if _, err := l.Admin().DeleteTopic(l.Ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// delete waits for the leader. That applies nothing else until it has deleted the remote segments, and would wait
// for minutes for a replica of the metadata topic that stops meanwhile.
func (p *topic) delete() *topic {
	return p.do(func() error { _, err := p.l.Admin().DeleteTopic(p.l.Ctx, p.name); return err }).do(p.l.settle)
}

func (p *topic) deleteRecords(before int64) *topic {
	return p.do(func() error { return p.l.DeleteRecords(p.l.Ctx, p.name, before) })
}

// newEpoch lets the second replica lead, and then the first again.
func (p *topic) newEpoch() *topic { return p.elect(p.replicas[1]).elect(p.replicas[0]) }

func (p *topic) elect(node int32) *topic {
	p.elected = true
	return p.do(func() error { return p.l.Elect(p.l.Ctx, node, p.name) })
}

func (p *topic) electUncleanly(node int32) *topic {
	return p.do(func() error {
		return cluster.Poll(p.l.Ctx, "an unclean election", func(ctx context.Context) error {
			_, _ = p.l.Admin().ElectLeaders(ctx, kadm.ElectLiveReplica, kadm.TopicsSet{p.name: {0: {}}})
			_, leader, err := p.l.LeaderEpoch(ctx, p.name)
			if err == nil && leader != node {
				err = fmt.Errorf("node %d leads", leader)
			}
			return err
		})
	}).reaches(codec.LatestTimestamp, 0)
}

func (p *topic) assign(replicas ...int32) *topic {
	return p.do(func() error {
		var req kadm.AlterPartitionAssignmentsReq
		req.Assign(p.name, 0, replicas)
		p.replicas = replicas
		return cluster.Reassign(p.l.Ctx, p.l.Admin(), req)
	})
}

func (p *topic) read() cluster.Delivered {
	p.l.T.Helper()
	d, err := p.l.ReadBoth(p.l.Ctx, p.name, 0)
	p.l.Must(err)
	return d
}

// remoteSegments returns the names of the topic's segments in remote storage.
func (p *topic) remoteSegments() (names []string) {
	_ = filepath.WalkDir(p.l.remote, func(path string, _ fs.DirEntry, _ error) error {
		if ok, _ := regexp.MatchString("/"+p.name+"(-0)?-[^/]{22}/.*\\.log$", path); ok {
			names = append(names, path)
		}
		return nil
	})
	return names
}

// localStart returns the first offset of the first segment on a node.
func (p *topic) localStart(node int32) int64 {
	p.l.T.Helper()
	folders := p.l.folders(node, p.name+"-0")
	if len(folders) != 1 {
		p.l.T.Fatalf("node %d has these folders of %s: %v", node, p.name, folders)
	}
	segments, _ := filepath.Glob(folders[0] + "/*.log")
	start, err := strconv.ParseInt(strings.TrimSuffix(filepath.Base(segments[0]), ".log"), 10, 64)
	p.l.Must(err)
	return start
}

// shapes build logs by the name of their topic.
type shapes map[string]func(*topic) *topic

func (l *unprivilegedLab) build(all shapes, prefix string, replicas ...int32) map[string]*topic {
	l.T.Helper()
	topics := map[string]*topic{}
	var mu sync.Mutex
	var builders sync.WaitGroup
	for name, shape := range all {
		builders.Go(func() {
			p := shape(l.topic(prefix+name, replicas...))
			mu.Lock()
			defer mu.Unlock()
			topics[name] = p
		})
	}
	builders.Wait()
	for _, p := range topics {
		p.must()
	}
	return topics
}

func names(topics map[string]*topic) (all []string) {
	for _, p := range topics {
		all = append(all, p.name)
	}
	return all
}

func (l *unprivilegedLab) deleteAll(topics map[string]*topic) {
	_, err := l.Admin().DeleteTopics(l.Ctx, names(topics)...)
	l.Must(cmp.Or(err, l.settle()))
}

// leadsRight is takesOver for a node whose replicas must become intact first.
func (l *unprivilegedLab) leadsRight(node int32, topics map[string]*topic) {
	l.T.Helper()
	l.Must(l.AwaitISR(l.Ctx, node, names(topics)...))
	l.intact(node, names(topics)...)
	l.takesOver(node, topics)
}

// takesOver lets a node lead. It must deliver what the leader before it did, keep the remote segments, and upload.
func (l *unprivilegedLab) takesOver(node int32, topics map[string]*topic) {
	l.T.Helper()
	before, segments := map[string]cluster.Delivered{}, map[string][]string{}
	for name, p := range topics {
		before[name], segments[name] = p.read(), p.remoteSegments()
	}
	l.Must(l.Elect(l.Ctx, node, names(topics)...))
	for name, p := range topics {
		if got := p.reaches(codec.LatestTimestamp, p.end).must().read(); !reflect.DeepEqual(got, before[name]) {
			l.T.Errorf("%s: node %d delivers\n%v\nand the leader before it\n%v", p.name, node, got, before[name])
		}
	}
	l.goesOn(topics)
	for name, p := range topics {
		now := p.remoteSegments()
		if lost := slices.DeleteFunc(segments[name], func(s string) bool { return slices.Contains(now, s) }); len(lost) > 0 || len(now) == 0 {
			l.T.Errorf("%s has %d remote segments, and has lost %v", p.name, len(now), lost)
		}
	}
}

// goesOn checks that the topics take writes, and upload them.
func (l *unprivilegedLab) goesOn(topics map[string]*topic) {
	l.T.Helper()
	var writers sync.WaitGroup
	for _, p := range topics {
		writers.Go(func() {
			p.write(7)
			p.reaches(codec.LatestTieredTimestamp, p.end-4)
		})
	}
	writers.Wait()
	for _, p := range topics {
		p.must()
	}
}

// traffic writes with acks=all to a new topic on the replicas, until the result is called. That checks that every
// acknowledged record is delivered.
func (l *unprivilegedLab) traffic(name string, replicas ...int32) (stop func() *topic) {
	p := l.topic(name, replicas...).write(10).uploaded(9).must()
	client := l.Connect(kgo.ProducerLinger(0))
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for p.err == nil {
			select {
			case <-done:
				return
			case <-l.Ctx.Done():
				return
			case <-time.After(200 * time.Millisecond):
				p.do(func() error { return p.writeWith(client, 1) })
			}
		}
	}()
	return func() *topic {
		l.T.Helper()
		close(done)
		<-ended
		if got := len(p.must().read().Committed); got != int(p.end) {
			l.T.Errorf("%s delivers %d of %d records", name, got, p.end)
		}
		return p
	}
}
