// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"slices"

	"tiergate/config"
	"tiergate/config/loginconfig"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/fault"
	"tiergate/upstream/login"
)

// Scenario describes a run. docs/loadtest.md lists every key with its unit and default. The decoder applies
// these struct tags: "default", "min" (the lowest value), "oneof" (the allowed words) and "for" (the kinds that have the key;
// see groups).
type Scenario struct {
	Name     string    `yaml:"name"`
	About    string    `yaml:"about" expand:"no"`
	Clusters []Cluster `yaml:"clusters"`
	Topics   []Topic   `yaml:"topics"`
	Targets  []Target  `yaml:"targets"`
	Phases   []Phase   `yaml:"phases"`
	Bounds   []Bound   `yaml:"bounds"`

	// Text is the YAML source.
	Text string
	// onBrokers names the built-in scenario that replaces this one if Options.Cluster chooses real brokers, and onGateway
	// the one for Options.Through.
	onBrokers, onGateway string
	// unselected names the phases that Options.Phases has removed.
	unselected []string
	// prefix begins the names of the topics that a turn creates.
	prefix string
}

// Cluster describes the brokers that a run uses.
type Cluster struct {
	Name string      `yaml:"name"`
	Kind ClusterKind `yaml:"kind" oneof:"real sim existing frames" default:"real"`
	// Version is the Kafka version of real or simulated brokers.
	Version string `yaml:"version" default:"4.1.1"`
	// Brokers is the number of brokers.
	Brokers int  `yaml:"brokers" default:"1"`
	Tiered  bool `yaml:"tiered" default:"true"`
	// Heap is the largest heap of a real broker.
	Heap Size `yaml:"heap" min:"64MiB" default:"384MiB"`
	// JVM are additional Java options of real brokers.
	JVM []string `yaml:"jvm"`
	// Dir is where the run creates a directory for the files of a real cluster. That directory is removed at the end.
	Dir        string            `yaml:"dir"`
	Properties map[string]string `yaml:"properties"`
	// Bootstrap are the addresses of an existing cluster.
	Bootstrap []string `yaml:"bootstrap" for:"existing"`
	// login, sharing and connectTo are how clients connect to an existing cluster. They come from Options.
	login     login.Login
	sharing   loginconfig.Sharing
	connectTo config.ConnectTo
}

// Topic is a topic that workloads share. It is created on every cluster before the first phase.
type Topic struct {
	Name       string            `yaml:"name"`
	Partitions int               `yaml:"partitions" min:"1" default:"1"`
	Replicas   int               `yaml:"replicas" default:"-1"`
	Tiered     bool              `yaml:"tiered"`
	Configs    map[string]string `yaml:"configs"`
	// Records is the number of records that are produced before the first phase, in all partitions together.
	Records    int  `yaml:"records" min:"0"`
	RecordSize Size `yaml:"record_size" min:"40" default:"1KiB"`
	// Uploaded makes the run wait until every partition with records has some that are only in remote storage.
	Uploaded bool `yaml:"uploaded"`
	// Copied makes the run wait only until every partition has a segment in remote storage. If that does not happen,
	// the run goes on, and is incomplete.
	Copied bool `yaml:"copied"`
	// Flow is how many records per second are appended all the time, so that offsets change.
	Flow int `yaml:"flow" min:"0"`
	// largestBatch is the cluster's limit for this topic, or 0 if it is unknown.
	largestBatch Size
	// noCopy is why the cluster cannot give the topic the uploads of Copied, or nil.
	noCopy error
}

// Target is a proxy, or a direct connection, between clients and brokers.
type Target struct {
	Name string            `yaml:"name"`
	Kind report.TargetKind `yaml:"kind" oneof:"direct tiergate haproxy nginx copy relay external"`
	// Cluster is the name of a cluster. The default is the first cluster.
	Cluster string `yaml:"cluster"`
	// Baseline is the target to compare this one with.
	Baseline string `yaml:"baseline"`
	// Bootstrap are the addresses of an external target.
	Bootstrap []string `yaml:"bootstrap" for:"external"`
	// Binary is the path of tiergate. If it is empty, gate.Binary finds or builds one.
	Binary string `yaml:"binary" for:"tiergate"`
	Mode   Mode   `yaml:"mode" oneof:"rewrite direct" default:"rewrite" for:"tiergate"`
	// Config has more top-level keys of tiergate's configuration.
	Config map[string]string `yaml:"config" for:"tiergate"`
	// Instances is the number of tiergate processes behind HAProxy. 0 means one process, without HAProxy.
	Instances int `yaml:"instances" min:"0" for:"tiergate"`
	// Threads is how many threads transfer bytes. 0 means one for each core.
	Threads int `yaml:"threads" min:"0" for:"tiergate haproxy nginx copy"`
	// Splice makes HAProxy splice in both directions in every phase. Which set-up is cheaper depends on the machine.
	Splice bool `yaml:"splice" for:"haproxy"`
	// Buffers makes HAProxy copy through buffers of 256 KiB in every phase, unless Splice is set.
	Buffers bool `yaml:"buffers" for:"haproxy"`
	// Metrics is the URL of an external target's Prometheus endpoint.
	Metrics string `yaml:"metrics" for:"external"`
	// gateway is set if the target is that of Options.Through.
	gateway *Gateway
}

// Phase is a set of workloads that run at the same time, on one target after another.
type Phase struct {
	Name string `yaml:"name"`
	// OneByOne makes the workloads run one after another, each as a phase of its own.
	OneByOne bool `yaml:"one_by_one"`
	// Targets are the targets of the phase. The default is all targets.
	Targets []string `yaml:"targets"`
	Rounds  int      `yaml:"rounds" min:"1" default:"1"`
	// Counting is the number of extra rounds that count system calls. The first of them also counts events. No other
	// figure is taken from these rounds, because counting slows a target down.
	Counting  int        `yaml:"counting" min:"0"`
	WarmUp    Duration   `yaml:"warm_up"`
	Duration  Duration   `yaml:"duration" default:"10s"`
	Workloads []Workload `yaml:"workloads"`
	Faults    []FaultAt  `yaml:"faults"`
	// MayEndEarly lets the run pass although the write limit of an existing cluster has ended turns early.
	MayEndEarly bool `yaml:"may_end_early"`

	// lacksFaults is set if Options.Duration leaves no time for some faults.
	lacksFaults bool
}

// Workload describes what a group of clients does.
type Workload struct {
	Name string       `yaml:"name"`
	Kind WorkloadKind `yaml:"kind" oneof:"produce consume produce-consume catch-up group-churn connections admin requests pending-upload tiering-changes frames frames-idle frames-stalled producer-perf-test consumer-perf-test"`
	// Targets are the targets that the workload runs on. The default is those of the phase.
	Targets []string `yaml:"targets"`
	// Topic names one of Scenario.Topics. If it is empty, each turn gets a new topic. For the kinds connections and
	// admin it has no effect, but is accepted because earlier releases accepted it.
	Topic string `yaml:"topic" for:"consume catch-up requests pending-upload connections admin"`
	// Clients is the number of producers, consumers, members or connections.
	Clients int `yaml:"clients" min:"1" default:"1"`
	// Records is how many records one of Kafka's own tools transfers in a turn.
	Records int `yaml:"records" min:"1" default:"100000" for:"tools"`

	Partitions int               `yaml:"partitions" min:"1" default:"12" for:"producing tools"`
	Replicas   int               `yaml:"replicas" default:"-1" for:"producing tiering-changes"`
	Configs    map[string]string `yaml:"configs" for:"producing"`

	RecordSize  Size     `yaml:"record_size" min:"40" default:"1KiB" for:"producing tools"`
	Batch       Size     `yaml:"batch" min:"1KiB" default:"1MiB" for:"producing"`
	Linger      Duration `yaml:"linger" for:"producing"`
	Acks        Acks     `yaml:"acks" oneof:"all leader none" default:"all" for:"producing"`
	Compression string   `yaml:"compression" oneof:"none gzip snappy lz4 zstd" default:"none" for:"producing"`
	Keys        int      `yaml:"keys" min:"0" for:"producing"`
	Idempotent  bool     `yaml:"idempotent" default:"true" for:"producing"`
	// Sample is a file whose content fills the records. sample is that content, once a run has read it.
	Sample string `yaml:"sample" for:"producing"`
	sample []byte
	// Transaction is the number of records in each transaction. 0 means no transactions.
	Transaction int     `yaml:"transaction" min:"0" for:"producing"`
	AbortShare  float64 `yaml:"abort_share" for:"producing"`
	// InFlight bounds the records of a producer that are not acknowledged.
	InFlight int `yaml:"in_flight" min:"1" default:"10000" for:"producing"`
	Requests int `yaml:"requests_in_flight" min:"1" default:"5" for:"producing framed"`

	// Rate is the number of records, connections or requests per second, of all clients together. 0 means a closed
	// loop, which does as many as possible.
	Rate   float64 `yaml:"rate" min:"0" for:"producing connections admin frames"`
	RateOf *RateOf `yaml:"rate_of" for:"producing connections admin frames"`

	Consumers int `yaml:"consumers" min:"1" default:"1" for:"produce-consume group-churn"`
	// ConsumeRate bounds the records per second of each consumer. 0 means no bound.
	ConsumeRate float64 `yaml:"consume_rate" min:"0" for:"reading"`
	FetchBytes  Size    `yaml:"fetch_bytes" min:"1" default:"1MiB" for:"reading requests"`

	// Every is the time between two changes of a group's members, or two requests of a client.
	Every Duration `yaml:"every" for:"group-churn pending-upload tiering-changes"`
	// Hold is how long a connection is kept.
	Hold Duration `yaml:"hold" for:"connections"`

	// Timestamp is the timestamp that pending-upload requests.
	Timestamp int `yaml:"timestamp" default:"-6" for:"pending-upload"`

	// API is the kind of request. Frame is the size of the larger of request and response. TLS makes clients use TLS,
	// which the target terminates.
	API   string `yaml:"api" oneof:"fetch produce list-offsets metadata" default:"fetch" for:"framed requests"`
	Frame Size   `yaml:"frame" min:"64" default:"1MiB" for:"framed"`
	TLS   bool   `yaml:"tls" for:"framed tools"`
}

// RateOf is a share of the rate of a workload in an earlier phase.
type RateOf struct {
	Workload string  `yaml:"workload"`
	Target   string  `yaml:"target"`
	Share    float64 `yaml:"share"`
}

// FaultAt is a fault at a time after the start of a turn's measured time.
type FaultAt struct {
	At   Duration   `yaml:"at"`
	Kind fault.Kind `yaml:"kind" oneof:"broker-restart broker-kill proxy-restart instance-kill instance-add rolling-restart leader-move latency bandwidth cut-fin cut-rst half-open blackhole"`
	// Within delays every start by a random time up to this.
	Within Duration `yaml:"within"`
	// For is how long the fault lasts. Every is the time between two starts, or 0 for a fault that happens once.
	For   Duration `yaml:"for"`
	Every Duration `yaml:"every"`
	// Node is the index of the broker.
	Node int `yaml:"node" for:"broker-restart broker-kill"`
	// Topic is a shared topic, or a workload that creates one.
	Topic string `yaml:"topic" for:"leader-move"`
	Side  Side   `yaml:"side" oneof:"clients brokers" default:"clients" for:"relayed"`
	// Share is the share of the connections that the fault affects.
	Share   float64  `yaml:"share" default:"1" for:"cut-fin cut-rst half-open"`
	Latency Duration `yaml:"latency" for:"latency"`
	Jitter  Duration `yaml:"jitter" for:"latency"`
	// Rate is the bandwidth in bytes per second.
	Rate Size `yaml:"rate" for:"bandwidth"`
}

// Bound is a bound on a figure of the report; see report.Bound.
type Bound struct {
	Text     string `yaml:"text" expand:"no"`
	Target   string `yaml:"target"`
	Workload string `yaml:"workload"`
	// Workloads applies the bound to each of several workloads.
	Workloads []string `yaml:"workloads"`
	Figure    string   `yaml:"figure"`
	By        string   `yaml:"by"`
	Against   string   `yaml:"against"`
	// BestOf replaces Against with several targets, of which the best one counts.
	BestOf          []string `yaml:"best_of"`
	AgainstWorkload string   `yaml:"against_workload"`
	AtLeast         *float64 `yaml:"at_least"`
	AtMost          *float64 `yaml:"at_most"`
}

// fill sets defaults that depend on other keys.
func (s *Scenario) fill() {
	if len(s.Clusters) == 0 {
		s.Clusters = []Cluster{defaults[Cluster]()}
	}
	for i := range s.Clusters {
		s.Clusters[i].Name = cmp.Or(s.Clusters[i].Name, "main")
	}
	for i := range s.Targets {
		t := &s.Targets[i]
		t.Name = cmp.Or(t.Name, string(t.Kind))
		t.Cluster = cmp.Or(t.Cluster, s.Clusters[0].Name)
	}
	for i := range s.Phases {
		p := &s.Phases[i]
		if len(p.Targets) == 0 {
			for _, t := range s.Targets {
				p.Targets = append(p.Targets, t.Name)
			}
		}
		for j := range p.Workloads {
			w := &p.Workloads[j]
			w.Name = cmp.Or(w.Name, string(w.Kind))
			if len(w.Targets) == 0 {
				w.Targets = p.Targets
			}
			if w.Acks != AcksAll {
				w.Idempotent = false
			}
		}
	}
}

// oneByOne returns the phases. A phase with OneByOne is replaced by one phase for each of its workloads.
func (s *Scenario) oneByOne() []Phase {
	var list []Phase
	for _, p := range s.Phases {
		if !p.OneByOne {
			list = append(list, p)
			continue
		}
		for _, w := range p.Workloads {
			one := p
			one.Name, one.Workloads = w.Name, []Workload{w}
			list = append(list, one)
		}
	}
	return list
}

// givenWork reports whether the phase ends when its workloads have done their work, and not after
// its duration.
func (p *Phase) givenWork() bool {
	return slices.ContainsFunc(p.Workloads, func(w Workload) bool {
		return w.Kind == WorkloadIdle || w.Kind == WorkloadStalled || w.Kind.perfTest()
	})
}

// hasWorkload reports whether a workload that has a target meets a condition.
func (s *Scenario) hasWorkload(wanted func(Workload) bool) bool {
	for _, p := range s.Phases {
		for _, t := range s.Targets {
			if slices.ContainsFunc(p.workloadsOn(t.Name), wanted) {
				return true
			}
		}
	}
	return false
}

// target returns the target of that name, or nil.
func (s *Scenario) target(name string) *Target {
	return find(s.Targets, func(t *Target) bool { return t.Name == name })
}

// cluster returns the cluster of that name, or nil.
func (s *Scenario) cluster(name string) *Cluster {
	return find(s.Clusters, func(c *Cluster) bool { return c.Name == name })
}

// topic returns the shared topic of that name, or nil.
func (s *Scenario) topic(name string) *Topic {
	return find(s.Topics, func(t *Topic) bool { return t.Name == name })
}

func find[T any](list []T, wanted func(*T) bool) *T {
	for i := range list {
		if wanted(&list[i]) {
			return &list[i]
		}
	}
	return nil
}

// bounds returns the bounds as the report has them.
func (s *Scenario) bounds() []report.Bound {
	var list []report.Bound
	for _, b := range s.Bounds {
		bound := report.Bound{
			Text: b.Text, Target: b.Target, Workload: b.Workload, Figure: report.Figure(b.Figure), By: report.By(b.By),
			Against: b.Against, BestOf: b.BestOf, AgainstWorkload: b.AgainstWorkload, AtLeast: b.AtLeast, AtMost: b.AtMost,
		}
		if b.Workload != "" {
			list = append(list, bound)
		}
		for _, workload := range b.Workloads {
			bound.Workload, bound.Text = workload, b.Text+", "+workload
			list = append(list, bound)
		}
	}
	return list
}
