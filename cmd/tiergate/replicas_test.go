// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/stand"
)

func wantReplicas(t *testing.T, cluster *sim.Cluster, args []string, wantCode int, want ...string) {
	t.Helper()
	cluster.ServeFromFollowers()
	out, code := runCommand(t, append([]string{"replicas", "-b", cluster.Addresses()[0]}, args...)...)
	rest, found := out, true
	for i := 0; i < len(want) && found; i++ {
		_, rest, found = strings.Cut(rest, want[i])
	}
	if code != wantCode || !found {
		t.Errorf("exit code %d\n%s\nwant %d, and in this order\n%s", code, out, wantCode, strings.Join(want, "\n"))
	}
}

func TestReplicas(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	wantReplicas(t, cluster, nil, program.ExitOK,
		"Checked: offsets and leader epochs. The remote log of 7 partitions was not checked.\n21 replicas: 21 intact; 0 not in sync.\n")
	wantReplicas(t, cluster, []string{"-t", "sessions"}, program.ExitOK, "No topic with remote storage was found.\n")
	wantReplicas(t, cluster, []string{"-t", "order"}, program.ExitFault, `topic "order": UNKNOWN_TOPIC_OR_PARTITION`)

	damaged := tierlog.New(0)
	damaged.SetRemoteStorage(codec.RemoteStorageEnabled)
	damaged.Append(4200)
	damaged.Upload(4199)
	damaged.DeleteLocal(4200)
	damaged.LoseEpochs()
	damaged.Append(900)
	for _, err := range []error{cluster.MoveLeader("orders", 0, 0), cluster.SetReplica("orders", 0, 1, damaged)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	wantReplicas(t, cluster, []string{"-t", "ord*"}, program.ExitIncomplete,
		"PROBLEM: orders-0 on node 1 is damaged: it lacks the leader epochs from its log start 0 on. As leader it would delete remote data.\n",
		`'{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[0,2]}]}' | kafka-reassign-partitions.sh`,
		`'{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[0,2,1]}]}' | kafka-reassign-partitions.sh`, `
TOPIC   PARTITION  REPLICA      ROLE  IN SYNC    STATE  LOG START  LOCAL START   END  RECORDS BEHIND
orders          0        1  follower      yes  damaged          0         4200  5100             100
orders          0        0    leader      yes   intact          0         3000  5200               0
`, "9 replicas: 1 damaged, 8 intact; 0 not in sync.\n")
	wantReplicas(t, cluster, []string{"--json"}, program.ExitIncomplete,
		`{"topic":"orders","partition":0,"replica":1,"leader":0,"in_sync":true,"remote_log_checked":false,`+
			`"log_start":0,"local_log_start":4200,"end":5100,"lag":100,`+
			`"state":"damaged","damaged":true,"reason":"no_epochs","repair":{"without":[0,2],"restored":[0,2,1]},"next":[{"do":"run",`, `"state":"intact","damaged":false}`)

	if err := cluster.SetOutOfSync("orders", 0, 0, 2); err != nil {
		t.Fatal(err)
	}
	wantReplicas(t, cluster, []string{"-t", "orders"}, program.ExitIncomplete, "No intact replica is in sync, so do not remove it yet.", "when that one is in sync.\nWARNING: the remote log", "\n\nTOPIC", "2 not in sync")
}

func TestReplicasWithoutDescribeConfigs(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), DescribeConfigs: sim.DescribeConfigsDenied})
	wantReplicas(t, cluster, nil, program.ExitOK, "27 replicas: 27 intact; 0 not in sync.\n")
}

func TestReplicasReadThroughOneNode(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	wantReplicas(t, cluster, []string{"--node", "1", "--read", "--sample", "2"}, program.ExitOK,
		"the cluster has no topic __remote_log_metadata, so the brokers use another", "READ\nclicks ", " ok\norders ", " skipped\norders ", " -\npayments ", " ok\n",
		"The remote log of 7 partitions was not checked.\n7 replicas on node 1: 7 intact; 0 not in sync. Reads of remote storage: 2 ok, 0 failed, 1 skipped.\n")
	wantReplicas(t, cluster, []string{"-t", "clicks", "--read"}, program.ExitOK, "Remote storage was not read")
	wantReplicas(t, cluster, []string{"--node", "7"}, program.ExitFault, "node 7 is not in the broker list")
	wantReplicas(t, cluster, []string{"--sample", "0"}, program.ExitUsage, "invalid --sample 0")

	cluster.Kfake().ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.Kfake().KeepControl()
		return failedFetch(req, kerr.UnknownServerError), nil, cluster.Kfake().CurrentNode() == 1
	})
	wantReplicas(t, cluster, []string{"-t", "orders", "--read"}, program.ExitIncomplete,
		"PROBLEM: node 1 cannot read remote storage for 2 replicas, such as orders-0 at offset 0: UNKNOWN_SERVER_ERROR",
		"9 replicas: 2 unreadable, 7 intact; 0 not in sync. Reads of remote storage: 4 ok, 2 failed, 0 skipped.\n")
	wantReplicas(t, cluster, []string{"-t", "payments", "--read", "--json"}, program.ExitIncomplete,
		`"state":"unreadable","damaged":false,"reason":"read_fails","read":"failed","error":"offset 0: `, `"state":"intact","damaged":false,"read":"ok"}`)
}

func TestReplicasWarnsOfTheMetadataTopic(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Brokers: 1, Topics: append(sim.SampleTopics(), sim.Topic{
		Name: codec.RemoteLogMetadata, Partitions: []*tierlog.Log{tierlog.New(0)}, Configs: map[string]string{"retention.ms": "1000"},
	})})
	wantReplicas(t, cluster, []string{"-t", "clicks"}, program.ExitOK,
		"WARNING: __remote_log_metadata has a single replica in 1 of 1 partitions.", "WARNING: __remote_log_metadata has retention.ms=1000.", "1 intact")
	wantReplicas(t, cluster, nil, program.ExitIncomplete, "the metadata topic has no segment for the offsets 0 to 4199", "4 unknown, 3 intact")
}

func TestReplicasCannotReadTheMetadataTopic(t *testing.T) {
	t.Parallel()
	for cause, remedy := range map[*kerr.Error]string{
		kerr.RequestTimedOut:          "Run this command again.",
		kerr.TopicAuthorizationFailed: "Grant READ on __remote_log_metadata.",
	} {
		cluster := startSim(t, sim.Options{Brokers: 1, Topics: append(sim.SampleTopics(), sim.Topic{
			Name: codec.RemoteLogMetadata, Partitions: []*tierlog.Log{tierlog.New(0)},
		})})
		cluster.Kfake().Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Topic: codec.RemoteLogMetadata, Err: cause, Count: -1})
		wantReplicas(t, cluster, []string{"-t", "clicks"}, program.ExitIncomplete,
			"PROBLEM: the remote log of 1 partition could not be checked", cause.Message, remedy, "1 replica: 1 unknown;")
	}
}

func TestReplicasOfASilentBroker(t *testing.T) {
	t.Parallel()
	wake := make(chan struct{})
	defer close(wake)
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), OnRequest: func(node int32, frame []byte) {
		if node == 1 && codec.RequestKey(frame) == codec.KeyListOffsets {
			<-wake
		}
	}})
	wantReplicas(t, cluster, []string{"-t", "orders", "--timeout", "18s"}, program.ExitIncomplete,
		"PROBLEM: unknown state of 3 replicas on node 1: the broker does not respond", "unknown      unknown  unknown", "9 replicas: 3 unknown, 6 intact")
}

func TestWatchReplicas(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics()})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	out := &tables{most: 2, word: "3 replicas: 3 intact; 0 not in sync.\n\nTOPIC", stop: stop}
	args := []string{"replicas", "-b", cluster.Addresses()[0], "-t", "clicks", "--watch", "--every", "100ms"}
	if code := run(args, program.Stop{Soon: ctx, Now: ctx}, out, io.Discard); code != program.ExitOK || strings.Count(out.String(), "\nclicks ") != 6 {
		t.Errorf("exit code %d, want 0 and two tables\n%s", code, out)
	}
}

func TestWatchReadsTheMetadataOnce(t *testing.T) {
	t.Parallel()
	var reads atomic.Int32
	cluster := startSim(t, sim.Options{
		Brokers: 1, Topics: append(sim.SampleTopics(), sim.Topic{Name: codec.RemoteLogMetadata, Partitions: []*tierlog.Log{tierlog.New(0)}}),
		OnRequest: func(_ int32, frame []byte) {
			if codec.RequestKey(frame) == codec.KeyListOffsets && strings.Contains(string(frame), codec.RemoteLogMetadata) {
				reads.Add(1)
			}
		},
	})
	wantReplicas(t, cluster, []string{"-t", "clicks"}, program.ExitOK, "Checked: offsets, leader epochs and the remote log's metadata.")
	once := reads.Swap(0)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	out := &tables{most: 4, word: "and the remote log's metadata at ", stop: stop}
	args := []string{"replicas", "-b", cluster.Addresses()[0], "-t", "clicks", "--watch", "--every", "100ms"}
	if code := run(args, program.Stop{Soon: ctx, Now: ctx}, out, io.Discard); code != program.ExitOK || once == 0 || reads.Load() != once {
		t.Errorf("exit code %d after %d lookups in the metadata topic, want 0 after the %d of one table\n%s", code, reads.Load(), once, out)
	}
}

// A follower that Kafka has yet to build can still turn out damaged. One that only catches up has been checked.
func TestReplicasThatAreNotInSync(t *testing.T) {
	t.Parallel()
	const unverified = "NOT VERIFIED: Kafka is still building 1 replica, such as orders-0 on node 1."
	for name, c := range map[string]struct {
		fill func(*tierlog.Log)
		code int
		want []string
	}{
		"empty":                        {func(*tierlog.Log) {}, program.ExitIncomplete, []string{unverified, "1 building, 8 intact; 1 not in sync."}},
		"below the leader's local log": {func(l *tierlog.Log) { l.Append(2999) }, program.ExitIncomplete, []string{unverified}},
		"downloading the leader epochs": {func(l *tierlog.Log) {
			l.Append(3000)
			l.Upload(2999)
			l.DeleteLocal(3000)
			l.LoseEpochs()
		}, program.ExitIncomplete, []string{unverified}},
		"catching up": {func(l *tierlog.Log) { l.Append(3000) }, program.ExitOK, []string{"9 replicas: 9 intact; 1 not in sync."}},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
			follower := tierlog.New(0)
			follower.SetRemoteStorage(codec.RemoteStorageEnabled)
			c.fill(follower)
			err := errors.Join(cluster.MoveLeader("orders", 0, 0), cluster.SetReplica("orders", 0, 1, follower), cluster.SetOutOfSync("orders", 0, 1))
			if err != nil {
				t.Fatal(err)
			}
			wantReplicas(t, cluster, []string{"-t", "orders"}, c.code, c.want...)
			wantReplicas(t, cluster, []string{"-t", "orders", "--node", "2"}, program.ExitOK, "3 intact; 0 not in sync.")
			if c.code != program.ExitOK {
				wantReplicas(t, cluster, []string{"-t", "orders", "--json"}, c.code, `"state":"building","damaged":null,"reason":"no_epochs"`)
			}
		})
	}
}

func TestReplicasReadsAnotherReplicaAfterAReassignment(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	cluster.Kfake().ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return failedFetch(req, kerr.NotLeaderForPartition), nil, true // This applies to one request only.
	})
	wantReplicas(t, cluster, nil, program.ExitOK, "Remote storage has delivered a record through the nodes 0, 1, 2.\n", "21 intact")
}

// Without --read, each broker reads one record, and only a denial or a quota excuses a failure.
func TestReplicasReadsOneRecord(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		err   *kerr.Error
		reads int32
		code  int
		want  []string
	}{
		"readable": {nil, 1, program.ExitOK, []string{"Remote storage has delivered a record through the nodes 0, 1, 2.\n", "21 intact"}},
		"a wrong bucket": {kerr.UnknownServerError, 3, program.ExitIncomplete, []string{
			"PROBLEM: node 1 cannot read remote storage for 1 replica", "through the nodes 0, 2. It was not read through node 1.\n", "1 unreadable, 20 intact",
		}},
		"lost metadata": {kerr.OffsetOutOfRange, 3, program.ExitIncomplete, []string{"finds no metadata", "add --read --sample 21."}},
		"a failed disk": {kerr.KafkaStorageError, 1, program.ExitIncomplete, []string{
			"PROBLEM: unknown state of 1 replica on node 1: remote storage was not read: KAFKA_STORAGE_ERROR", "1 unknown, 20 intact",
		}},
		"a denial": {kerr.TopicAuthorizationFailed, 2, program.ExitOK, []string{
			"WARNING: remote storage was not read through node 1, so a wrong bucket or key would not be noticed: that needs READ", "21 intact",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var reads atomic.Int32
			cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
			cluster.Kfake().ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
				cluster.Kfake().KeepControl()
				if cluster.Kfake().CurrentNode() != 1 {
					return nil, nil, false
				}
				reads.Add(1)
				if c.err == nil {
					return nil, nil, false
				}
				return failedFetch(req, c.err), nil, true
			})
			wantReplicas(t, cluster, nil, c.code, c.want...)
			if got := reads.Swap(0); got != c.reads {
				t.Errorf("node 1 got %d Fetch requests, want %d", got, c.reads)
			}

			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			out := &tables{most: 3, word: "Remote storage has delivered a record through the nodes 0, ", stop: stop}
			run([]string{"replicas", "-b", cluster.Addresses()[0], "--watch", "--every", "100ms"}, program.Stop{Soon: ctx, Now: ctx}, out, io.Discard)
			want := c.reads
			if name == "a failed disk" {
				want *= 3 // A read without a result is repeated for each table.
			}
			if got := reads.Load(); got != want {
				t.Errorf("node 1 got %d Fetch requests for three tables, want %d\n%s", got, want, out)
			}
		})
	}
}

func failedFetch(req kmsg.Request, err *kerr.Error) kmsg.Response {
	resp, of := req.ResponseKind().(*kmsg.FetchResponse), req.(*kmsg.FetchRequest).Topics[0]
	resp.Topics = []kmsg.FetchResponseTopic{{Topic: of.Topic, TopicID: of.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{
		{Partition: of.Partitions[0].Partition, ErrorCode: err.Code},
	}}}
	return resp
}

// The election comes after the offsets were read, and before the uploads are looked up.
func TestReplicasDuringAnElection(t *testing.T) {
	t.Parallel()
	var cluster atomic.Pointer[sim.Cluster]
	var elected atomic.Bool
	cluster.Store(startSim(t, sim.Options{
		Topics: append(sim.SampleTopics(), sim.Topic{Name: codec.RemoteLogMetadata, Partitions: []*tierlog.Log{tierlog.New(0)}}),
		OnRequest: func(_ int32, frame []byte) {
			isLate := strings.Contains(string(frame), "unclean.leader.election.enable")
			if isLate && !elected.Swap(true) {
				if err := cluster.Load().MoveLeader("clicks", 0, 1); err != nil {
					t.Error(err)
				}
			}
		},
	}))
	wantReplicas(t, cluster.Load(), []string{"-t", "clicks"}, program.ExitOK, "the remote log's metadata.\n3 replicas: 3 intact")
	if !elected.Load() {
		t.Error("there was no election")
	}
}
