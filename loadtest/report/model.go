// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import "time"

// Format is the version of the JSON form of a Run. It is increased when the meaning of a field
// changes, but not when a field is added.
const Format = 1

// Run is the result of a run of the load test. Its JSON form is stable: `loadtest compare` reads
// it, and users attach it to questions.
//
// A run has phases, one after the other. In each phase every target has one turn per round. The
// turns of a round are right after each other, so that changes of the machine affect all targets
// alike. In a turn all workloads of the phase run at the same time against one target. Figures
// are compared within a round.
//
// Sizes are in bytes, durations in seconds, and latencies in microseconds. Times are absolute.
type Run struct {
	Format int `json:"format"`
	// Tool is the version of the load test.
	Tool string `json:"tool"`
	// Started is when the run began and Seconds how long it took, warm-up included.
	Started time.Time `json:"started"`
	Seconds float64   `json:"seconds"`
	// Interrupted is set if the run was ended early.
	Interrupted bool `json:"interrupted,omitempty"`
	// Simulated is set if a cluster was simulated, which makes the figures meaningless.
	Simulated   bool        `json:"simulated,omitempty"`
	Environment Environment `json:"environment"`
	Scenario    Scenario    `json:"scenario"`
	// Rounds is the largest planned number of rounds of a phase.
	Rounds  int      `json:"rounds"`
	Targets []Target `json:"targets"`
	// Marks are the faults and other events, in the order of At.
	Marks []Mark `json:"marks,omitempty"`
	// Bounds are the scenario's bounds on the figures; see Check.
	Bounds []Bound `json:"bounds,omitempty"`
	// Tables hold results that do not fit into Targets, such as those of the followers.
	Tables []Table `json:"tables,omitempty"`
	// Faults describe the failed checks other than counts and bounds. They are sentences without a full stop.
	Faults []string `json:"faults,omitempty"`
	// Result is computed by Evaluate from the other fields.
	Result Result `json:"verdict"`
	// Missing says what was not measured, and why. Its elements are sentences without a full stop.
	Missing []string `json:"missing,omitempty"`
	// Notes help to read the figures, and do not change the result. They are sentences without a full stop.
	Notes []string `json:"notes,omitempty"`
}

// Environment is where a run took place. Unknown fields are empty.
type Environment struct {
	CPU   string `json:"cpu"`
	Cores int    `json:"cores"`
	// Memory is the machine's memory in bytes.
	Memory int64 `json:"memory_bytes,omitempty"`
	// System is a value such as "linux/amd64", and Kernel a value such as "6.1.0".
	System string `json:"system"`
	Kernel string `json:"kernel,omitempty"`
	// Congestion is TCP's congestion control.
	Congestion string `json:"congestion_control,omitempty"`
	Go         string `json:"go"`
	// Software is other software in the run: brokers, peers, Java.
	Software []Software `json:"software,omitempty"`
}

// Software is the name and the version of a program.
type Software struct {
	Name    string `json:"name"`
	Version string `json:"version"`
}

// Scenario is the scenario of the run.
type Scenario struct {
	Name string `json:"name"`
	// Text is the YAML source.
	Text string `json:"text"`
}

// TargetKind is what is between the clients and the brokers.
type TargetKind string

// The kinds of targets.
const (
	// TargetDirect: nothing.
	TargetDirect TargetKind = "direct"
	// TargetTiergate: a tiergate that the load test started.
	TargetTiergate TargetKind = "tiergate"
	// TargetHAProxy and TargetNginx: layer 4 proxies that the load test started.
	TargetHAProxy TargetKind = "haproxy"
	TargetNginx   TargetKind = "nginx"
	// TargetCopy: a pair of io.Copy in Go for each connection.
	TargetCopy TargetKind = "copy"
	// TargetRelay: a bare relay in Go that only splices.
	TargetRelay TargetKind = "relay"
	// TargetExternal: a server at an address that the user gave.
	TargetExternal TargetKind = "external"
)

// Target is a proxy, or a direct connection, between clients and brokers.
type Target struct {
	// Name is unique in the run.
	Name string     `json:"name"`
	Kind TargetKind `json:"kind"`
	// Text is a description in one line: addresses, versions, relevant settings.
	Text string `json:"text,omitempty"`
	// Baseline is the name of the target that the tables compare this one with; empty for a
	// baseline itself.
	Baseline string `json:"baseline,omitempty"`
	// Workloads are in the order of the scenario.
	Workloads []Workload `json:"workloads"`
	// Turns are in the order in which they took place.
	Turns []Turn `json:"turns"`
}

// Turn is the time that one target had in a round of a phase, without the warm-up.
type Turn struct {
	// Phase is the name of the phase. Each of the target's workloads with that phase has
	// a Round with the same number.
	Phase string `json:"phase"`
	// Round counts from 1.
	Round   int       `json:"round"`
	Start   time.Time `json:"start"`
	Seconds float64   `json:"seconds"`
	// MachineBusy is the share of the load test's CPUs that was in use, by any process. It is 0 if unknown.
	MachineBusy float64 `json:"machine_busy,omitempty"`
	// Process has one point a second, or for TargetExternal one for each scrape. The last one is at the end of the
	// turn. It is empty if the usage of the target's processes is unknown.
	Process []ProcessPoint `json:"process,omitempty"`
	// Metrics are chosen series of the target's Prometheus endpoint.
	Metrics []Metric `json:"metrics,omitempty"`
}

// ProcessPoint is the usage since the previous point, or since the turn began.
type ProcessPoint struct {
	// Second is the end of the interval, in seconds since the turn began.
	Second float64 `json:"second"`
	// CPU is the CPU time of the target's processes in seconds: of the proxy, not of the
	// brokers. It is 0 for TargetDirect.
	CPU float64 `json:"cpu_s"`
	// CPUHarness is the CPU time of the load test itself, and CPUMachine that of all processes on the machine. They are
	// 0 if unknown.
	CPUHarness float64 `json:"cpu_harness_s,omitempty"`
	CPUMachine float64 `json:"cpu_machine_s,omitempty"`
	// RSS is the resident memory of the target's processes at the end, in bytes.
	RSS int64 `json:"rss_bytes"`
	// Peak is the highest resident memory since the turn began, including the warm-up. It is 0 if unknown.
	Peak int64 `json:"peak_bytes,omitempty"`
}

// Metric is one series of a Prometheus endpoint.
type Metric struct {
	// Name includes the labels, as in the text format: tiergate_exchanges_total{api="Fetch"}.
	Name string `json:"name"`
	// Counter is set if the value only grows. Plots then show its growth per second.
	Counter bool          `json:"counter,omitempty"`
	Points  []MetricPoint `json:"points"`
}

// MetricPoint is the value of a metric at a time, in seconds since the turn began.
type MetricPoint struct {
	Second float64 `json:"second"`
	Value  float64 `json:"value"`
}

// Workloads with one of these values of Operation are compared by bytes. All others are compared by operations.
const (
	OperationRecords = "records"
	OperationFrames  = "frames"
)

// Workload is what some clients did, in all rounds.
type Workload struct {
	// Name is unique in the target, and the same for all targets.
	Name string `json:"name"`
	// Kind is the kind in the scenario, such as produce or consume.
	Kind string `json:"kind"`
	// Phase names the phase; the workloads of a phase run at the same time.
	Phase string `json:"phase"`
	// Text is a description in one line: sizes, rates, numbers of clients.
	Text string `json:"text,omitempty"`
	// Operation names what the workload counts, in the plural, such as OperationRecords or "responses".
	Operation string `json:"operation"`
	// Latency defines the latencies, such as "from the time a record was due until it was
	// acknowledged"; empty if there are none.
	Latency string `json:"latency,omitempty"`
	// Paced is set if the scenario sets the speed, so that the throughput is the same on every target that keeps up.
	Paced bool `json:"paced,omitempty"`
	// Planned is the planned number of rounds. If it is 0, Run.Rounds applies.
	Planned int `json:"planned_rounds,omitempty"`
	// Rounds are in the order in which they took place.
	Rounds []Round `json:"rounds"`
}

// Round is one workload in one turn of one target.
type Round struct {
	// Round is the number of the round, as in the Turn.
	Round int `json:"round"`
	// Start and Seconds are the measured time, without the warm-up. A workload with a given
	// amount of work may end before the turn does.
	Start   time.Time `json:"start"`
	Seconds float64   `json:"seconds"`
	// Series has one point for each started second. The last one is shorter if Seconds is not
	// a whole number.
	Series []Point `json:"series"`
	// Latency has the latencies of all operations of the round, or is nil.
	Latency *Histogram `json:"latency_us,omitempty"`
	Counts  Counts     `json:"counts"`
	// Figures holds the figures that cannot be computed from the other fields and the Turn.
	Figures map[Figure]float64 `json:"figures,omitempty"`
}

// Point is one second of a round.
type Point struct {
	// Second is where the interval begins, in seconds since the start of the round.
	Second float64 `json:"second"`
	// Bytes counts the bytes of keys and values, before compression, that were acknowledged to producers or arrived at
	// consumers. Workloads without records count the bytes of their responses.
	Bytes int64 `json:"bytes"`
	// Operations counts the operations that ended. Errors counts those of them that failed.
	Operations int64 `json:"operations"`
	Errors     int64 `json:"errors,omitempty"`
	// These are the latencies of the operations that ended in this second, in microseconds. They are 0 if there were
	// none.
	P50  float64 `json:"p50_us"`
	P99  float64 `json:"p99_us"`
	P999 float64 `json:"p999_us"`
	Max  float64 `json:"max_us"`
}

// Counts are the results of verification in a round.
type Counts struct {
	// Sent counts the acknowledged records. Received counts the records that consumers received, including duplicates.
	Sent     int64 `json:"sent,omitempty"`
	Received int64 `json:"received,omitempty"`
	// Lost counts the acknowledged records that were never received.
	Lost int64 `json:"lost,omitempty"`
	// Duplicated counts the records that were received more than once. If the scenario allows duplicates, they count as
	// DuplicatesAllowed instead. That is so for producers without idempotence, and for groups that rebalance.
	Duplicated        int64 `json:"duplicated,omitempty"`
	DuplicatesAllowed int64 `json:"duplicates_allowed,omitempty"`
	// Reordered counts the records that were received after a later record of the same producer and partition.
	Reordered int64 `json:"reordered,omitempty"`
	// Corrupt counts the records with a wrong checksum, and those that were aborted or never sent.
	Corrupt int64 `json:"corrupt,omitempty"`
	// Errors counts the operations that failed after retries. Retriable counts the retries, which are expected under
	// faults.
	Errors    int64 `json:"errors,omitempty"`
	Retriable int64 `json:"retriable,omitempty"`
	// Responses counts the offsets that were compared, one for each partition in a response. Wrong counts those that
	// were wrong.
	Responses int64 `json:"answers,omitempty"`
	Wrong     int64 `json:"wrong,omitempty"`
	// Throttled counts the responses with which a broker throttled a client, including those of the warm-up.
	Throttled int64 `json:"throttled,omitempty"`
}

// Mark is a fault or another event.
type Mark struct {
	At time.Time `json:"at"`
	// Until is when it ended; zero for an instant event.
	Until time.Time `json:"until,omitzero"`
	// Kind is a fault.Kind, or another single word. Two kinds describe the turn whose Start is At. "partial" says that the
	// turn has lacked a fault or has ended early, and "slowed" that the write limit has slowed its producers down.
	Kind string `json:"kind"`
	// Text describes the event and its outcome in one line.
	Text string `json:"text"`
	// Target is the name of the affected target; empty for all.
	Target string `json:"target,omitempty"`
}

// Figure is a number that a target has in a round of a workload.
type Figure string

// The figures, with their units.
const (
	FigureThroughput    Figure = "throughput"      // bytes per second
	FigureRate          Figure = "rate"            // operations per second
	FigureP50           Figure = "p50"             // microseconds
	FigureP99           Figure = "p99"             // microseconds
	FigureP999          Figure = "p999"            // microseconds
	FigureMax           Figure = "max"             // microseconds
	FigureCPUPerGB      Figure = "cpu_per_gb"      // CPU seconds of the target per 10^9 bytes
	FigureCPUPerMillion Figure = "cpu_per_million" // CPU seconds of the target per 10^6 operations
	FigurePeakRSS       Figure = "peak_rss"        // bytes

	// These figures exist only in Round.Figures.
	FigureWire          Figure = "wire_throughput"    // bytes of requests and responses per second, without TLS
	FigureCompression   Figure = "compression_ratio"  // bytes of produced batches before compression, per byte after it
	FigurePause         Figure = "longest_pause"      // microseconds that a client waited for an operation, retries included; only with faults
	FigureCPUOfAll      Figure = "cpu_of_all_per_gb"  // CPU seconds of target, clients and server per 10^9 bytes
	FigureRSS           Figure = "rss"                // bytes at the end
	FigureRSSAtRest     Figure = "rss_at_rest"        // bytes before the first connection
	FigureRSSAnonAtRest Figure = "rss_anon_at_rest"   // of these, the process's own (RssAnon)
	FigureRSSConnection Figure = "rss_per_connection" // bytes, without those at rest
	FigureRSSStalled    Figure = "rss_stalled"        // most bytes while clients do not read

	// These also exist only in Round.Figures. They count events per 10^9 bytes or per 1,000 operations.
	FigureCalls    Figure = "system_calls"
	FigureWaits    Figure = "epoll_waits"
	FigureBlocking Figure = "blocking_waits" // epoll waits that may block
	FigureControls Figure = "epoll_controls"
	FigureSplices  Figure = "splices"
	FigureFutexes  Figure = "futexes"
	FigureSwitches Figure = "context_switches"
	FigureEvents   Figure = "events"         // of tiergate's loops
	FigureUseless  Figure = "useless_events" // of these, those that changed nothing
)

// By is how a bound compares.
type By string

// The ways to compare.
const (
	// ByRatio: the median over rounds of the target's figure divided by that of Against.
	ByRatio By = "ratio"
	// ByDifference: the median over rounds of the target's figure minus that of Against.
	ByDifference By = "difference"
	// ByValue: the median over rounds of the target's figure.
	ByValue By = "value"
	// BySpread: the target's median divided by the worst round of Against. If the target is no worse than that round,
	// the value is at most 1, or at least 1 for a figure in which more is better.
	BySpread By = "spread"
)

// Bound is a bound on a figure. At least one of AtLeast and AtMost is set.
type Bound struct {
	// Text describes the bound, such as "produce throughput beside HAProxy's".
	Text     string `json:"text"`
	Target   string `json:"target"`
	Workload string `json:"workload"`
	Figure   Figure `json:"figure"`
	By       By     `json:"by"`
	// Against is the other target, empty with ByValue.
	Against string `json:"against,omitempty"`
	// BestOf replaces Against with several targets, of which the best one in the figure counts.
	BestOf []string `json:"best_of,omitempty"`
	// AgainstWorkload is the other workload, if it has another name.
	AgainstWorkload string   `json:"against_workload,omitempty"`
	AtLeast         *float64 `json:"at_least,omitempty"`
	AtMost          *float64 `json:"at_most,omitempty"`
}

// Table is a result that does not fit into Targets. It may consist of Items alone.
type Table struct {
	Title string `json:"title"`
	// Text is shown below the title, and Items as a list below that; both may be empty.
	Text  string   `json:"text,omitempty"`
	Items []string `json:"items,omitempty"`
	// Detail is set if the table appears only on the HTML page.
	Detail bool       `json:"detail,omitempty"`
	Head   []string   `json:"head"`
	Rows   [][]string `json:"rows"`
	// Missing names the rows that are not valid measurements, in the form of Run.Missing.
	Missing []string `json:"missing,omitempty"`
}

// Outcome is a Result in one word.
type Outcome string

// The outcomes, the worst one first.
const (
	// Failed: a record was lost, duplicated, out of order or corrupt, an offset was wrong, an
	// operation failed after retries, or a bound does not hold.
	Failed Outcome = "failed"
	// Incomplete: no check failed, but not everything was measured.
	Incomplete Outcome = "incomplete"
	// Passed: everything was measured, and no check failed.
	Passed Outcome = "passed"
)

// Result is the result of the verification.
type Result struct {
	Outcome Outcome `json:"outcome"`
	// Reasons are sentences without a full stop, the worst first.
	Reasons []string `json:"reasons,omitempty"`
	// Bounds has what was measured for each of Run.Bounds. A verdict that is open only by chance does not change Outcome.
	Bounds []Measured `json:"bounds,omitempty"`
}

// Measured is the result of a bound.
type Measured struct {
	// Text is that of the bound.
	Text string `json:"text"`
	// Value is nil if it was not measured.
	Value    *float64  `json:"value,omitempty"`
	Interval *Interval `json:"interval,omitempty"`
	Verdict  Verdict   `json:"verdict"`
}
