// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package rebuild

import (
	"os"
	"syscall"
	"testing"
	"time"

	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/machine"
	"tiergate/loadtest/rig/rebuildlab"
	"tiergate/test/kit/stand"
)

// TestThousandPartitions moves them to a broker twice, at 50 MiB/s: without tiergate, and with it.
func TestThousandPartitions(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, rebuildlab.Options{Version: kafka.Kafka41, HeapMiB: 1024, Properties: map[string]string{
		"remote.log.manager.task.interval.ms": "5000", "log.retention.check.interval.ms": "5000",
	}})
	many := small("many", 1000)
	other := rebuildlab.Topic{Name: "other", Partitions: 6, Replicas: []int32{1, 2, 3}}
	stop := l.fill(many, other)
	pending := l.pending(many)
	l.limit(50 * mib)
	move := func() time.Duration {
		began := time.Now()
		l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, many))
		l.Must(l.AwaitISR(l.Ctx, l.node, many.Name))
		return time.Since(began).Round(100 * time.Millisecond)
	}
	without := move()
	l.Must(l.rig.Reassign(l.Ctx, nil, many))
	l.Must(l.AwaitOutOfISR(l.Ctx, l.node, many.Name))
	l.awaitTrue("the broker to delete its replicas", func() bool {
		entries, err := os.ReadDir(l.Node(l.node).DataDir())
		return err == nil && len(entries) < 50
	})

	before := l.rig.Logged("Shrinking ISR")
	p := l.rebuild("--json", "--keep-waiting")
	l.Must(p.Await(l.Ctx, "Redirecting"))
	with := move()
	l.Must(p.Await(l.Ctx, `"replicas":1007,"in_sync":1007`))
	usage, err := machine.Of(p.PID())
	l.Must(err)
	p.Signal(syscall.SIGINT)
	l.ends(p, 0)
	l.skipped(l.result(p), pending)
	t.Logf("in sync after %s without tiergate, and after %s with it; its peak memory is %d MiB", without, with, usage.Peak/mib)
	if shrinks := l.rig.Logged("Shrinking ISR") - before; shrinks > 0 || usage.Peak >= 100*mib {
		t.Errorf("%d ISRs have shrunk, want none; and less than 100 MiB", shrinks)
	}
	l.finish(stop, many, other)
}
