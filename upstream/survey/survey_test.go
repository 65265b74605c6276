// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
)

// cluster is the partition t-0 on simulated brokers, each with its own log.
type cluster struct {
	mu            sync.Mutex
	logs          map[int32]*tierlog.Log
	isr           []int32
	leader, epoch int32
	down, silent  int32
	// firstKept is the first record that is neither deleted nor expired.
	firstKept int64
	// Records below firstNew are two hours old, the others new. retention is retention.ms.
	firstNew  int64
	retention string
	// before runs before each ListOffsets, with their number so far.
	before   func(n int)
	requests int
	// configs has further configs of the topic; nil: they are denied.
	configs map[string]string
	// offline has a failed log directory. size is that of every local log.
	offline int32
	size    int64
	// edit changes each response.
	edit func(node int32, req kmsg.Request, resp kmsg.Response)
	// fetch responds to a Fetch of an offset.
	fetch func(node int32, offset int64) kmsg.FetchResponseTopicPartition
}

// usual has the log start 0, the epochs 0 to 2 from 0, 1000 and 2200, the local start 1200 and the end 3000.
func usual() *tierlog.Log {
	l := tierlog.New(0)
	l.SetRemoteStorage(codec.RemoteStorageEnabled)
	l.Append(1000)
	l.NewLeaderEpoch(1)
	l.Append(1200)
	l.NewLeaderEpoch(2)
	l.Append(800)
	l.Upload(2799)
	l.DeleteLocal(1200)
	return l
}

// withoutEpochs starts at 2800, and has the log start 0.
func withoutEpochs(records int64) *tierlog.Log {
	l := tierlog.New(2)
	l.SetRemoteStorage(codec.RemoteStorageEnabled)
	l.Append(2800)
	l.Upload(2799)
	l.DeleteLocal(2800)
	l.LoseEpochs()
	l.Append(records)
	return l
}

// local has all records locally. If lostAt is not 0, its epochs were lost when it ended there.
func local(lostAt int64) *tierlog.Log {
	l := tierlog.New(2)
	l.SetRemoteStorage(codec.RemoteStorageEnabled)
	l.Append(lostAt)
	l.LoseEpochs()
	l.Append(3000 - lostAt)
	return l
}

func (c *cluster) broker(id int32) kmsg.Requestor {
	return requestor(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		if id == c.silent {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		req.SetVersion(req.MaxVersion())
		resp := req.ResponseKind()
		switch resp := resp.(type) {
		case *kmsg.MetadataResponse:
			nodes := slices.Sorted(maps.Keys(c.logs))
			for _, node := range nodes {
				if node != c.down {
					resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: node})
				}
			}
			resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{
				{Leader: c.leader, LeaderEpoch: c.epoch, Replicas: nodes, ISR: c.isr, OfflineReplicas: []int32{c.down, c.offline}},
			}}}
		case *kmsg.ListOffsetsResponse:
			c.requests++
			c.before(c.requests)
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{
				c.listOffset(id, req.(*kmsg.ListOffsetsRequest)),
			}}}
		case *kmsg.DescribeConfigsResponse:
			of := kmsg.DescribeConfigsResponseResource{ResourceName: "t", Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "retention.ms", Value: &c.retention}}}
			for name, value := range c.configs {
				of.Configs = append(of.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
			}
			if c.configs == nil {
				of.ErrorCode, of.Configs = kerr.TopicAuthorizationFailed.Code, nil
			}
			resp.Resources = append(resp.Resources, of)
		case *kmsg.DescribeLogDirsResponse:
			resp.Dirs = []kmsg.DescribeLogDirsResponseDir{{Topics: []kmsg.DescribeLogDirsResponseDirTopic{
				{Topic: "t", Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{{Size: c.size}}},
			}}}
		case *kmsg.FetchResponse:
			got := c.fetch(id, req.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset)
			resp.Topics = []kmsg.FetchResponseTopic{{Topic: "t", Partitions: []kmsg.FetchResponseTopicPartition{got}}}
		case *kmsg.OffsetForLeaderEpochResponse:
			end := c.logs[id].EpochEndOffset(req.(*kmsg.OffsetForLeaderEpochRequest).Topics[0].Partitions[0].LeaderEpoch, -1)
			resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: end.EndOffset}}}}
		}
		if c.edit != nil {
			c.edit(id, req, resp)
		}
		return resp, nil
	})
}

func (c *cluster) listOffset(id int32, req *kmsg.ListOffsetsRequest) kmsg.ListOffsetsResponseTopicPartition {
	wanted := req.Topics[0].Partitions[0]
	if id == c.offline || req.ReplicaID == -1 && id != c.leader {
		return kmsg.ListOffsetsResponseTopicPartition{ErrorCode: kerr.NotLeaderForPartition.Code, Offset: -1}
	}
	if wanted.CurrentLeaderEpoch != c.epoch {
		return kmsg.ListOffsetsResponseTopicPartition{ErrorCode: tierlog.FencedLeaderEpoch, Offset: -1}
	}
	if wanted.Timestamp > time.Now().Add(-2*time.Hour).UnixMilli() {
		wanted.Timestamp = max(c.firstKept, c.firstNew)
	} else if wanted.Timestamp >= 0 {
		wanted.Timestamp = c.firstKept
	}
	got := c.logs[id].ListOffset(wanted.Timestamp, 0, req.ReplicaID, -1)
	return kmsg.ListOffsetsResponseTopicPartition{ErrorCode: got.ErrorCode, Offset: got.Offset, LeaderEpoch: got.Epoch}
}

// Each case changes three healthy replicas, of which node 1 leads.
func TestStates(t *testing.T) {
	const healthy = "intact, intact, intact"
	withoutOldRecords := func(retention string) func(*cluster) {
		return func(c *cluster) { c.logs[3].DeleteRecords(2200); c.firstNew, c.retention = 2200, retention }
	}
	allLocal := func(configs map[string]string) func(*cluster) {
		return func(c *cluster) {
			c.logs, c.configs = map[int32]*tierlog.Log{1: local(0), 2: local(0), 3: local(1200)}, configs
		}
	}
	rolledElsewhere := func(retention string, size int64) func(*cluster) {
		return func(c *cluster) { c.logs[3].DeleteRecords(400); c.configs["retention.bytes"], c.size = retention, size }
	}
	for name, c := range map[string]struct {
		change func(c *cluster)
		want   string
	}{
		"healthy":   {func(*cluster) {}, healthy},
		"no epochs": {func(c *cluster) { c.logs[3] = withoutEpochs(200) }, "intact, intact, damaged no_epochs"},
		"no epochs, and not in sync": {
			func(c *cluster) { c.logs[3], c.isr = withoutEpochs(100), []int32{1, 2} }, "intact, intact, damaged no_epochs",
		},
		"no epochs, empty and in sync":     {func(c *cluster) { c.logs[3] = withoutEpochs(0) }, "intact, intact, damaged no_epochs"},
		"a leader without epochs":          {func(c *cluster) { c.logs[1] = withoutEpochs(200) }, "damaged no_epochs, intact, intact"},
		"no epochs, and a local log":       {func(c *cluster) { c.logs[3], c.configs = local(1200), nil }, "intact, intact, damaged no_epochs"},
		"no epochs, and all logs local":    {allLocal(map[string]string{remoteStorageEnable: "true"}), "intact, intact, damaged no_epochs"},
		"no epochs, and no remote storage": {allLocal(map[string]string{remoteStorageEnable: "false"}), healthy},
		"no epochs, and a denied config":   {allLocal(nil), "intact, intact, unknown no_config"},
		"no epochs, and a log start that lags": {
			func(c *cluster) { c.logs[3] = local(1200); c.logs[1].DeleteRecords(1200) }, "intact, intact, unknown changing",
		},
		"no epochs, until the log start has risen": {func(c *cluster) {
			c.logs[3] = local(1200)
			c.logs[1].DeleteRecords(1200)
			time.AfterFunc(time.Millisecond, func() { c.mu.Lock(); c.logs[3].DeleteRecords(1200); c.mu.Unlock() })
		}, healthy},
		"no epochs, and an election between all readings": {func(c *cluster) {
			c.logs[3] = withoutEpochs(200)
			for _, after := range []time.Duration{500 * time.Millisecond, 1500 * time.Millisecond} {
				time.AfterFunc(after, func() { c.mu.Lock(); c.epoch++; c.mu.Unlock() })
			}
		}, "intact, intact, unknown changing"},
		"offline":                    {func(c *cluster) { c.offline = 2 }, "intact, unknown offline, intact"},
		"past retention.bytes":       {rolledElsewhere("1000", 1000), healthy},
		"within retention.bytes":     {rolledElsewhere("1001", 1000), "intact, intact, suspect start_above_leader"},
		"retention.bytes was lifted": {rolledElsewhere("-1", 1000), "intact, intact, suspect start_above_leader"},
		"being built": {
			func(c *cluster) { c.logs[3], c.isr = withoutEpochs(0), []int32{1, 2} }, "intact, intact, building no_epochs",
		},
		"built during the survey": {func(c *cluster) {
			c.logs[3] = withoutEpochs(0)
			time.AfterFunc(time.Millisecond, func() { c.mu.Lock(); c.logs[3] = usual(); c.mu.Unlock() })
		}, healthy},
		"no epochs of deleted records": {func(c *cluster) {
			c.logs[3] = withoutEpochs(200)
			c.logs[1].DeleteRecords(2800)
		}, healthy},
		"empty": {func(c *cluster) {
			for _, l := range c.logs {
				l.DeleteRecords(3000)
			}
		}, healthy},
		"truncated": {func(c *cluster) { c.logs[3].DeleteRecords(2200) }, "intact, intact, damaged start_above_leader"},
		"truncated, and no records since the election": {func(c *cluster) {
			c.edit = func(node int32, _ kmsg.Request, resp kmsg.Response) { // it is empty at 2200
				if got, ok := resp.(*kmsg.ListOffsetsResponse); ok && node == 3 {
					got.Topics[0].Partitions[0].Offset, got.Topics[0].Partitions[0].LeaderEpoch = 2200, -1
				}
			}
		}, "intact, intact, damaged start_above_leader"},
		"a log start that lags":      {func(c *cluster) { c.logs[1].DeleteRecords(400) }, healthy},
		"a leader that lags":         {func(c *cluster) { c.logs[3].DeleteRecords(2200); c.firstKept = 2200 }, healthy},
		"expired records":            {withoutOldRecords("3600000"), healthy},
		"old ones that are retained": {withoutOldRecords("10800000"), "intact, intact, damaged start_above_leader"},
		"retained for ever":          {withoutOldRecords("-1"), "intact, intact, damaged start_above_leader"},
		"above, for another cause":   {func(c *cluster) { c.logs[3].DeleteRecords(400) }, "intact, intact, suspect start_above_leader"},
		"records are deleted all the time": {func(c *cluster) {
			c.before = func(n int) {
				for _, l := range c.logs {
					l.DeleteRecords(int64(n) * 100)
				}
			}
		}, healthy},
		"the leader changes": {func(c *cluster) {
			c.logs[3] = withoutEpochs(200)
			c.before = func(n int) {
				if n == 5 {
					c.leader, c.epoch = 2, 3
				}
			}
		}, "intact, intact, damaged no_epochs"},
		"the leader changes all the time": {
			func(c *cluster) { c.before = func(int) { c.epoch++ } }, "unknown no_offsets, unknown no_offsets, unknown no_offsets",
		},
		"silent": {func(c *cluster) { c.silent, c.logs[3] = 2, withoutEpochs(200) }, "intact, unknown no_offsets, damaged no_epochs"},
		"no leader": {func(c *cluster) {
			c.down, c.leader = 1, -1
			c.logs[3].DeleteRecords(2200)
		}, "unknown no_offsets, intact, unknown no_leader"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				of := newCluster()
				c.change(of)
				if got := of.states(t, t.Context()); got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
			})
		})
	}
}

func newCluster() *cluster {
	return &cluster{
		logs: map[int32]*tierlog.Log{1: usual(), 2: usual(), 3: usual()}, isr: []int32{1, 2, 3}, leader: 1, epoch: 2,
		before: func(int) {}, configs: map[string]string{remoteStorageEnable: "true"},
	}
}

func (c *cluster) states(t *testing.T, ctx context.Context) string {
	return c.statesWith(t, ctx, Options{})
}

func (c *cluster) statesWith(t *testing.T, ctx context.Context, opts Options) string {
	all, err := newSurvey(c.broker(1), c.broker, opts).take(ctx, []string{"t"})
	if err != nil {
		t.Fatal(err)
	}
	return statesOf(all[0])
}

func statesOf(p *Partition) string {
	var states []string
	for _, r := range p.Replicas {
		states = append(states, strings.Join(strings.Fields(fmt.Sprint(r.State, " ", r.Reason, " ", r.Read)), " "))
	}
	return strings.Join(states, ", ")
}

func TestFindingThatIsNotConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.logs[3] = withoutEpochs(200)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if got, want := c.states(t, ctx), "intact, intact, unknown changing"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// The leader's log start is read last, so deletions make no follower suspect, and one reading is enough.
func TestDeletionsNeedNoSecondReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.before = func(n int) {
			for _, l := range c.logs {
				l.DeleteRecords(int64(n) * 100)
			}
		}
		const oneReading = (1 + 3) * 3 // the check of the node id and three timestamps, for each replica
		if got, want := c.states(t, t.Context()), "intact, intact, intact"; got != want || c.requests != oneReading {
			t.Errorf("got %s after %d requests, want %s after %d", got, c.requests, want, oneReading)
		}
	})
}

func TestRepair(t *testing.T) {
	f := func(want Repair, replicas ...*Replica) {
		t.Helper()
		for i, r := range replicas {
			r.Node = int32(i + 1)
		}
		if got, ok := (&Partition{Replicas: replicas}).Repair(); !reflect.DeepEqual(got, want) || ok != (want.Without != nil) {
			t.Errorf("got %v, %t, want %v", got, ok, want)
		}
	}
	in, out := func(s State) *Replica { return &Replica{State: s, InSync: true} }, func(s State) *Replica { return &Replica{State: s} }
	f(Repair{[]int32{2, 3}, []int32{2, 3, 1}}, in(Damaged), in(Intact), in(Intact))
	f(Repair{[]int32{4, 2}, []int32{4, 2, 3, 1}}, in(Damaged), in(Unknown), out(Intact), in(Intact))
	f(Repair{}, in(Damaged), out(Intact), in(Suspect))
	f(Repair{}, in(Intact), out(Building))
	f(Repair{})
}

// If each error wrapped the ones before it, their text would take time that grows with the square of the topics.
func TestErrorsOfManyTopicsAreFlat(t *testing.T) {
	const topics = 1000
	resp := &kmsg.MetadataResponse{Topics: slices.Repeat([]kmsg.MetadataResponseTopic{{Topic: new("t"), ErrorCode: kerr.TopicAuthorizationFailed.Code}}, topics)}
	cluster := requestor(func(context.Context, kmsg.Request) (kmsg.Response, error) { return resp, nil })
	_, err := newSurvey(cluster, nil, Options{}).take(t.Context(), []string{"t"})
	if joined, ok := err.(interface{ Unwrap() []error }); !ok || len(joined.Unwrap()) != topics {
		t.Errorf("got a %T, want a list of %d errors", err, topics)
	}
}
