// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/fault"
)

// validator finds faults that involve several keys, and values out of range.
type validator struct {
	*decoder
	scenario *Scenario
	names    map[string]bool // of workloads so far, with their targets
}

var plainName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,60}$`)

const wantPlainName = `letters, digits, ".", "_" and "-", from 1 to 60 characters`

// named reports an unknown name.
func (v *validator) named(path, name, what string, known func(string) bool) {
	if name != "" && !known(name) {
		v.Fault(path, "unknown %s %q", what, name)
	}
}

// rule is a condition for the key at a path.
type rule struct {
	path string
	ok   bool
	want string
}

// need reports a key that is invalid or missing.
func (v *validator) need(r rule) {
	if !r.ok && !v.Faulty[r.path] {
		v.Fault(r.path, "want %s", r.want)
	}
}

func (v *validator) name(path, name string) {
	v.need(rule{path, plainName.MatchString(name), wantPlainName})
}

func (v *validator) replicas(path string, n int) {
	v.need(rule{path + ".replicas", n >= 1 || n == clusterDefault, "at least 1, or -1 for the cluster's default"})
}

func (v *validator) isTarget(name string) bool  { return v.scenario.target(name) != nil }
func (v *validator) isCluster(name string) bool { return v.scenario.cluster(name) != nil }
func (v *validator) isTopic(name string) bool   { return v.scenario.topic(name) != nil }

func (v *validator) scenarioFaults() {
	s := v.scenario
	v.name("name", s.Name)
	v.need(rule{"targets", len(s.Targets) > 0, "at least one target"})
	v.need(rule{"phases", len(s.Phases) > 0, "at least one phase"})
	for i := range s.Clusters {
		v.clusterFaults(fmt.Sprintf("clusters[%d]", i), &s.Clusters[i])
	}
	unique(v, "clusters", s.Clusters, func(c Cluster) string { return c.Name })
	for i, t := range s.Topics {
		path := fmt.Sprintf("topics[%d]", i)
		v.name(path+".name", t.Name)
		v.replicas(path, t.Replicas)
		v.need(rule{path + ".uploaded", !t.Uploaded || t.Tiered && t.Records > 0, "false, or a topic that is tiered and has records"})
		v.need(rule{path + ".copied", !t.Copied || t.Tiered && t.Records >= t.Partitions, "false, or a topic that is tiered and has records in each partition"})
	}
	unique(v, "topics", s.Topics, func(t Topic) string { return t.Name })
	for i := range s.Targets {
		v.targetFaults(fmt.Sprintf("targets[%d]", i), &s.Targets[i])
	}
	unique(v, "targets", s.Targets, func(t Target) string { return t.Name })
	v.names = make(map[string]bool)
	for i := range s.Phases {
		v.phaseFaults(fmt.Sprintf("phases[%d]", i), &s.Phases[i])
	}
	unique(v, "phases", s.Phases, func(p Phase) string { return p.Name })
	for i := range s.Bounds {
		v.boundFaults(fmt.Sprintf("bounds[%d]", i), &s.Bounds[i])
	}
}

// unique reports duplicate names in a list.
func unique[T any](v *validator, path string, list []T, name func(T) string) {
	seen := make(map[string]int)
	for i, item := range list {
		if first, ok := seen[name(item)]; ok {
			v.Fault(fmt.Sprintf("%s[%d]", path, i), "duplicate name %q, already used by %s[%d]", name(item), path, first)
		} else {
			seen[name(item)] = i
		}
	}
}

var kafkaVersion = regexp.MustCompile(`^\d+\.\d+\.\d+$`)

func (v *validator) clusterFaults(path string, c *Cluster) {
	v.name(path+".name", c.Name)
	v.need(rule{path + ".version", kafkaVersion.MatchString(c.Version), "a Kafka version such as 4.1.1"})
	v.need(rule{path + ".brokers", c.Brokers >= 1 && c.Brokers <= 9, "from 1 to 9"})
	v.need(rule{path + ".bootstrap", c.Kind != ClusterExisting || len(c.Bootstrap) > 0, "addresses of the existing cluster"})
}

func (v *validator) targetFaults(path string, t *Target) {
	v.need(rule{path + ".kind", t.Kind != "", "direct, tiergate, haproxy, nginx, copy, relay or external"})
	if t.Kind != "" {
		v.name(path+".name", t.Name) // the default is the kind
	}
	v.named(path+".cluster", t.Cluster, "cluster", v.isCluster)
	v.named(path+".baseline", t.Baseline, "target", v.isTarget)
	v.need(rule{path + ".bootstrap", t.Kind != report.TargetExternal || len(t.Bootstrap) > 0, "addresses of the external target"})
	v.need(rule{path + ".instances", t.Instances <= 9, "from 0 to 9"})
	if c := v.scenario.cluster(t.Cluster); c != nil && t.Instances > 0 {
		v.need(rule{path + ".instances", t.Mode != ModeDirect && c.Kind != ClusterFrames, "0, or mode: rewrite and a cluster of brokers"})
	}
	if c := v.scenario.cluster(t.Cluster); c != nil && c.Kind != ClusterReal && c.Kind != ClusterFrames && t.atBrokersAddress() {
		v.Fault(path, "rewrites no addresses, so brokers must advertise its port: want a cluster of kind: real")
	}
}

func (v *validator) phaseFaults(path string, p *Phase) {
	v.name(path+".name", p.Name)
	for i, name := range p.Targets {
		v.named(fmt.Sprintf("%s.targets[%d]", path, i), name, "target", v.isTarget)
	}
	v.need(rule{path + ".counting", p.Counting <= p.Rounds, "0 to the number of rounds"})
	v.need(rule{path + ".duration", p.Duration > 0, "a time above 0"})
	v.need(rule{path + ".may_end_early", !p.MayEndEarly || !p.hasEvents(), "false, or a phase without faults, group-churn and tiering-changes"})
	v.need(rule{path + ".workloads", len(p.Workloads) > 0, "at least one workload"})
	for i := range p.Workloads {
		v.workloadFaults(fmt.Sprintf("%s.workloads[%d]", path, i), p, &p.Workloads[i])
	}
	for i := range p.Faults {
		f, at := &p.Faults[i], fmt.Sprintf("%s.faults[%d]", path, i)
		v.faultFaults(at, p, f)
		if f.Kind == fault.KindInstanceAdd {
			first := !slices.ContainsFunc(p.Faults[:i], func(earlier FaultAt) bool { return earlier.Kind == f.Kind })
			v.need(rule{at + ".kind", first && f.Every == 0 && f.For == 0, "one instance-add in a phase, without every and for: the instance stays until the turn ends"})
		}
	}
}

func (v *validator) workloadFaults(path string, p *Phase, w *Workload) {
	v.need(rule{path + ".kind", w.Kind != "", "the kind of a workload, such as produce"})
	if w.Kind != "" {
		v.name(path+".name", w.Name) // the default is the kind
	}
	for i, name := range w.Targets {
		at := path + ".targets"
		if v.Given(at) {
			at = fmt.Sprintf("%s[%d]", at, i)
		}
		v.named(at, name, "target", v.isTarget)
		if v.isTarget(name) && !slices.Contains(p.Targets, name) {
			v.Fault(at, "target %q is not one of the phase", name)
		}
		if t := v.scenario.target(name); t != nil {
			v.clusterOf(path+".kind", w.Kind, v.scenario.cluster(t.Cluster))
		}
		if id := w.Name + "\x00" + name; v.names[id] {
			v.Fault(path, "duplicate name %q, already used by another workload on target %s", w.Name, name)
		} else {
			v.names[id] = true
		}
	}
	v.named(path+".topic", w.Topic, "topic", v.isTopic)
	if slices.Contains([]WorkloadKind{WorkloadConsume, WorkloadCatchUp, WorkloadRequests, WorkloadPendingUpload}, w.Kind) {
		v.need(rule{path + ".topic", w.Topic != "", "the name of one of the scenario's topics"})
	}
	if t := v.scenario.topic(w.Topic); t != nil && (w.Kind == WorkloadConsume || w.Kind == WorkloadCatchUp) {
		v.need(rule{path + ".topic", t.Records > 0 && t.Flow == 0, "a topic with records and without flow, so that all of them are known"})
	}
	if t := v.scenario.topic(w.Topic); t != nil && w.Kind == WorkloadRequests {
		v.need(rule{path + ".api", w.API != "produce", "fetch, list-offsets or metadata"})
		v.need(rule{path + ".topic", w.API != "fetch" || t.Records > 0 && !t.Tiered, "a topic with records that is not tiered, so that responses stay the same"})
	}
	v.numberFaults(path, w)
	if w.Kind.perfTest() {
		v.perfTestFaults(path, p, w)
	}
}

// perfTestFaults checks a workload of Kafka's own tools.
func (v *validator) perfTestFaults(path string, p *Phase, w *Workload) {
	v.need(rule{path + ".kind", p.OneByOne || len(p.Workloads) == 1, "a phase without other workloads, or with one_by_one: true"})
	v.need(rule{path + ".clients", w.Clients == 1, "1: the tool is one client"})
	for _, name := range w.Targets {
		if t := v.scenario.target(name); t != nil {
			terminates := t.relays() || t.Kind == report.TargetTiergate && t.Instances == 0
			v.need(rule{path + ".tls", !w.TLS || terminates, "false, or only targets that are one proxy which the run starts"})
		}
	}
}

// clusterOf reports a workload that its cluster cannot serve.
func (v *validator) clusterOf(path string, w WorkloadKind, c *Cluster) {
	if c != nil && w != "" {
		want := c.refuses(w)
		v.need(rule{path, want == "", want})
	}
}

// refuses returns "" if the cluster can serve the workload. Otherwise it returns what the scenario needs instead.
func (c *Cluster) refuses(w WorkloadKind) (want string) {
	switch {
	case w == WorkloadTiering && c.Kind == ClusterSim:
		return "another kind for a simulated cluster, whose topics cannot be altered"
	case w.perfTest() && c.Kind != ClusterReal:
		return "a cluster of kind: real for Kafka's own tools"
	case w.ofFrames() != (c.Kind == ClusterFrames):
		return "frames, frames-idle or frames-stalled with a cluster of kind: frames, and only there"
	}
	return ""
}

// servable returns an error if the clusters cannot serve the workloads once Options are applied.
func (s *Scenario) servable() error {
	for i := range s.Phases {
		for _, t := range s.Targets {
			for _, w := range s.Phases[i].workloadsOn(t.Name) {
				if c := s.cluster(t.Cluster); c.refuses(w.Kind) != "" {
					return fmt.Errorf("scenario %s, workload %s of kind %s on a cluster of kind %s: want %s", s.Name, w.Name, w.Kind, c.Kind, c.refuses(w.Kind))
				}
			}
		}
	}
	for i, c := range s.Clusters {
		if _, err := c.simVersion(); err != nil && c.Kind == ClusterSim {
			return err
		}
		if i > 0 && c.Kind == ClusterExisting && len(s.Topics) > 0 && slices.Equal(c.Bootstrap, s.Clusters[0].Bootstrap) {
			return fmt.Errorf("scenario %s compares clusters %s and %s, which are both %s here: choose targets of one of them with --target",
				s.Name, s.Clusters[0].Name, c.Name, strings.Join(c.Bootstrap, ","))
		}
	}
	return nil
}

// numberFaults checks the numbers of a workload.
func (v *validator) numberFaults(path string, w *Workload) {
	v.replicas(path, w.Replicas)
	v.need(rule{path + ".frame", w.Frame <= 1<<30, "at most 1GiB"})
	v.need(rule{path + ".record_size", w.RecordSize+1024 <= w.Batch, "no more than batch"})
	v.need(rule{path + ".abort_share", w.AbortShare >= 0 && w.AbortShare < 1, "from 0 to below 1"})
	v.need(rule{path + ".abort_share", w.AbortShare == 0 || w.Transaction > 0, "0, or a workload with transaction"})
	v.need(rule{path + ".transaction", w.Transaction == 0 || w.Acks == AcksAll && w.Idempotent, "0, or acks: all and idempotent: true"})
	v.need(rule{path + ".tls", !w.TLS || w.Rate == 0 && w.RateOf == nil, "false, or a workload without a rate"})
	if w.RateOf == nil {
		return
	}
	v.need(rule{path + ".rate_of.share", w.RateOf.Share > 0, "a share above 0"})
	v.named(path+".rate_of.target", w.RateOf.Target, "target", v.isTarget)
	if !v.names[w.RateOf.Workload+"\x00"+w.RateOf.Target] {
		v.Fault(path+".rate_of", "no earlier workload %q on target %q", w.RateOf.Workload, w.RateOf.Target)
	}
	v.need(rule{path + ".rate", w.Rate == 0, "only one of rate and rate_of"})
}

func (v *validator) faultFaults(path string, p *Phase, f *FaultAt) {
	kind := f.Kind
	v.need(rule{path + ".kind", kind != "", "the kind of a fault, such as cut-rst"})
	v.need(rule{path + ".at", f.At < p.Duration, "a time before the end of the phase, " + p.Duration.String()})
	v.need(rule{path + ".every", f.Every == 0 || f.Every > f.For, "0, or more than for"})
	v.need(rule{path + ".share", f.Share > 0 && f.Share <= 1, "above 0, up to 1"})
	v.need(rule{path + ".latency", kind != fault.KindLatency || f.Latency > 0, "a time above 0"})
	v.need(rule{path + ".jitter", f.Jitter <= f.Latency, "at most latency"})
	v.need(rule{path + ".rate", kind != fault.KindBandwidth || f.Rate >= 1<<10, "bytes per second, at least 1KiB"})
	if kind == fault.KindLeaderMove {
		known := v.isTopic(f.Topic) || slices.ContainsFunc(p.Workloads, func(w Workload) bool { return w.Name == f.Topic })
		v.need(rule{path + ".topic", known, "one of the scenario's topics, or a workload of the phase"})
	}
}

func (v *validator) boundFaults(path string, b *Bound) {
	v.named(path+".target", b.Target, "target", v.isTarget)
	v.named(path+".against", b.Against, "target", v.isTarget)
	v.need(rule{path + ".target", b.Target != "", "a target"})
	for i, name := range b.BestOf {
		v.named(fmt.Sprintf("%s.best_of[%d]", path, i), name, "target", v.isTarget)
	}
	v.need(rule{path + ".workload", (b.Workload == "") != (len(b.Workloads) == 0), "a workload, or workloads"})
	v.need(rule{path + ".at_most", b.AtLeast != nil || b.AtMost != nil, "at_least or at_most"})
	if err := oneOf(b.Figure, report.Figures()...); err != nil {
		v.Fault(path+".figure", "%v", err)
	}
	by := report.By(b.By)
	if err := oneOf(b.By, report.ByRatio, report.ByDifference, report.ByValue, report.BySpread); err != nil {
		v.Fault(path+".by", "%v", err)
	}
	v.need(rule{path + ".against", b.Against != "" || len(b.BestOf) > 0 || by == report.ByValue, "a target to compare with"})
}
