// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

type mode string

const (
	protected  mode = "with tiergate"
	kafkaAlone mode = "Kafka alone"
)

// start says when the pods of the stopped brokers are created.
type start string

const (
	together start = "together"
	// inTurn creates each pod when the one before it has got as far as it can. Intact volumes come first.
	inTurn start = "in-turn"
	// late creates one pod, and the others when it has got as far as it can. A new volume comes first.
	late start = "late"
)

// run is one fault, and the return of the brokers.
type run struct {
	*snapshotLab
	scene scene
	mode  mode
	pods  []*pod
	// podsDir has the annotations and the output of the pods.
	podsDir string
	// acknowledged has the records of each topic before the fault.
	acknowledged map[string][]cluster.Record
	// deleted are the topics that the fault has deleted.
	deleted []string
	// began is when the first pod was created, and changed is when a pod or the operator last did something.
	began, changed time.Time
	outcome        outcome
}

func (c *snapshotLab) play(sc scene, m mode) outcome {
	defer c.killAll()
	r := &run{snapshotLab: c, scene: sc, mode: m, podsDir: c.T.TempDir(), acknowledged: maps.Clone(c.history)}
	sc.fault(r)
	c.replaceVolumes(sc.newVolumes...)

	r.outcome = outcome{}
	writes := r.startWrites()
	defer writes.stop()
	r.bringUp()
	r.observe(writes)
	r.logf("%s: %s", m, r.outcome)
	return r.outcome
}

func (r *run) topics() []topic {
	return slices.DeleteFunc(r.snapshotLab.topics(), func(t topic) bool { return slices.Contains(r.deleted, t.name) })
}

func (r *run) logf(format string, args ...any) {
	r.T.Helper()
	r.T.Logf("%3.0f s: %s", time.Since(r.began).Seconds(), fmt.Sprintf(format, args...))
}

// limit is how long the cluster may make no progress. If it must recover in full, only a failing test waits that long.
func (r *run) limit() time.Duration {
	if r.scene.mayLose || r.mode == kafkaAlone {
		return r.patience
	}
	return kafka.WaitTimeout
}

// newPods returns a pod for each broker. Those of the stopped brokers come first, in the order of their creation.
func (r *run) newPods() []*pod {
	var replaced, intact, running []*pod
	for _, n := range r.Brokers() {
		switch {
		case n.NodeID() == r.scene.staysDown:
		case n.Running():
			running = append(running, &pod{Node: n, phase: ready})
		case slices.Contains(r.scene.newVolumes, n.NodeID()):
			replaced = append(replaced, &pod{Node: n})
		default:
			intact = append(intact, &pod{Node: n})
		}
	}

	// After a clean stop, the last leaders then come last, and find partitions without a leader.
	slices.Reverse(intact)
	if r.scene.start == inTurn {
		return slices.Concat(intact, replaced, running)
	}
	return slices.Concat(replaced, intact, running)
}

// bringUp runs the pods until none is held, and each broker has got as far as it can.
func (r *run) bringUp() {
	r.began = time.Now()
	r.pods = r.newPods()
	for ; ; time.Sleep(tick) { //nolint:forbidigo // The pods are polled, as a kubelet does.
		for i, p := range r.pods {
			if p.phase == pending && r.isDue(r.pods[:i]) {
				r.enter(p, initializing, "is created")
			}
			r.advance(p)
		}
		if slices.ContainsFunc(r.pods, r.isBusy) {
			continue
		}

		held := slices.DeleteFunc(slices.Clone(r.pods), func(p *pod) bool { return !p.isHeld() })
		if len(held) == 0 {
			break
		}
		if !r.operate(held) && time.Since(r.changed) > r.patience {
			r.release(held[0])
		}
	}

	for _, p := range r.pods {
		if p.phase != ready {
			r.outcome.add("%s is not ready", p.name())
		}
	}
}

// isDue reports whether the pod after these is to be created now.
func (r *run) isDue(earlier []*pod) bool {
	if len(earlier) == 0 || r.scene.start == together {
		return true
	}

	awaited := earlier[len(earlier)-1]
	if r.scene.start == late {
		awaited = earlier[0]
	}
	lacksQuorum := awaited.phase == starting && time.Since(awaited.since) > r.patience/2 && r.layout == combined
	return awaited.isHeld() || lacksQuorum || !r.isBusy(awaited)
}

// isBusy reports whether a pod may still get further by itself, or has not yet seen the latest change.
func (r *run) isBusy(p *pod) bool {
	switch p.phase {
	case pending:
		return true
	case initializing:
		return !p.hold.began.After(r.changed)
	case starting:
		return time.Since(r.changed) < max(3*r.patience, r.limit())
	case ready:
	}
	return false
}
