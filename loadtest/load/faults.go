// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"tiergate/loadtest/fault"
	"tiergate/loadtest/report"
)

// relayedSides returns the sides of a target on which connections go through a relay. A relay adds latency, so it is
// used only if a fault of the scenario needs it.
func (s *Scenario) relayedSides(t Target) map[Side]bool {
	sides := make(map[Side]bool)
	for _, p := range s.Phases {
		for i := range p.Faults {
			if f := &p.Faults[i]; slices.Contains(fault.OfConnections(), f.Kind) && slices.Contains(p.Targets, t.Name) {
				if t.Kind == TargetDirect {
					sides[SideClients] = true // direct has only one side
				} else {
					sides[f.Side] = true
				}
			}
		}
	}
	return sides
}

// faults are the running faults of a turn.
type faults struct {
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// startFaults starts the faults of the phase at their times after start.
func (u *turn) startFaults(ctx context.Context, start time.Time) *faults {
	ctx, cancel := context.WithCancel(ctx)
	f := &faults{cancel: cancel}
	for i := range u.phase.Faults {
		spec := &u.phase.Faults[i]
		if _, why := u.fault(spec); why != "" {
			u.note(fmt.Sprintf("fault %s is left out on target %s: %s", spec.Kind, u.target.spec.Name, why))
			continue
		}
		f.wg.Go(func() { u.repeat(ctx, spec, start) })
	}
	return f
}

// end ends the faults and waits until they are undone.
func (f *faults) end() {
	if f != nil {
		f.cancel()
		f.wg.Wait()
	}
}

// repeat runs a fault at its times. A fault that would outlast the turn is not started.
func (u *turn) repeat(ctx context.Context, spec *FaultAt, start time.Time) {
	stop := make(chan struct{})
	random := rand.New(rand.NewPCG(u.number, uint64(spec.At)))
	for at := spec.At; at == spec.At || at+spec.For < u.phase.Duration; at += spec.Every {
		late := Duration(random.Float64() * float64(spec.Within))
		if !pause(ctx, stop, time.Until(start.Add(time.Duration(at+late)))) {
			if at == spec.At {
				u.Progress.Say("%s: fault %s did not begin: the measured time ended before it (at: %s)", u.target.spec.Name, spec.Kind, at)
			}
			return
		}
		f, _ := u.fault(spec)
		u.Progress.Say("%s: fault %s begins", u.target.spec.Name, spec.Kind)
		mark, err := fault.Play(ctx, f, time.Duration(spec.For))
		mark.Target, mark.Text = u.target.spec.Name, oneLine(mark.Text)
		u.mark(mark)
		if err != nil && ctx.Err() == nil {
			u.note(oneLine(fmt.Sprintf("target %s: %v", mark.Target, err)))
		}
		if spec.Every == 0 {
			return
		}
	}
}

// revive starts the brokers that are still down after the faults, so that all records can be read back. It notes them
// in the report, because such a broker has ended by itself or has failed to restart.
func (u *turn) revive() {
	brokers := u.target.cluster.real
	if brokers == nil {
		return
	}
	var down []string
	for _, n := range brokers.Nodes() {
		if !n.Running() {
			down = append(down, strconv.Itoa(int(n.NodeID())))
			u.Progress.Say("broker %d is down\n%s", n.NodeID(), n.LogTail())
		}
	}
	if len(down) == 0 {
		return
	}
	u.note("brokers that were down after the faults: " + strings.Join(down, ", "))
	ctx, cancel := context.WithTimeout(u.Now, finishTimeout)
	defer cancel()
	if err := brokers.StartNodes(ctx); err != nil {
		u.note(oneLine(err.Error()))
	}
}

// mark adds a mark to the report.
func (r *runner) mark(m report.Mark) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Marks = append(r.report.Marks, m)
}

func (r *runner) note(missing string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.report.Missing, missing) {
		r.report.Missing = append(r.report.Missing, missing)
	}
}

// fault returns a fault for this turn, or why it is not possible.
func (u *turn) fault(spec *FaultAt) (f fault.Fault, why string) {
	c := u.target.cluster
	switch spec.Kind {
	case fault.KindBrokerRestart, fault.KindBrokerKill:
		if c.real == nil {
			return fault.Fault{}, "this run did not start the brokers"
		}
		if spec.Node >= len(c.real.Nodes()) {
			return fault.Fault{}, fmt.Sprintf("there is no broker %d", spec.Node)
		}
		n := c.real.Nodes()[spec.Node]
		stop := n.Stop
		if spec.Kind == fault.KindBrokerKill {
			stop = func(context.Context) error {
				n.Kill()
				return nil
			}
		}
		return fault.NewRestart(spec.Kind, fmt.Sprintf("broker %d", n.NodeID()), stop, n.Start), ""
	case fault.KindProxyRestart:
		if u.target.launch == nil {
			return fault.Fault{}, "this run did not start the target"
		}
		return fault.NewRestart(spec.Kind, u.target.spec.Name, u.target.stop, u.target.start), ""
	case fault.KindInstanceKill, fault.KindInstanceAdd, fault.KindRollingRestart:
		if u.target.instances == nil {
			return fault.Fault{}, "it has no instances"
		}
		return u.target.instances.fault(spec.Kind), ""
	case fault.KindLeaderMove:
		topic := u.topicOf(spec.Topic)
		if topic == "" {
			return fault.Fault{}, fmt.Sprintf("workload %s has no topic of its own there", spec.Topic)
		}
		return fault.NewLeaderMove(c.admin, topic), ""
	case fault.KindLatency, fault.KindBandwidth, fault.KindCutFIN, fault.KindCutRST, fault.KindHalfOpen, fault.KindBlackhole:
	}
	relays := u.target.relays[spec.Side]
	if u.target.spec.Kind == TargetDirect {
		relays = u.target.relays[SideClients]
	}
	if len(relays) == 0 {
		return fault.Fault{}, "its connections do not go through a relay, because this run does not control the advertised addresses of the brokers"
	}
	if spec.Kind == fault.KindLatency {
		return fault.NewLatency(time.Duration(spec.Latency), time.Duration(spec.Jitter), relays...), ""
	}
	if spec.Kind == fault.KindBandwidth {
		return fault.NewBandwidth(int64(spec.Rate), relays...), ""
	}
	return fault.NewCut(spec.Kind, spec.Share, u.number, relays...), ""
}

// topicOf returns the topic of the named workload in this turn, or the shared topic of that name. If the run has
// created neither, it returns "", so that a fault never touches a foreign topic of an existing cluster.
func (u *turn) topicOf(name string) string {
	for _, j := range u.jobs {
		if r, ok := j.(*recordsJob); ok && r.spec.Name == name {
			return r.topic
		}
	}
	if u.target.cluster.topics[name] == nil {
		return ""
	}
	return name
}

// oneLine shortens a text to one line: errors of brokers contain their log.
func oneLine(text string) string {
	text, _, cut := strings.Cut(text, "\n")
	const longest = 600 // A refusal must fit, with its remedy at the end.
	if len(text) > longest {
		text, cut = text[:longest], true
	}
	if cut {
		text += " ..."
	}
	return text
}
