// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package until_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/inspect/offsets"
	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/stand"
)

const (
	finished, deleted = tierlog.CopySegmentFinished, tierlog.DeleteSegmentStarted
	allUploaded       = `^Remote storage has all records`
)

func TestWaitsForTheTargetAlone(t *testing.T) {
	t.Parallel()
	for _, version := range []sim.Version{sim.Kafka38, sim.Kafka39, sim.Kafka43} {
		b := newBed(t, version, topicOf("orders", logOf(100, 504), logOf(0, 0)), topicOf("sessions", tierlog.New(0)))
		r := b.start(only()).await(`for 404 records \(about .*B\) in 1 partition\n`)
		b.update(func(l *tierlog.Log) { l.Append(1000) })
		stand.Must(t, b.MoveLeader("orders", 0, 1))
		b.upload(503)
		b.awaitRounds(5)
		r.await(`the target of 2 partitions is the log end`)
		b.upload(504)
		r.want(0, `^Remote storage has all records of 2 partitions, from the log start up to the log end at the start of this command\.\n`+
			`Left out: 1 topic without remote storage\.\nThe proof is Kafka's own record .* replicas --read, .*\n`+
			`This result does not permit a wipe by itself\. .* intact replica .* deleting a topic deletes its uploads\.\n`)
	}
}

func TestJSON(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Kafka41, topicOf("orders", logOf(100, 100)), topicOf("sessions", tierlog.New(0)))
	r := b.start(&offsets.Options{Topic: []string{"*"}, JSON: true})
	r.want(4, `^{"topic":"orders","partition":0,"topic_id":"[\w-]{22}","leader_epoch":1,"target":100,"target_is":"log_end",`+
		`"log_start":0,"uploaded_to":100,"records_pending":0,"result":"uploaded"}\n`+
		`{"topic":"sessions",.*"records_pending":null,"result":"impossible","cause":"no_remote_storage","finding":"the topic has no remote storage"}\n$`)
	if !strings.Contains(r.notes.String(), "1 partition cannot finish. Proven to be uploaded: 1 of 2 partitions.\n") {
		t.Errorf("standard error lacks the result:\n%s", &r.notes)
	}
}

func TestTargets(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Kafka41, topicOf("orders", logOf(100, 200)))
	before := func(millis int64) *offsets.Options {
		opts := only()
		opts.Before.Time = time.UnixMilli(millis).UTC() // In the simulation, a record's timestamp is its offset.
		return opts
	}
	b.start(before(100)).want(0, `up to the first offset at 1970-01-01T00:00:00Z\.`)
	b.start(before(101)).await(`for 1 record \(`).stop()
	b.start(before(5000)).await(`for 100 records \(`).stop()

	b.upload(200)
	b.update(func(l *tierlog.Log) {
		l.SetHighWatermark(200)
		l.Append(7)
	})
	b.start(only()).wantPending(`orders-0: the high watermark stands at offset 200(?s:.*)Bring back the replicas`)
	b.Kfake().Fault(kfake.Fault{
		Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.ClusterAuthorizationFailed, Count: -1,
		When: func(req kmsg.Request) bool { return req.(*kmsg.ListOffsetsRequest).ReplicaID != -1 },
	})
	b.start(only()).want(0, `up to the high watermark .*\nThe high watermark was used, because this user may not request the log end\.`)
}

func TestTimeIsUp(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Kafka41, topicOf("orders", logOf(100, 200)))
	b.start(&offsets.Options{Timeout: 4 * time.Second}).want(5, `^The time is up after 4s \(--timeout\)\. Proven to be uploaded: 0 of 1 partition\. Pending: `)
}

// otherHistory is an unclean election of a replica that had the offsets below keep, and has grown to end.
func otherHistory(keep, end int64) func(*tierlog.Log) {
	return func(l *tierlog.Log) {
		epoch := l.LeaderEpoch() + 1
		*l = *logOf(0, keep)
		l.NewLeaderEpoch(epoch)
		l.Append(end - keep)
	}
}

// The log has the offsets below 200, of which those below 100 are uploaded.
func TestChangesDuringTheWait(t *testing.T) {
	t.Parallel()
	update := func(change func(*tierlog.Log)) func(*bed) { return func(b *bed) { b.update(change) } }
	for name, c := range map[string]struct {
		change func(*bed)
		code   int
		want   string
	}{
		"truncated":              {update(otherHistory(150, 150)), 4, `Cause truncated, 1 partition:\n  orders-0: the log was truncated to offset 150, below the target 200\.`},
		"truncated and refilled": {update(otherHistory(150, 300)), 4, `offset 199 had the leader epoch 0, and now has 2\.`},
		"pending records deleted": {
			update(func(l *tierlog.Log) { l.DeleteRecords(200) }), 4, `Cause deleted, .*\n.*the offsets 100 to 199 were pending at the start`,
		},
		"uploaded records deleted": {func(b *bed) {
			b.update(func(l *tierlog.Log) { l.DeleteRecords(100) })
			b.upload(200)
		}, 0, allUploaded},
		"restart of the leader": {func(b *bed) {
			b.update(func(l *tierlog.Log) { l.Restart(5) })
			b.CloseConnections()
			b.awaitRounds(5)
			b.upload(200)
		}, 0, allUploaded},
		"remote storage off": {update(func(l *tierlog.Log) { l.SetRemoteStorage(codec.RemoteStorageDisabled) }), 4, `Cause no_remote_storage`},
		"topic deleted":      {func(b *bed) { stand.Must(b.t, b.Kfake().DeleteTopic("orders")) }, 4, `Cause topic_deleted`},
		"topic created again": {func(b *bed) {
			unseen := b.deny(kmsg.Metadata, "orders", kerr.LeaderNotAvailable)
			stand.Must(b.t, b.Kfake().DeleteTopic("orders"))
			stand.Must(b.t, b.AddTopics(topicOf("orders", logOf(200, 200))))
			stand.Must(b.t, b.RecordUploads())
			unseen.Remove()
		}, 4, `Cause topic_recreated, .*\n  orders-0: the topic was deleted and created again\.`},
		"the metadata topic loses a deletion": {func(b *bed) {
			unseen := b.deny(kmsg.ListOffsets, codec.RemoteLogMetadata, kerr.NotLeaderForPartition)
			b.awaitRounds(5)
			b.write([]byte("skipped"))
			stand.Must(b.t, b.Kfake().DeleteRecords(codec.RemoteLogMetadata, 0, 3))
			b.upload(200)
			unseen.Remove()
		}, 5, `has lost its first records, and shows no segment for offset 0\.`},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t, sim.Kafka41, topicOf("orders", logOf(100, 200)))
			r := b.start(only("orders")).await(`for 100 records`)
			c.change(b)
			r.want(c.code, c.want)
		})
	}
}

// A partition that was uploaded early must still be so when the last one finishes.
func TestProofsAreRepeated(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Kafka41, topicOf("orders", logOf(0, 100), logOf(0, 50)))
	first := b.segment(0, 0, 100)
	b.record(first, finished)
	r := b.start(only()).await(`for 50 records`)
	b.update(func(l *tierlog.Log) { l.Upload(99) })
	last := b.segment(0, 0, 50)
	last.Partition = 1
	b.write(first.Update(deleted))
	b.record(last, finished)
	r.want(4, `orders-0: the remote log has a gap at offset 0, and Kafka uploads nothing below offset 100`)
}

// The log has the offsets below 200. Its leader counts all of them as uploaded, whatever the metadata topic says.
func TestStatesAtTheStart(t *testing.T) {
	t.Parallel()
	complete := func(b *bed) { b.record(b.segment(0, 0, 200), finished) }
	after := func(change func(*bed)) func(*bed) {
		return func(b *bed) {
			complete(b)
			change(b)
		}
	}
	for name, c := range map[string]struct {
		setUp func(*bed)
		code  int
		want  string
	}{
		"complete": {complete, 0, allUploaded},
		"a gap": {func(b *bed) {
			b.record(b.segment(0, 0, 50), finished)
			b.record(b.segment(0, 51, 200), finished)
		}, 4, `^1 partition cannot finish\..*\nCause gap, .*\n.*a gap at offset 50,`},
		"a copy that never finished": {func(b *bed) {
			b.record(b.segment(0, 0, 50), finished)
			b.record(b.segment(0, 50, 100))
			b.record(b.segment(0, 100, 200), finished)
		}, 4, `a gap at offset 50,`},
		"deleted from the disk alone": {func(b *bed) {
			b.record(b.segment(0, 0, 50), finished)
			b.update(func(l *tierlog.Log) { l.DeleteLocal(80) })
		}, 4, `a gap at offset 50, and Kafka uploads nothing below offset 80`},
		"remote storage was off": {func(b *bed) { b.record(b.segment(0, 0, 200), finished, deleted) }, 4, `a gap at offset 0,`},
		"an earlier deletion": {func(b *bed) {
			b.record(b.segment(0, 0, 100), finished, deleted)
			b.record(b.segment(0, 150, 200), finished)
			b.update(func(l *tierlog.Log) { l.DeleteRecords(150) })
		}, 0, allUploaded},
		"a segment with lost records": {after(func(b *bed) {
			b.update(otherHistory(150, 200))
			b.record(b.segment(2, 150, 200), finished)
		}), 4, `Cause diverged_segment`},
		"a leader without epochs": {after(func(b *bed) { b.update((*tierlog.Log).LoseEpochs) }), 5, `Cause no_epochs`},
		"an unused metadata topic": {
			func(*bed) {}, 5, `^tiergate cannot tell .*\nCause other_manager, .*\n.*shows none of the leader's uploads`,
		},
		"an unreadable record": {after(func(b *bed) { b.write([]byte{9}) }), 5, `Cause metadata_unusable, .*\n.*cannot be read`},
		"no READ on the metadata topic": {
			after(func(b *bed) { b.deny(kmsg.Fetch, "", kerr.TopicAuthorizationFailed) }), 5, `this user needs READ on __remote_log_metadata\.`,
		},
		"no DESCRIBE_CONFIGS": {after(func(b *bed) { b.SetDescribeConfigs(sim.DescribeConfigsDenied) }), 0, allUploaded},
		"a hidden topic": {after(func(b *bed) {
			stand.Must(b.t, b.AddTopics(topicOf("payments", logOf(0, 10))))
			b.deny(kmsg.Metadata, "payments", kerr.TopicAuthorizationFailed)
		}), 5, `needs DESCRIBE on these topics: payments\.`},
		"topics may be hidden": {after(func(b *bed) {
			b.deny(kmsg.Metadata, "tiergate-probe", kerr.TopicAuthorizationFailed)
			b.deny(kmsg.DescribeLogDirs, "", kerr.ClusterAuthorizationFailed)
		}), 5, `^tiergate cannot tell .* 1 of 1 partition\.\nACLs may hide topics\.`},
		"no tiered topic": {
			func(b *bed) { b.update(func(l *tierlog.Log) { l.SetRemoteStorage(codec.RemoteStorageDisabled) }) },
			5, `^No topic has remote storage, so nothing is proven\.\nLeft out: 1 topic`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBedWithoutMetadata(t, sim.Options{Topics: []sim.Topic{topicOf("orders", logOf(0, 200))}})
			stand.Must(t, b.RecordUploads())
			b.update(func(l *tierlog.Log) { l.Upload(199) })
			c.setUp(b)
			b.start(only()).want(c.code, c.want)
		})
	}
}

func TestWhatTheClusterLacks(t *testing.T) {
	t.Parallel()
	uploaded := func() []sim.Topic { return []sim.Topic{topicOf("orders", logOf(100, 100))} }
	b := newBedWithoutMetadata(t, sim.Options{Topics: uploaded()})
	b.start(only()).want(5, `has no topic __remote_log_metadata, so the brokers use another metadata manager`)
	b.start(only("nothing")).want(1, `topic "nothing": UNKNOWN_TOPIC_OR_PARTITION`)
	b.deny(kmsg.Metadata, "orders", kerr.TopicAuthorizationFailed)
	b.start(only("orders")).want(5, `needs DESCRIBE on these topics: orders\.`)

	// An earlier manager has left the topic.
	other := kfake.BrokerConfigs(map[string]string{codec.MetadataManagerClass: "com.example.Manager"})
	b = newBedWithoutMetadata(t, sim.Options{Topics: uploaded(), Kfake: []kfake.Opt{other}})
	stand.Must(t, b.RecordUploads())
	b.start(only()).want(5, `the brokers use another metadata manager, com\.example\.Manager\.`)

	disabled := topicOf("orders", logOf(100, 100))
	disabled.Configs = map[string]string{"remote.log.copy.disable": "true"}
	b = newBed(t, sim.Kafka41, disabled, topicOf("new", logOf(0, 5)))
	b.start(only("orders")).want(0, allUploaded)
	b.update(func(l *tierlog.Log) { l.Append(1) })
	b.start(only("orders")).want(4, `Cause copy_disabled, .*\n  orders-0: copying is disabled`)
	b.SetDescribeConfigs(sim.DescribeConfigsDenied)
	b.start(only("new")).want(5, `needs DESCRIBE_CONFIGS to see whether the topic has remote storage`)
}

// A new leader can have a log start below the segments that retention has deleted.
func TestNewLeaderRaisesItsLogStart(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Kafka41, topicOf("orders", logOf(0, 200)))
	b.record(b.segment(0, 0, 100), finished, deleted)
	b.record(b.segment(0, 100, 200), finished)
	r := b.start(only()).await(`a new leader may still raise`)
	b.update(func(l *tierlog.Log) { l.DeleteRecords(100) })
	r.want(0, allUploaded)
}

// The epochs of the leader decide which segments count, however many it has.
func TestRandomEpochs(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	logs := make([]*tierlog.Log, 40)
	var pending int64
	for i := range logs {
		log := logOf(0, 0)
		for range random.IntN(8) {
			log.NewLeaderEpoch(log.LeaderEpoch() + 1 + random.Int32N(3))
			log.Append(random.Int64N(3) * 10)
		}
		log.DeleteRecords(random.Int64N(log.LogEnd()/2 + 1))
		log.Upload(random.Int64N(log.LogEnd()+1) - 1)
		pending += log.LogEnd() - max(log.LogStart(), log.HighestRemote()+1)
		logs[i] = log
	}
	b := newBed(t, sim.Kafka41, topicOf("orders", logs...))
	r := b.start(only()).await(fmt.Sprintf(`for %d records`, pending))
	// Unlike a broker, the simulation raises -5 before it records the upload.
	unseen := b.deny(kmsg.ListOffsets, "orders", kerr.NotLeaderForPartition)
	for i := range logs {
		stand.Must(t, b.Update("orders", int32(i), func(l *tierlog.Log) { l.Upload(l.LogEnd() - 1) }))
	}
	stand.Must(t, b.RecordUploads())
	unseen.Remove()
	r.want(0, allUploaded)
}

func TestObstacles(t *testing.T) {
	t.Parallel()
	for want, setUp := range map[string]func(*bed){
		`Cause copying, .*\n  orders-0: node 0 has been copying the segment at offset 100 since 2027-01-15T08:00:00Z\.`: func(b *bed) {
			b.record(b.segment(0, 100, 150))
		},
		`Cause copies_fail, .*\n.*node 0 has failed to copy the segment at offset 100, 2 times so far(?s:.*)Search the leader's log`: func(b *bed) {
			b.record(b.segment(0, 100, 150), deleted)
			b.record(b.segment(0, 100, 150), deleted)
		},
		`Cause open_transaction, .*\n.*a transaction is open since offset 200(?s:.*)commit or abort`: func(b *bed) {
			b.update(func(l *tierlog.Log) {
				l.SetLastStableOffset(200)
				l.Append(10)
			})
		},
		`Cause not_started, .*\n.*node 0 has not found its earlier uploads yet`: func(b *bed) {
			b.update(func(l *tierlog.Log) { l.Restart(5) })
		},
		`an unknown number of records in 1 partition\.?\nCause unavailable, .*\n.*its offsets cannot be read: KAFKA_STORAGE_ERROR`: func(b *bed) {
			b.deny(kmsg.ListOffsets, "orders", kerr.KafkaStorageError)
		},
	} {
		b := newBed(t, sim.Kafka41, topicOf("orders", logOf(100, 200)))
		setUp(b)
		if out := b.start(only()).wantPending(want); strings.Contains(out, "kafka-configs.sh") {
			t.Errorf("want no change of the settings:\n%s", out)
		}
	}
}

// commandsIn returns the lines that are to be copied, without their guards and addresses.
func commandsIn(out string) string {
	var commands []string
	for _, line := range regexp.MustCompile(`(?m)^    (?:kafka-topics.sh .*TopicId.* && )?(.*)$`).FindAllStringSubmatch(out, -1) {
		commands = append(commands, regexp.MustCompile(` (-b|--bootstrap-server) \S+`).ReplaceAllString(line[1], ""))
	}
	return strings.Join(commands, "\n")
}

func TestCommandsForAQuietTopic(t *testing.T) {
	t.Parallel()
	const read, alter = "tiergate replicas --read --topic orders\n", "kafka-configs.sh --alter --topic orders "
	const cost = `1\. A low local retention .* deletes the topic's uploaded segments from the disks`
	for name, c := range map[string]struct {
		configs        map[string]string
		text, commands string
	}{
		"inherited settings": {nil, cost, read + alter + "--add-config local.retention.ms=1\n" + alter + "--delete-config local.retention.ms"},
		"a delay": {
			map[string]string{"local.retention.ms": "7200000", "remote.copy.lag.ms": "60000", "remote.copy.lag.bytes": "-1"},
			cost,
			read + alter + "--add-config local.retention.ms=1,remote.copy.lag.ms=0\n" + alter + "--add-config local.retention.ms=7200000,remote.copy.lag.ms=60000",
		},
		"lowered already": {map[string]string{"local.retention.ms": "1"}, `orders has local.retention.ms=1, so Kafka closes`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			topic := topicOf("orders", logOf(100, 200), logOf(50, 50))
			topic.Configs = c.configs
			b := newBed(t, sim.Kafka41, topic)
			if got := commandsIn(b.start(only()).wantPending(`only the active segment remains(?s:.*)` + c.text)); got != c.commands {
				t.Errorf("the commands are\n%s\nwant\n%s", got, c.commands)
			}

			r := b.start(only()).await(c.text)
			b.upload(200)
			if got, want := commandsIn(r.want(0, allUploaded)), c.commands[strings.LastIndex(c.commands, "\n")+1:]; got != want {
				t.Errorf("the commands at the end are\n%s\nwant\n%s", got, want)
			}
		})
	}
}

// `replicas --read` exits with 0 without a read while the disks have all segments, even if the bucket is empty.
func TestUntestedStorageIsNamed(t *testing.T) {
	t.Parallel()
	trimmed := logOf(100, 200)
	trimmed.DeleteLocal(100)
	b := newBed(t, sim.Kafka41, topicOf("orders", logOf(100, 200)), topicOf("trimmed", trimmed))
	b.start(only()).wantPending(`--topic orders,trimmed\n2\. THAT TEST CANNOT READ REMOTE STORAGE for orders, because(?s:.*)3\. This lowers`)
}

func TestLowRetentionOfAnEarlierRunIsNamed(t *testing.T) {
	t.Parallel()
	topic := topicOf("orders", logOf(200, 200))
	topic.Configs = map[string]string{"local.retention.ms": "1"}
	newBed(t, sim.Kafka41, topic).start(only()).want(0, `local.retention.ms=1 only to finish orders, restore the old value now`)
}

// Closed segments may wait for the delay, so the local retention stays as it is.
func TestDelayIsLiftedFirst(t *testing.T) {
	t.Parallel()
	topic := topicOf("orders", logOf(100, 200))
	topic.Configs = map[string]string{"remote.copy.lag.ms": "-1", "remote.copy.lag.bytes": "-1"}
	b := newBed(t, sim.Kafka41, topic)
	b.deny(kmsg.DescribeLogDirs, "", kerr.ClusterAuthorizationFailed)
	out := b.start(only()).wantPending(`their size needs DESCRIBE on the cluster(?s:.*)Cause delayed(?s:.*)This lifts the delay`)
	const alter = "kafka-configs.sh --alter --topic orders --add-config remote.copy.lag.ms="
	if got, want := commandsIn(out), alter+"0\n"+alter+"-1"; got != want {
		t.Errorf("the commands are\n%s\nwant\n%s", got, want)
	}
}

// Only the active segment of orders-0 is pending, and orders-1 has reached its target.
func TestCommandsAreWithheld(t *testing.T) {
	t.Parallel()
	replica := func(change func(*tierlog.Log)) func(*bed) {
		return func(b *bed) {
			log := logOf(100, 200)
			change(log)
			stand.Must(b.t, b.SetReplica("orders", 0, 1, log))
		}
	}
	for name, c := range map[string]struct {
		setUp func(*bed)
		want  string
	}{
		"a damaged replica": {replica(func(l *tierlog.Log) {
			l.DeleteLocal(100)
			l.LoseEpochs()
			l.Append(1)
		}), `the replica of orders-0 on node 1 is damaged`},
		"a higher log start": {replica(func(l *tierlog.Log) { l.DeleteRecords(50) }), `the replica of orders-0 on node 1 is (suspect|damaged)`},
		"a stale -5":         {replica(func(l *tierlog.Log) { l.Upload(150) }), `the replica of orders-0 on node 1 is suspect`},
		"an upload of another history": {
			func(b *bed) { b.record(b.segment(7, 300, 400), finished) }, `orders-0 is not proven to be uploaded up to its active segment`,
		},
		"failing copies beyond the target": {func(b *bed) {
			stand.Must(b.t, b.MoveLeader("orders", 1, 0))
			stand.Must(b.t, b.Update("orders", 1, func(l *tierlog.Log) { l.Append(100) }))
			failed := b.segment(0, 160, 200)
			failed.Partition = 1
			b.record(failed, deleted)
		}, `orders-1 is not proven to be uploaded up to its active segment`},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t, sim.Kafka41, topicOf("orders", logOf(100, 200), logOf(160, 160)))
			c.setUp(b)
			opts := only()
			opts.Before.Time = time.UnixMilli(160)
			r := b.start(opts)
			r.wantPending(`tiergate prints no commands that close the active segments of orders, because ` + c.want)
			if commands := commandsIn(r.notes.String() + r.out.String()); commands != "" {
				t.Errorf("want no command:\n%s", commands)
			}
		})
	}
}

func TestKafka36ClosesOnlyAtAWrite(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Kafka38, topicOf("orders", logOf(100, 200)))
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), b.client)
	stand.Must(t, err)
	for i, api := range versions.ApiKeys {
		if api.ApiKey == kmsg.Fetch.Int16() {
			versions.ApiKeys[i].MaxVersion = 15
		}
	}
	b.Kfake().ControlKey(kmsg.ApiVersions.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.Kfake().KeepControl()
		resp := *versions
		resp.Version = req.GetVersion()
		return &resp, nil, req.GetVersion() == versions.Version
	})
	if out := b.start(only()).wantPending(`Kafka 3\.6 closes a segment only at a write\.`); commandsIn(out) != "" {
		t.Errorf("want no command:\n%s", out)
	}
}

func TestLongWaitReadsEachRecordOnce(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Kafka41, topicOf("orders", logOf(100, 200)))
	metadata := b.Kfake().TopicInfo(codec.RemoteLogMetadata).TopicID
	var mu sync.Mutex
	var fetched []int64
	b.Kfake().ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		mu.Lock()
		defer mu.Unlock()
		for _, topic := range req.(*kmsg.FetchRequest).Topics {
			if topic.TopicID != metadata {
				t.Errorf("a Fetch for the topic %q, %x", topic.Topic, topic.TopicID)
			}
			fetched = append(fetched, topic.Partitions[0].FetchOffset)
		}
		return nil, nil, false
	})
	r := b.start(only()).await(`This lowers the local retention`)
	b.awaitRounds(50)
	stand.Must(t, b.Kfake().MoveTopicPartition(codec.RemoteLogMetadata, 0, (b.Kfake().LeaderFor(codec.RemoteLogMetadata, 0)+1)%3))
	stand.Must(t, b.MoveLeader("orders", 0, 1))
	b.CloseConnections()
	b.awaitRounds(50)
	b.upload(200)
	r.want(0, allUploaded)

	mu.Lock()
	defer mu.Unlock()
	for i := 1; i < len(fetched); i++ {
		if fetched[i] <= fetched[i-1] {
			t.Errorf("the metadata topic was fetched at the offsets %v", fetched)
		}
	}
	if len(fetched) < 2 {
		t.Errorf("the metadata topic was fetched at the offsets %v, want its start and the last upload", fetched)
	}
}

func TestTenThousandPartitions(t *testing.T) {
	topics := []sim.Topic{topicOf("orders", logOf(100, 100))}
	for i := range 101 {
		logs := make([]*tierlog.Log, 99)
		for j := range logs {
			logs[j] = logOf(0, 100)
			logs[j].NewLeaderEpoch(1)
			logs[j].Append(100)
			logs[j].Upload(199)
		}
		topics = append(topics, topicOf(fmt.Sprint("topic-", i), logs...))
	}
	b := newBed(t, sim.Kafka41, topics...)
	b.ResetRequests()
	began := time.Now()
	b.start(only()).want(0, `^Remote storage has all records of 10,000 partitions`)
	took, requests := time.Since(began), 0
	for _, n := range b.Requests() {
		requests += n
	}
	t.Logf("%d requests in %v", requests, took)
	if requests > 100 {
		t.Errorf("%d requests, want at most 100: %v", requests, b.Requests())
	}
}
