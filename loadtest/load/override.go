// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tiergate/config/loginconfig"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/gate"
)

// with returns the scenario with the options applied, and notes on what is left out.
func (s *Scenario) with(o Options) (*Scenario, []string, error) {
	if s.onBrokers != "" && o.Cluster != "" && ClusterKind(o.Cluster) != ClusterSim {
		name := s.onBrokers
		if o.Through != nil {
			name = s.onGateway
		}
		var err error
		if s, err = openBuiltin(name); err != nil {
			return nil, nil, err
		}
	}

	c := *s
	c.Clusters = slices.Clone(s.Clusters)
	c.Targets = slices.Clone(s.Targets)
	c.Phases = s.oneByOne()
	var missing []string
	if err := c.overrideClusters(o.Cluster); err != nil {
		return nil, nil, err
	}
	if err := c.setAccess(o); err != nil {
		return nil, nil, err
	}
	for _, name := range o.Targets {
		if s.target(name) == nil {
			return nil, nil, fmt.Errorf("scenario %s has no target %q", s.Name, name)
		}
	}
	if err := c.useGateway(o); err != nil {
		return nil, nil, err
	}
	c.Targets = slices.DeleteFunc(c.Targets, func(t Target) bool {
		if len(o.Targets) > 0 && !slices.Contains(o.Targets, t.Name) {
			return true
		}
		why := c.impossible(t)
		if why != "" {
			missing = append(missing, fmt.Sprintf("target %s is left out: %s", t.Name, why))
		}
		return why != ""
	})
	if len(c.Targets) == 0 {
		return nil, nil, fmt.Errorf("scenario %s: no target is left (%s)", s.Name, missing)
	}
	if slices.ContainsFunc(c.Targets, c.lendsCertificate) {
		return nil, nil, loginconfig.ErrUndecided
	}
	c.Clusters = slices.DeleteFunc(c.Clusters, func(k Cluster) bool {
		return !slices.ContainsFunc(c.Targets, func(t Target) bool { return t.Cluster == k.Name })
	})
	for i := range c.Phases {
		p := &c.Phases[i]
		p.Workloads = slices.Clone(p.Workloads)
		if o.Rounds > 0 {
			p.Rounds = o.Rounds
			p.Counting = min(p.Counting, o.Rounds)
		}
	}
	if err := c.setPrefix(o.Prefix); err != nil {
		return nil, nil, err
	}
	if err := c.onlyPhases(o.Phases); err != nil {
		return nil, nil, err
	}
	missing = append(missing, c.withoutPerfTests()...)
	missing = append(missing, c.overrideDurations(Duration(o.Duration))...)
	if err := c.servable(); err != nil {
		return nil, nil, err
	}
	if err := c.readSamples(); err != nil {
		return nil, nil, err
	}
	c.Bounds = slices.DeleteFunc(slices.Clone(c.Bounds), func(b Bound) bool {
		if c.measures(b) {
			return false
		}
		missing = append(missing, fmt.Sprintf("bound %q is not checked: one of its targets is not part of this run", cmp.Or(b.Text, b.Figure)))
		return true
	})
	return &c, missing, nil
}

// overrideDurations applies Options.Duration. It returns a note for each phase whose faults no longer fit.
func (s *Scenario) overrideDurations(d Duration) (notes []string) {
	for i := range s.Phases {
		p := &s.Phases[i]
		if d <= 0 || p.givenWork() {
			continue
		}
		if note := p.setDuration(d); note != "" && s.turns(p) > 0 {
			notes = append(notes, note)
		}
	}
	return notes
}

// measures reports whether the run has all targets that a bound needs. Of the targets in best_of, one is enough.
func (s *Scenario) measures(b Bound) bool {
	isTarget := func(name string) bool { return s.target(name) != nil }
	return isTarget(b.Target) && (b.Against == "" || isTarget(b.Against)) && (b.BestOf == nil || slices.ContainsFunc(b.BestOf, isTarget))
}

// onlyPhases keeps only the phases whose names begin with one of the given texts, and removes the bounds of the others.
func (s *Scenario) onlyPhases(beginnings []string) error {
	if len(beginnings) == 0 {
		return nil
	}
	s.Phases = slices.DeleteFunc(s.Phases, func(p Phase) bool {
		selected := slices.ContainsFunc(beginnings, func(start string) bool { return strings.HasPrefix(p.Name, start) })
		if !selected {
			s.unselected = append(s.unselected, p.Name)
		}
		return !selected
	})
	if len(s.Phases) == 0 {
		return fmt.Errorf("scenario %s has no phase whose name begins with %s", s.Name, strings.Join(beginnings, " or "))
	}
	missing := func(workload string) bool {
		return !slices.ContainsFunc(s.Phases, func(p Phase) bool {
			return slices.ContainsFunc(p.Workloads, func(w Workload) bool { return w.Name == workload })
		})
	}
	s.Bounds = slices.Clone(s.Bounds)
	for i := range s.Bounds {
		s.Bounds[i].Workloads = slices.DeleteFunc(slices.Clone(s.Bounds[i].Workloads), missing)
	}
	s.Bounds = slices.DeleteFunc(s.Bounds, func(b Bound) bool { return len(b.Workloads) == 0 && missing(b.Workload) })
	return nil
}

// selectionNotes names the phases that are not selected or have no target in this run, and each text with which no phase's
// name begins. The user chose these, so they stay out of report.Run.Missing, which would make the run incomplete.
func (s *Scenario) selectionNotes(beginnings []string) (notes []string) {
	if len(s.unselected) > 0 {
		notes = append(notes, "--phase leaves out these phases: "+strings.Join(s.unselected, ", "))
	}
	for _, start := range beginnings {
		if !slices.ContainsFunc(s.Phases, func(p Phase) bool { return strings.HasPrefix(p.Name, start) }) {
			notes = append(notes, fmt.Sprintf("--phase %q selects nothing; to list the phases, use --dry-run without --phase", start))
		}
	}
	for _, p := range s.Phases {
		if s.turns(&p) == 0 {
			notes = append(notes, fmt.Sprintf("phase %s is left out: none of its targets is part of this run", p.Name))
		}
	}
	return notes
}

// withoutPerfTests removes the phases of Kafka's own tools if Options.Cluster has replaced the real
// clusters. It returns a note for each.
func (s *Scenario) withoutPerfTests() (notes []string) {
	if slices.ContainsFunc(s.Clusters, func(c Cluster) bool { return c.Kind == ClusterReal }) {
		return nil
	}
	s.Phases = slices.DeleteFunc(s.Phases, func(p Phase) bool {
		tool := p.Workloads[0].Kind.perfTest() // it is alone in its phase
		if tool {
			notes = append(notes, fmt.Sprintf("phase %s is left out: Kafka's own tools need a cluster of kind: real", p.Name))
		}
		return tool
	})
	return notes
}

// impossible returns why a target is not possible here, or "".
func (s *Scenario) impossible(t Target) string {
	if kind := s.cluster(t.Cluster).Kind; t.atBrokersAddress() && kind != ClusterReal && kind != ClusterFrames {
		return "it rewrites no addresses, so it needs real brokers that advertise its port"
	}
	if t.relays() {
		if err := gate.Missing(string(t.Kind)); err != nil {
			return err.Error()
		}
	}
	if err := gate.Missing(gate.HAProxy); err != nil && t.Instances > 0 {
		return err.Error()
	}
	return ""
}

// lendsCertificate reports whether a target would use the client certificate of the login without the user's consent.
func (s *Scenario) lendsCertificate(t Target) bool {
	c := s.cluster(t.Cluster)
	return t.Kind == report.TargetTiergate && c.sharing.Undecided(c.login)
}

// setAccess applies the login and Options.ConnectTo to the existing clusters. It refuses options that need such a
// cluster if there is none.
func (s *Scenario) setAccess(o Options) error {
	applied := false
	for i := range s.Clusters {
		if c := &s.Clusters[i]; c.Kind == ClusterExisting {
			c.login = o.Login
			c.sharing = o.Sharing
			c.connectTo = o.ConnectTo
			applied = true
		}
	}
	if len(o.ConnectTo) > 0 && !applied {
		return errors.New("--connect-to needs an existing cluster: add --cluster HOST:PORT")
	}
	if o.WriteLimit > 0 && !applied {
		return errors.New("--write-limit needs an existing cluster: add --cluster HOST:PORT")
	}
	return nil
}

// overrideClusters applies Options.Cluster.
func (s *Scenario) overrideClusters(from string) error {
	if from == "" {
		return nil
	}
	kind, addresses := ClusterKind(from), []string(nil)
	if kind != ClusterReal && kind != ClusterSim {
		var err error
		if addresses, err = splitAddresses(from); err != nil {
			return err
		}
		kind = ClusterExisting
	}
	for i := range s.Clusters {
		s.Clusters[i].Kind, s.Clusters[i].Bootstrap = kind, addresses
	}
	return nil
}
