// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/fault"
)

// relayedSides returns the sides of a target on which connections go through a relay. A relay adds latency, so it is
// used only if a fault of the scenario needs it.
func (s *Scenario) relayedSides(t Target) map[Side]bool {
	sides := make(map[Side]bool)
	for _, p := range s.Phases {
		for i := range p.Faults {
			if f := &p.Faults[i]; slices.Contains(fault.OfConnections(), f.Kind) && slices.Contains(p.Targets, t.Name) {
				if t.Kind == report.TargetDirect {
					sides[SideClients] = true // direct has only one side
				} else {
					sides[f.Side] = true
				}
			}
		}
	}
	return sides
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
	if u.target.spec.Kind == report.TargetDirect {
		relays = u.target.relays[SideClients]
	}
	if len(relays) == 0 {
		return fault.Fault{}, "its connections do not go through a relay, because this run does not control the advertised addresses of the brokers"
	}
	if spec.For == 0 && (spec.Kind == fault.KindLatency || spec.Kind == fault.KindBandwidth) {
		return fault.Fault{}, `it would end as soon as it begins; give it a time, such as "for: 5s"`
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
