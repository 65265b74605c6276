// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/stand"
)

const exitLate, exitCannotTell = 4, 5

func sampleCluster(t *testing.T, version sim.Version) *sim.Cluster {
	t.Helper()
	cluster := startSim(t, sim.Options{Version: version, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	for node := range int32(3) {
		cluster.SetDisk(node, sim.Disk{UsableBytes: 10 << 30, TotalBytes: 100 << 30})
	}
	return cluster
}

// wantCheck runs offsets --check. Its timeout is longer than the test's, so the command must end by itself.
func wantCheck(t *testing.T, cluster *sim.Cluster, code int, pattern string, flags ...string) (stdout, stderr string) {
	t.Helper()
	ctx := within(t)
	var out, errs strings.Builder
	args := append([]string{"offsets", "-b", cluster.Addresses()[0], "--check", "--every", "100ms", "--timeout", "24h"}, flags...)
	got := run(args, program.Stop{Soon: ctx, Now: ctx}, &out, &errs)
	if got != code || ctx.Err() != nil || !regexp.MustCompile(pattern).MatchString(out.String()) {
		t.Errorf("%q: exit code %d (%v), want %d and %s\n%s%s", flags, got, ctx.Err(), code, pattern, &out, &errs)
	}
	return out.String(), errs.String()
}

func TestCheckOfAHungCopy(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	cluster := sampleCluster(t, sim.Kafka41)
	const healthy = `^No partition is overdue\. 7 of 7 partitions are on time\. [.\d]+ KiB are not uploaded yet\. The fullest disk is node 0's, at 90 %\.\n$`
	wantCheck(t, cluster, program.ExitOK, healthy)

	stand.Must(t, cluster.MoveLeader("orders", 0, 0))
	stand.Must(t, cluster.StartCopy("orders", 0, 18*time.Minute))
	wantCheck(t, cluster, exitLate, `^1 of 7 partitions is overdue, by \d\d minutes\. (?s:.*)\n\nCause copy_hangs, 1 partition:\n`+
		`  orders-0 on node 0: one copy has been running for \d\d minutes\.\nMove the .*\nNext:\n1\. .* to node 1, .*\n    .*"replicas":\[1,0,2\].*\n`+
		`.*\n    .*"replicas":\[0,1,2\]`)
	wantCheck(t, cluster, program.ExitOK, `^No partition is overdue\.`, "--topic", "payments")

	rows, words := wantCheck(t, cluster, exitLate, `"computed":true`, "--json")
	got := map[string]string{}
	for line := range strings.Lines(rows) {
		var row map[string]any
		stand.Must(t, json.Unmarshal([]byte(line), &row))
		got[fmt.Sprint(row["topic"], "-", row["partition"])] = fmt.Sprint(row["state"], " ", row["cause"], " ", row["overdue"], " ", row["next_step"] != nil)
	}
	for partition, want := range map[string]string{
		"orders-0": "overdue copy_hangs true true", "payments-0": "on_time <nil> false false", "sessions-1": "<nil> <nil> false false",
	} {
		if got[partition] != want {
			t.Errorf("%s has %q, want %q", partition, got[partition], want)
		}
	}
	if !strings.Contains(words, "1 of 7 partitions is overdue") {
		t.Errorf("standard error lacks the verdict:\n%s", words)
	}
	if code, out, _ := runOffsets(t, "-b", cluster.Addresses()[0], "--json"); code != program.ExitOK || strings.Contains(out, "state") {
		t.Errorf("without --check: exit code %d, want 0 and no verdict\n%s", code, out)
	}

	stand.Must(t, cluster.Update("orders", 0, func(l *tierlog.Log) { l.Upload(l.LogEnd() - 1) }))
	wantCheck(t, cluster, program.ExitOK, healthy)
}

func TestCheckNamesTheFullDiskOfAFollower(t *testing.T) {
	t.Parallel()
	cluster := sampleCluster(t, sim.Kafka43)
	stand.Must(t, cluster.MoveLeader("clicks", 0, 0))
	cluster.SetDisk(2, sim.Disk{UsableBytes: 1 << 30, TotalBytes: 100 << 30})
	wantCheck(t, cluster, program.ExitOK, `node 2's, at 99 %\.\nA disk of node 2 is nearly full: /mem/kfake has 1\.0 GiB free, of 100 GiB\.\nDelete no segment files\. docs/late-uploads\.md says how to free space safely\.\n$`, "-t", "clicks")
}

// A damaged replica is in sync, but would delete remote data as leader.
func TestCheckMovesNoLeaderToADamagedReplica(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	cluster := sampleCluster(t, sim.Kafka41)
	stand.Must(t, cluster.MoveLeader("orders", 0, 0))
	stand.Must(t, cluster.StartCopy("orders", 0, time.Hour))
	damaged := tierlog.New(0)
	damaged.SetRemoteStorage(codec.RemoteStorageEnabled)
	damaged.Append(4200)
	damaged.Upload(4199)
	damaged.DeleteLocal(4200)
	damaged.LoseEpochs()
	damaged.Append(1000)
	stand.Must(t, cluster.SetReplica("orders", 0, 1, damaged))
	wantCheck(t, cluster, exitLate, `to node 2, .*\n    .*"replicas":\[2,0,1\]`, "-t", "orders")

	stand.Must(t, cluster.SetOutOfSync("orders", 0, 2))
	out, _ := wantCheck(t, cluster, exitLate, `No other replica of orders-0 is known to be in sync and intact`, "-t", "orders")
	if strings.Contains(out, "\n    ") {
		t.Errorf("want no command:\n%s", out)
	}
}

// In none of these cases would waiting help.
func TestCheckGivesNoFalseAllClear(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	deny := func(key kmsg.Key, err *kerr.Error) func(*sim.Cluster) {
		return func(c *sim.Cluster) { c.Kfake().Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: err, Count: -1}) }
	}
	noConfigs := func(c *sim.Cluster) { c.SetDescribeConfigs(sim.DescribeConfigsDenied) }
	for name, c := range map[string]struct {
		version sim.Version
		change  func(*sim.Cluster)
		topics  string
		want    string
	}{
		"no tiered topic":          {sim.Kafka41, func(*sim.Cluster) {}, "sessions", `^No listed partition uploads to remote storage\.`},
		"an empty topic, or is it": {sim.Kafka41, noConfigs, "sensors", `^No listed partition is known to upload`},
		"an old broker":            {sim.Kafka38, func(*sim.Cluster) {}, "orders", `unknown whether 3 partitions(?s:.*)\(unsupported\)`},
		"no DESCRIBE_CONFIGS":      {sim.Kafka41, noConfigs, "*", `^It is unknown whether (?s:.*)DESCRIBE_CONFIGS`},
		"no READ":                  {sim.Kafka43, deny(kmsg.Fetch, kerr.TopicAuthorizationFailed), "orders", `without READ on the topic: .*--without-read`},
		"a hidden topic": {
			sim.Kafka41, func(c *sim.Cluster) { hide(c, "payments") }, "*", `^It is unknown whether .*\nThese topics are hidden.*: payments\.`,
		},
		"topics may be hidden": {sim.Kafka41, func(c *sim.Cluster) {
			hide(c, "payments", "tiergate-probe")
			deny(kmsg.DescribeLogDirs, kerr.ClusterAuthorizationFailed)(c)
		}, "*", `^It is unknown whether .*without DESCRIBE on the cluster\.\nACLs may hide topics\.`},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := sampleCluster(t, c.version)
			c.change(cluster)
			wantCheck(t, cluster, exitCannotTell, c.want, "--topic", c.topics)
		})
	}
}

// noting calls a function at each note of progress.
func noting(f func()) writerFunc {
	return func(b []byte) (int, error) {
		if strings.HasPrefix(string(b), "note: waiting for up to ") {
			f()
		}
		return len(b), nil
	}
}

// A leader that has restarted does not know yet what is uploaded.
func TestCheckWaitsForAVerdict(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	cluster := sampleCluster(t, sim.Kafka43)
	stand.Must(t, cluster.Update("orders", 0, func(l *tierlog.Log) { l.Restart(5) }))
	wantCheck(t, cluster, exitCannotTell, `orders-0 on node \d: the leader does not know what is uploaded`, "-t", "orders", "--timeout", "5s")

	ctx := within(t)
	var out strings.Builder
	learn := noting(func() { stand.Must(t, cluster.Update("orders", 0, (*tierlog.Log).LearnRemote)) })
	code := run([]string{"offsets", "-b", cluster.Addresses()[0], "--check", "--every", "100ms"}, program.Stop{Soon: ctx, Now: ctx}, &out, learn)
	if code != program.ExitOK {
		t.Errorf("exit code %d, want 0\n%s", code, &out)
	}
}

// A disk can fill up while the check waits.
func TestCheckNamesAFullDiskBeforeItWaits(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	cluster := sampleCluster(t, sim.Kafka43)
	cluster.SetDisk(2, sim.Disk{UsableBytes: 1 << 30, TotalBytes: 100 << 30})
	stand.Must(t, cluster.Update("orders", 0, func(l *tierlog.Log) { l.Restart(5) }))
	_, notes := wantCheck(t, cluster, exitCannotTell, `A disk of node 2 is nearly full`, "-t", "orders", "--timeout", "5s")
	const want = "note: A disk of node 2 is nearly full: /mem/kfake has 1.0 GiB free, of 100 GiB.\n" +
		"note: Delete no segment files. docs/late-uploads.md says how to free space safely.\nnote: waiting for up to "
	if !strings.HasPrefix(notes, want) || strings.Count(notes, "nearly full") != 1 {
		t.Errorf("standard error is %q, want %q at its start, and only once", notes, want)
	}
}

func TestCheckWithoutACluster(t *testing.T) {
	t.Parallel()
	_, at := reservePorts(t, 1)
	wantCommand(t, program.ExitFault, "no broker can be reached", "offsets", "-b", at(0), "--check", "--timeout", "1s")
	wantCommand(t, program.ExitUsage, "use one of them", "offsets", "-b", at(0), "--check", "--watch")
}

// Without the config, a topic that has uploaded nothing looks like one without remote storage.
func TestOffsetsThatCannotBeComputed(t *testing.T) {
	t.Parallel()
	cluster := sampleCluster(t, sim.Kafka41)
	cluster.SetDescribeConfigs(sim.DescribeConfigsDenied)
	code, out, errs := runOffsets(t, "-b", cluster.Addresses()[0], "-t", "clicks,orders")
	want := regexp.MustCompile(`\nclicks +0 +\d +0 +0 +- +unknown +400 +unknown\norders +0 +\d +0 +3000 +4199 +4200 +5200 +1000\n`)
	if code != program.ExitIncomplete || !want.MatchString(out) || !strings.Contains(errs, "DESCRIBE_CONFIGS") {
		t.Errorf("exit code %d, want 2\n%s%s", code, out, errs)
	}
}

func TestOffsetsFollowALeaderThatMoves(t *testing.T) {
	t.Parallel()
	cluster := sampleCluster(t, sim.Kafka41)
	stand.Must(t, cluster.MoveLeader("clicks", 0, 0))
	cluster.Kfake().ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.Kfake().DropControl()
		cluster.Kfake().SleepControl(func() { _ = cluster.MoveLeader("clicks", 0, 1) })
		return nil, nil, false
	})
	code, out, errs := runOffsets(t, "-b", cluster.Addresses()[0], "-t", "clicks", "--json")
	if code != program.ExitOK || !strings.Contains(out, `"leader":1,`) || !strings.Contains(out, `"records_pending":400`) {
		t.Errorf("exit code %d, want 0 and the offsets of node 1\n%s%s", code, out, errs)
	}
}
