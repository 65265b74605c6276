// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// judged is the part of the result of `tiergate prepare --json` that is about existing logs.
type judged struct {
	HeldBack bool `json:"held_back"`
	Recovery []judgedLog
	Next     []stand.Step
	Optional []stand.Step `json:"optional_steps"`
}

type judgedLog struct {
	Topic, Action, Unprotected, Reason string
	Hold                               bool
	PutBackFrom                        string `json:"put_back_from"`
}

func (res judged) of(topic string) judgedLog {
	if i := slices.IndexFunc(res.Recovery, func(row judgedLog) bool { return row.Topic == topic }); i >= 0 {
		return res.Recovery[i]
	}
	return judgedLog{}
}

// judgeLogs runs prepare, which may hold the broker back. --exclude-topic does not keep a log from being set aside, so
// the twins get their directories back.
func (l *unprivilegedLab) judgeLogs(node int32, flags ...string) (res judged) {
	l.T.Helper()
	twins := l.folders(node, "alone-*-0")
	p := l.startPrepare(node, append(flags, "--json")...)
	if code, err := p.Wait(l.Ctx); err != nil || code != 0 && code != 2 {
		l.T.Fatalf("%v: exit code %d, %v:\n%s", p.args, code, err, p.Output())
	}
	l.DecodeResult(p.Output(), &res)
	for _, dir := range twins {
		if _, err := os.Stat(dir); err == nil {
			continue
		}
		name := filepath.Base(dir)
		moved := slices.Concat(l.folders(node, "tiergate-kept-*/*/"+name), l.folders(node, strings.TrimSuffix(name, "-0")+".tiergate-*-delete"))
		if len(moved) != 1 {
			l.T.Fatalf("%s has gone to %v", dir, moved)
		}
		l.Must(os.Rename(moved[0], dir))
	}
	return res
}

// kill ends a node as a crash does, and returns when the controller has fenced it.
func (l *unprivilegedLab) kill(node int32) {
	l.Node(node).Kill()
	l.Must(cluster.AwaitFenced(l.Ctx, l.client.Broker(1), node))
}

// pair is a topic, and its twin that tiergate leaves alone.
type pair [2]*topic

func (l *unprivilegedLab) pair(name string) pair {
	return pair{l.topic(name, 2, 3).must(), l.topic("alone-"+name, 2, 3).must()}
}

func (l *unprivilegedLab) inAll(step func(*topic) *topic, pairs ...pair) {
	l.T.Helper()
	var all []*topic
	for _, both := range pairs {
		all = append(all, both[:]...)
	}
	l.Must(cluster.Together(all, func(p *topic) error { return step(p).err }))
}

// The logs of node 2 begin at localStart, and node 3 ends below that.
const shortEnd, localStart, longEnd = 4, 9, 11

// TestSetAside lets node 3 win unclean elections with short logs, while node 2 is stopped. Node 3 then dies between prepare
// and the start of node 2. The disk of node 2 has room for the logs of "large", but not for one more.
func TestSetAside(t *testing.T) {
	stand.Tier(t, stand.Suite)
	if os.Geteuid() != 0 {
		t.Skip("only root can mount a small disk")
	}
	for _, version := range stand.Repeats(kafka.Kafka41, kafka.Kafka39, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) {
			l := launch(t, version, 3)
			unclean, uploaded, clean, large := l.pair("unclean"), l.pair("uploaded"), l.pair("clean"), l.pair("large")
			all := []pair{unclean, uploaded, clean, large}
			l.inAll(func(p *topic) *topic { return p.write(shortEnd) }, all...)
			l.StopNode(3)
			l.inAll(func(p *topic) *topic { return p.write(longEnd - shortEnd).deleteLocally(localStart) }, all...)
			l.inAll((*topic).uploadEverything, uploaded)
			l.inAll(func(p *topic) *topic { return p.set(l.SegmentKey(), "104857600").do(l.settle).writeLarge() }, large)
			l.inAll(func(p *topic) *topic { return p.set("unclean.leader.election.enable", "true") }, unclean, uploaded)
			l.StopNode(2)
			l.shrinkDisk(2, largeBytes*2/3)
			l.StartNode(3)
			l.inAll(func(p *topic) *topic { return p.electUncleanly(3) }, all...)
			l.Must(l.AwaitISR(l.Ctx, 3, codec.RemoteLogMetadata))

			res := l.judgeLogs(2, "--protect")
			for topic, want := range map[string]string{"unclean": "unclean_election", "uploaded": "unclean_election", "large": "no_room"} {
				if got := res.of(topic); got.Action != "none" || got.Unprotected != want {
					t.Errorf("got %+v, want the log left to Kafka because of %s", got, want)
				}
			}
			if res.of("clean").Action != "set_aside" || len(res.Optional) != 1 {
				t.Fatalf("got %+v, want a log that is set aside, and the step for the failure of its leader", res)
			}

			l.kill(3)
			res = l.judgeLogs(2, append(res.Optional[0].Flags, "--checked=2,3", "--topic=clean")...)
			if res.HeldBack || res.of("clean").PutBackFrom == "" {
				t.Errorf("got %+v, want the kept log put back", res)
			}
			l.StartNode(2)
			l.inAll(func(p *topic) *topic { return p.electUncleanly(2) }, unclean, uploaded, clean)
			for _, both := range []pair{unclean, uploaded, clean} {
				l.keepsAllRecords(both)
			}

			l.StartNode(3)
			l.inAll(func(p *topic) *topic {
				p.reaches(codec.LatestTimestamp, shortEnd).writeLarge()
				return p.do(func() error { return l.AwaitISR(l.Ctx, 2, p.name) })
			}, large)
			if !l.Node(2).Running() {
				t.Fatal("node 2 has ended")
			}
			l.repairs(large[0])
		})
	}
}

// uploadEverything leaves the leader's disk without a record.
func (p *topic) uploadEverything() *topic {
	p.set("local.retention.ms", "1").reaches(codec.EarliestLocalTimestamp, p.end)
	return p.set("local.retention.ms", "86400000").do(p.l.settle)
}

const largeBytes = 12_000_000

func (p *topic) writeLarge() *topic {
	const size = 500_000
	return p.do(func() (err error) {
		p.end, err = p.l.Fill(p.l.client, p.name, largeBytes/size, size)
		return err
	})
}

// shrinkDisk moves the log directory of a stopped node to a file system with that many free bytes.
func (l *unprivilegedLab) shrinkDisk(node int32, free int) {
	dir := l.Node(node).DataDir()
	script := `mv "$1" "$1.old" && mkdir "$1" && mount -t tmpfs tmpfs "$1" && cp -a --sparse=always "$1.old/." "$1" &&
		mount -o remount,size=$(($(df -B1 --output=used "$1" | tail -1) + $2)) "$1"`
	l.T.Cleanup(func() {
		l.Node(node).Kill()
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			l.T.Errorf("umount: %v: %s", err, out)
		}
	})
	if out, err := exec.CommandContext(l.Ctx, "sh", "-c", script, "sh", dir, fmt.Sprint(free)).CombinedOutput(); err != nil {
		l.T.Fatalf("%v: %s", err, out)
	}
}

// keepsAllRecords checks both twins after a further upload, by which a leader has had the time to delete remote segments.
func (l *unprivilegedLab) keepsAllRecords(both pair) {
	l.T.Helper()
	l.goesOn(map[string]*topic{"": both[0], "alone": both[1]})
	var offsets [2][]int64
	for i, p := range both {
		for _, r := range p.read().Uncommitted {
			offsets[i] = append(offsets[i], r.Offset)
		}
		l.T.Logf("%s: %d of %d records", p.name, len(offsets[i]), p.end)
	}
	if len(offsets[0]) != longEnd+7 || !reflect.DeepEqual(offsets[0], offsets[1]) {
		l.T.Errorf("%s has the offsets %v, and with Kafka alone %v", both[0].name, offsets[0], offsets[1])
	}
}

// repairs checks what prepare promises of a log that it has left to Kafka: the check prints the reassignments.
func (l *unprivilegedLab) repairs(p *topic) {
	l.T.Helper()
	l.Await("the repair of "+p.name, func(context.Context) error {
		check := l.start("replicas", "-b", l.Node(1).Address(), "--node", "2", "--read", "--topic", p.name)
		err := check.Err()
		if out := check.Output(); !strings.Contains(out, "on node 2 is damaged") || !strings.Contains(out, "kafka-reassign-partitions.sh") {
			return fmt.Errorf("got %w:\n%s", err, out)
		}
		return nil
	})
}
