// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package rebuild

import (
	"testing"
	"time"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/rebuildlab"
	"tiergate/test/kit/stand"
)

// TestPowerLoss adds a replica whose leader has every record on its disk. A download would hang, and the machine then
// loses power: the broker and tiergate are killed together. The twin is added first, by Kafka alone.
func TestPowerLoss(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka44, kafka.Kafka39) {
		t.Run(version, func(t *testing.T) {
			l := launch(t, rebuildlab.Options{Version: version, FaultyStorage: true})
			twins := []rebuildlab.Topic{allLocal("alone", 1), allLocal("rebuilt", 1)}
			l.ready(twins...)
			l.storage(cluster.CopyFault{Delay: time.Hour})
			l.move(twins[0])

			p := l.redirected()
			l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, twins[1]))
			l.awaitTrue("a download, or records", func() bool {
				log, _ := l.LocalLog(l.node, twins[1].Name, 0)
				return l.downloads() > 0 || log.Bytes > 0
			})
			l.Node(l.node).Kill()
			p.Kill()
			if n := l.downloads(); n > 0 {
				t.Errorf("%d downloads, and none with Kafka alone", n)
			}

			l.storage(cluster.CopyFault{})
			l.StartNode(l.node)
			l.finish(func() {}, twins...)
		})
	}
}
