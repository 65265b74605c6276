// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"fmt"
	"testing"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// TestSkipsThatWouldLoseRecords prepares a disk for topics whose records are only on the disks, or will be. Each has a
// twin that Kafka copies alone. The young topic is the healthy one, which must skip.
func TestSkipsThatWouldLoseRecords(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka44, kafka.Kafka39) {
		t.Run(version, func(t *testing.T) {
			l := launch(t, version, 2)
			young := logs()["local"]
			offAndOn := func(p *topic) *topic {
				return young(p).withoutRemoteStorage().set("remote.storage.enable", "true").do(l.settle)
			}
			histories := shapes{
				"default-retention": func(p *topic) *topic { return young(p.set("local.retention.ms", "-2")) },
				"off-and-on":        offAndOn,
				"gap":               func(p *topic) *topic { return offAndOn(p).write(6).uploaded(15) },
			}
			prepared, alone := l.build(histories, "", 1, 2), l.build(histories, "alone-", 1, 2)
			prepared["young"] = young(l.topic("young", 1, 2)).must()

			l.Must(l.WipeDisk(l.Ctx, 2, append(names(prepared), names(alone)...)...))
			res := l.prepare(2, 0)
			const lacks = "not_in_remote_storage"
			for name, want := range map[string]string{"default-retention": "full_local_retention", "off-and-on": lacks, "gap": lacks} {
				prepared[name].start = 0
				if got := find(res.NotPrepared, name).Reason; got != want {
					t.Errorf("%s has the reason %q, want %q", name, got, want)
				}
			}
			l.StartNode(2)
			l.startsAt(2, res, prepared)

			// A new leader raises the log start to the first remote segment, so Kafka alone loses the records in front of a gap too.
			delete(prepared, "gap")
			delete(alone, "gap")
			for _, topics := range []map[string]*topic{prepared, alone} {
				l.Must(l.AwaitISR(l.Ctx, 2, names(topics)...))
				topics["default-retention"].withoutRemoteStorage().must()
				for _, p := range topics {
					p.elect(2).reaches(codec.LatestTimestamp, p.end).must()
					got := len(p.read().Committed)
					if t.Logf("%s: %d of %d records", p.name, got, p.end); got != int(p.end) {
						t.Fail()
					}
				}
			}
		})
	}
}

// TestSkipAfterAnUncleanElection has a remote segment whose last two records the partition has lost. The metadata topic
// has also lost its first records, which must not keep the healthy topic from skipping.
func TestSkipAfterAnUncleanElection(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka39, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) {
			l := launch(t, version, 3)
			l.expireMetadata()
			healthy := logs()["local"](l.topic("healthy", 1, 2)).must()
			diverged, alone := l.topic("diverged", 2, 3), l.topic("alone-diverged", 2, 3)
			both := func(step func(*topic) *topic) {
				l.Must(cluster.Together([]*topic{diverged, alone}, func(p *topic) error { return step(p).err }))
			}
			both(func(p *topic) *topic { return p.write(4) })
			l.Must(cmp.Or(l.Node(3).Stop(l.Ctx), l.AwaitOutOfISR(l.Ctx, 3, diverged.name, alone.name)))
			both(func(p *topic) *topic { return p.write(3).uploaded(6) })
			l.lose(2)
			l.StartNode(3)
			both(func(p *topic) *topic { return p.electUncleanly(3).write(6).uploaded(9) })
			l.Must(l.AwaitISR(l.Ctx, 3, codec.RemoteLogMetadata))

			res := l.prepare(2, 0)
			if got := find(res.NotPrepared, diverged.name).Reason; got != "diverged_segment" {
				t.Errorf("got the reason %q", got)
			}
			l.StartNode(2)
			l.startsAt(2, res, map[string]*topic{"": healthy})
			l.leadsRight(2, map[string]*topic{"healthy": healthy, "diverged": diverged, "alone": alone})
		})
	}
}

// expireMetadata deletes the first records of each partition of the metadata topic, as a limited retention does.
func (l *unprivilegedLab) expireMetadata() {
	l.wide("alone-expired", 30, 1)
	ends, err := l.Admin().ListEndOffsets(l.Ctx, codec.RemoteLogMetadata)
	l.Must(cmp.Or(err, ends.Error()))
	deleted, err := l.Admin().DeleteRecords(l.Ctx, ends.Offsets())
	l.Must(cmp.Or(err, deleted.Error()))
}

// withoutRemoteStorage turns remote storage off, and waits until the leader has deleted the remote segments.
func (p *topic) withoutRemoteStorage() *topic {
	return p.do(func() error {
		return p.l.AlterTopicConfigs(p.l.Ctx, p.name, map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
	}).do(func() error {
		return cluster.Poll(p.l.Ctx, "the deletion of the remote log", func(context.Context) error {
			if left := p.remoteSegments(); len(left) > 0 {
				return fmt.Errorf("%v are left", left)
			}
			return nil
		})
	}).do(p.l.settle)
}
