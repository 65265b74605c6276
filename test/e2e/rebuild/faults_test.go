// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package rebuild

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/rebuildlab"
	"tiergate/test/kit/stand"
)

var faults = flag.Int("faults", 21, "the number of faults of TestFaults")

func TestFaults(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, rebuildlab.Options{Version: kafka.Kafka41})
	signals := []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGINT}
	for i := range *faults {
		// The skips take about three seconds. Half of the faults come just when the broker builds a replica.
		after := rand.N(3 * time.Second).Round(time.Millisecond)
		if i%2 == 1 {
			after = -rand.N(30 * time.Millisecond).Round(time.Millisecond)
		}
		signal := signals[i%len(signals)]
		l.run(fmt.Sprint(signal, " ", after), func(l *namespaceLab) { fault(l, fmt.Sprint("fault", i), signal, after) })
	}
	l.run("Ctrl-C while remote storage is unreadable", stoppedUnreadable)
}

// fault sends a signal some time after the reassignment or, if that time is not positive,
// after the broker has dropped its first log.
func fault(l *namespaceLab, name string, signal syscall.Signal, after time.Duration) {
	moved := topics(name, 1, 2)
	stop := l.fill(moved...)
	pending := l.pending(moved[1])
	p := l.redirected()
	l.limit(slow)
	l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, moved...))
	if after <= 0 {
		l.awaitDrop(pending)
	}
	time.Sleep(after.Abs()) //nolint:forbidigo // The delay chooses the moment of the fault.
	p.Signal(signal)
	began := time.Now()
	switch signal { //nolint:exhaustive // the test sends three
	case syscall.SIGKILL:
		l.ends(p, -1)
	case syscall.SIGINT:
		l.ends(p, 0, 2, 3)
		l.T.Logf("in doubt: %+v", l.result(p).InDoubt)
	default: // it stays frozen until the broker is in sync
	}
	l.awaitTrue("direct connections to both leaders", func() bool { return l.direct(1) && l.direct(2) })
	l.T.Logf("direct after %s", time.Since(began).Round(100*time.Millisecond))

	l.limit(0)
	if signal == syscall.SIGSTOP {
		l.Must(l.AwaitISR(l.Ctx, l.node, rebuildlab.Names(moved...)...))
		p.Signal(syscall.SIGCONT)
		l.Must(p.Await(l.Ctx, "Redirecting again"))
		p.Signal(syscall.SIGINT)
		l.ends(p, 0)
	}
	l.finish(stop, moved...)
}

// awaitDrop returns as soon as a replica begins where the upload ends.
func (l *namespaceLab) awaitDrop(pending map[string][]int64) {
	//nolint:forbidigo // kafka.Poll is too slow to catch the moment.
	for deadline := time.Now().Add(kafka.WaitTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		for topic, offsets := range pending {
			for p, first := range offsets {
				if log, _ := l.LocalLog(l.node, topic, int32(p)); log.Start >= first {
					return
				}
			}
		}
	}
	l.T.Fatal("no replica skips")
}

// direct reports whether a leader sees a connection from a socket of the broker's process.
func (l *namespaceLab) direct(leader int32) bool {
	address := l.rig.ReplicationAddress(leader)
	port := address[strings.LastIndexByte(address, ':'):]
	own, err := l.rig.Host(l.node).Run("ss -Htnp state established dport = " + port)
	l.Must(err)
	seen, err := l.rig.Host(leader).Run("ss -Htn state established sport = " + port)
	l.Must(err)
	for line := range strings.Lines(own) {
		if fields := strings.Fields(line); strings.Contains(line, fmt.Sprintf("pid=%d,", l.Node(l.node).PID())) && strings.Contains(seen, fields[2]) {
			return true
		}
	}
	return false
}

// stoppedUnreadable leaves replicas behind that cannot be built with or without tiergate.
func stoppedUnreadable(l *namespaceLab) {
	remote := topics("stopped", 1, 2)[1]
	stop := l.fill(remote)
	l.Must(l.rig.DisconnectRemote(l.node))
	p := l.redirected()
	l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, remote))
	l.Must(p.Await(l.Ctx, "from remote storage in time"))
	p.Signal(syscall.SIGINT)
	l.ends(p, 2)
	if r := l.result(p); len(r.InDoubt) == 0 || len(r.Skipped) > 0 {
		l.T.Errorf("want replicas in doubt, and no skip, in %+v", r)
	}
	l.Must(l.rig.ConnectRemote(l.node))
	l.finish(stop, remote)
}
