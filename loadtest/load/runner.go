// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/config"
	"tiergate/config/loginconfig"
	"tiergate/loadtest/load/budget"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/machine"
	"tiergate/upstream/login"
)

// Options are the options of Run.
type Options struct {
	Scenario *Scenario
	// Tool is the version of the harness, for the report.
	Tool string
	// Cluster, if set, overrides the scenario's clusters. It is "real", "sim", or the addresses of an existing cluster,
	// separated by commas.
	Cluster string
	// Targets are the names of the targets to use. By default, all are used.
	Targets []string
	// Login is how clients connect to existing clusters and external targets.
	Login login.Login
	// Through, if set, is tested instead of the tiergate that the run would start.
	Through *Gateway
	// Sharing lets a tiergate that the run starts use the client certificate of Login for its clients.
	Sharing loginconfig.Sharing
	// ConnectTo has the addresses of existing clusters and external targets that are dialed at another host and port.
	ConnectTo config.ConnectTo
	// WriteLimit is the most that the run writes to an existing cluster, in bytes before replication. With 0, the limit
	// follows from the free space of the brokers.
	WriteLimit Size
	// Prefix, if set, begins the names of all topics, groups and transactional ids of the run. It replaces "load-".
	Prefix string
	// Duration overrides the measured time of every phase, and Rounds the number of rounds. 0 keeps the scenario's
	// value.
	Duration time.Duration
	Rounds   int
	// Phases, if set, selects the phases whose names begin with one of these texts.
	Phases []string
	// Folder is the directory for the configurations and logs of started processes. By default, a temporary directory
	// is used.
	Folder string
	// Profile records a CPU profile of tiergate in each turn, and writes it to the target's directory.
	Profile bool
	// Progress is notified of what the run does.
	Progress Progress
	// Cancel Now to stop the run at once. Cancel the context of Run instead to end the run early, but still verify and
	// report what was measured.
	Now context.Context
}

// Progress is notified of what a run does. Its methods are called by several goroutines.
type Progress interface {
	// Say writes a permanent line.
	Say(format string, args ...any)
	// Second reports the state of a turn, once a second.
	Second(s Second)
}

// Second is the state of a turn after one of its seconds.
type Second struct {
	Phase, Target string
	Round, Rounds int
	// Elapsed is how much of the measured time has passed, and is negative during the warm-up. Duration is the whole
	// measured time.
	Elapsed, Duration time.Duration
	// Workloads are the names of the workloads, and Points has the latest point of each.
	Workloads []string
	Points    []report.Point
}

// runner is a run in progress.
type runner struct {
	Options
	log      *slog.Logger
	folder   string
	clusters map[string]*cluster
	targets  []*target
	report   *report.Run
	// certificate is the certificate file for targets that terminate TLS. tls is the matching configuration for
	// clients.
	certificate string
	tls         *tls.Config
	number      uint64 // of the next topic; in every record

	found [][]string // rows of faults that verification found

	// halt ends the run with a haltError. watching has the goroutines that read the free space of clusters.
	halt     context.CancelCauseFunc
	watching sync.WaitGroup

	mu sync.Mutex // guards report while faults run
}

// Run runs a scenario. If the run fails or is interrupted, the report has what was measured
// until then. An error means that the run could not continue. Faults that verification found
// are in the report.
func Run(ctx context.Context, o Options) (*report.Run, error) {
	if o.Now == nil {
		o.Now = context.Background()
	}
	const letter = 0xa << 60 // In hexadecimal, the number has 16 digits and begins with a letter, as isOfTurn needs.
	r := &runner{Options: o, clusters: make(map[string]*cluster), number: rand.Uint64()>>16<<16 | letter}
	r.log = slog.New(slog.NewTextHandler(progressWriter{o.Progress}, &slog.HandlerOptions{Level: slog.LevelInfo, ReplaceAttr: plainAttributes}))
	s, missing, err := o.Scenario.with(o)
	if err != nil {
		return nil, err
	}
	r.Scenario = s
	r.report = &report.Run{
		Format: report.Format, Tool: o.Tool, Started: time.Now(), Environment: machine.Environment(),
		Scenario: report.Scenario{Name: s.Name, Text: s.Text}, Bounds: s.bounds(), Missing: missing,
		Notes:     s.selectionNotes(o.Phases),
		Simulated: slices.ContainsFunc(s.Clusters, func(c Cluster) bool { return c.Kind == ClusterSim }),
	}
	for _, m := range slices.Concat(r.report.Notes, missing) {
		o.Progress.Say("%s", m)
	}
	for _, p := range s.Phases {
		r.report.Rounds = max(r.report.Rounds, p.Rounds)
	}
	unheard := context.AfterFunc(ctx, func() {
		o.Progress.Say("ending: verifying what was measured so far; press Ctrl-C again to stop at once")
	})
	defer unheard()
	err = r.run(ctx)
	r.report.Seconds = time.Since(r.report.Started).Seconds()
	r.report.Interrupted = ctx.Err() != nil
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil
	}
	if err != nil {
		r.report.Missing = append(r.report.Missing, oneLine("the run ended early: "+strings.TrimSuffix(err.Error(), ".")))
	}
	if len(r.found) > 0 {
		r.report.Tables = append(r.report.Tables, report.Table{
			Title: "Faults that verification found", Text: "The first few of each turn.", Head: []string{"target", "round", "workload", "fault"}, Rows: r.found,
		})
	}
	slices.SortStableFunc(r.report.Marks, func(a, b report.Mark) int { return a.At.Compare(b.At) })
	r.report.Result = report.Evaluate(r.report)
	return r.report, err
}

// progressWriter passes lines of the log to a Progress.
type progressWriter struct{ to Progress }

func (w progressWriter) Write(b []byte) (int, error) {
	w.to.Say("%s", string(b[:max(0, len(b)-1)]))
	return len(b), nil
}

// plainAttributes removes time and level, which a terminal does not need.
func plainAttributes(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
		return slog.Attr{}
	}
	return a
}

func (r *runner) run(ctx context.Context) (err error) {
	if r.folder = r.Folder; r.folder == "" {
		if r.folder, err = os.MkdirTemp("", "tiergate-loadtest-"); err != nil {
			return err
		}
		defer os.RemoveAll(r.folder)
	}
	defer func() { err = errors.Join(err, r.close()) }()

	ctx, r.halt = context.WithCancelCause(ctx)
	err = r.runPhases(ctx)
	r.halt(nil)
	r.watching.Wait()
	if reason, halted := errors.AsType[haltError](context.Cause(ctx)); halted {
		if errors.Is(err, context.Canceled) || errors.Is(err, budget.ErrHalted) {
			return reason
		}
		return errors.Join(reason, err)
	}
	return err
}

func (r *runner) runPhases(ctx context.Context) error {
	if err := r.prepare(ctx); err != nil {
		return err
	}
	for i := range r.Scenario.Phases {
		r.divideBudgets(r.Scenario.Phases[i:])
		if err := r.phase(ctx, &r.Scenario.Phases[i]); err != nil {
			return fmt.Errorf("phase %s: %w", r.Scenario.Phases[i].Name, err)
		}
	}
	return nil
}

// close stops everything that was started.
func (r *runner) close() error {
	var errs []error
	for _, c := range r.clusters {
		for _, t := range c.topics {
			errs = append(errs, t.close())
			if err := t.flowFailure(); err != nil {
				r.note(oneLine(fmt.Sprintf("the flow of topic %s: %v", t.spec.Name, err)))
			}
		}
		for _, stays := range c.deleteRemaining(r.Now) {
			r.remark("%s", stays)
		}
	}
	for _, t := range r.targets {
		t.close()
	}
	for _, c := range r.clusters {
		c.close()
	}
	return errors.Join(errs...)
}

// prepare starts clusters and targets, and creates the shared topics.
func (r *runner) prepare(ctx context.Context) error {
	s := r.Scenario
	var err error
	if r.certificate, r.tls, err = gate.Certificate(r.folder); err != nil {
		return err
	}
	listeners := make(map[string][]listenerFor)
	binary := ""
	for i, spec := range s.Targets {
		t, err := newTarget(spec, *s.cluster(spec.Cluster), i, r.folder, s.relayedSides(spec))
		if err != nil {
			return err
		}
		r.targets = append(r.targets, t)
		if t.listener != nil {
			listeners[spec.Cluster] = append(listeners[spec.Cluster], *t.listener)
		}
		if spec.Kind == report.TargetTiergate && spec.Binary == "" && binary == "" {
			if gate.Builds() {
				r.Progress.Say("building tiergate")
			}
			if binary, err = gate.Binary(ctx, filepath.Join(r.folder, "bin")); err != nil {
				return err
			}
		}
	}
	for _, c := range s.Clusters {
		if c.Kind == ClusterExisting {
			r.Progress.Say("connecting to cluster %s at %s", c.Name, strings.Join(c.Bootstrap, ","))
		} else {
			r.Progress.Say("starting cluster %s (%s)", c.Name, c.Kind)
		}
		up, err := startCluster(ctx, c, listeners[c.Name], r.log)
		if err != nil {
			return err
		}
		r.clusters[c.Name] = up
		r.report.Environment.Software = append(r.report.Environment.Software, up.software())
		if err := r.checkBrokers(ctx, up); err != nil {
			return fmt.Errorf("cluster %s: %w", c.Name, err)
		}
		if err := r.checkGateways(ctx, up); err != nil {
			return err
		}
		if err := r.createTopics(ctx, up); err != nil {
			return err
		}
	}
	for _, t := range r.targets {
		r.remarkOnTLS(t.spec)
		done := r.waitingFor(fmt.Sprintf("target %s, whose log is in %s", t.spec.Name, t.folder))
		err := t.open(ctx, r.clusters[t.spec.Cluster], cmp.Or(t.spec.Binary, binary))
		done()
		if err != nil {
			return err
		}
		r.report.Targets = append(r.report.Targets, report.Target{
			Name: t.spec.Name, Kind: t.spec.Kind, Text: t.text, Baseline: t.spec.Baseline,
		})
	}
	return nil
}

// createTopics fits the scenario to a cluster, and creates the shared topics there.
func (r *runner) createTopics(ctx context.Context, c *cluster) error {
	existing := r.lookForLeftovers(ctx, c)
	topics, err := r.fit(ctx, c)
	if errors.Is(err, kerr.TopicAlreadyExists) && len(existing) > 0 {
		err = c.alreadyExist(existing, r.Scenario.prefix)
	}
	if err == nil {
		err = r.limitWrites(ctx, c, topics)
	}
	if err != nil {
		return fmt.Errorf("cluster %s: %w", c.spec.Name, err)
	}

	for _, t := range topics {
		r.Progress.Say("creating topic %s (%d partitions, %d records)", t.Name, t.Partitions, t.Records)
		what := "the brokers to store the records of topic " + t.Name
		if t.Uploaded {
			what += ", upload them, and delete the local segments; with Kafka's default " +
				"log.retention.check.interval.ms, that takes up to 6 minutes"
		}
		done := r.waitingFor(what)
		err := c.createShared(ctx, t, r.next())
		done()
		if err != nil {
			return err
		}
	}
	return r.awaitCopies(ctx, c, topics)
}

// next returns the number of a new topic.
func (r *runner) next() uint64 {
	r.number++
	return r.number
}

// phase runs a turn of every target, round after round.
func (r *runner) phase(ctx context.Context, p *Phase) error {
	var targets []*target
	for _, t := range r.targets {
		if p.hasTurnOn(t.spec.Name) {
			targets = append(targets, t)
		}
	}
	if err := r.resolveRates(p); err != nil {
		return err
	}
	failed := make(map[*target]bool)
	for round := range p.Rounds + p.Counting {
		for i := range targets {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			t := targets[(i+round)%len(targets)]
			if failed[t] || round >= p.Rounds && t.launch == nil && t.metrics == "" { // there is nothing to count
				continue
			}
			if err := r.turn(ctx, p, t, round+1); err != nil {
				err = fmt.Errorf("round %d, target %s: %w", round+1, t.spec.Name, err)
				// If another proxy fails a workload of frames, that is a result, and the run goes on without it.
				if t.cluster.server == nil || !t.spec.relays() || ctx.Err() != nil {
					return err
				}
				failed[t] = true
				r.note(oneLine(fmt.Sprintf("phase %s, %v", p.Name, err)))
			}
		}
	}
	return r.stopFrames(r.Now, targets...)
}

// stopFrames stops the targets of workloads of frames. Each phase starts them again, configured for its kind of work.
func (r *runner) stopFrames(ctx context.Context, targets ...*target) error {
	var errs []error
	for _, t := range targets {
		if t.cluster.server != nil {
			errs = append(errs, t.stop(ctx))
		}
	}
	return errors.Join(errs...)
}

// hasTurnOn reports whether a target takes part in the phase.
func (p *Phase) hasTurnOn(target string) bool {
	return slices.Contains(p.Targets, target) && len(p.workloadsOn(target)) > 0
}

// workloadsOn returns the workloads that run on a target.
func (p *Phase) workloadsOn(target string) []Workload {
	var list []Workload
	for _, w := range p.Workloads {
		if slices.Contains(w.Targets, target) {
			list = append(list, w)
		}
	}
	return list
}

// resolveRates converts shares of earlier figures into rates.
func (r *runner) resolveRates(p *Phase) error {
	for i := range p.Workloads {
		w := &p.Workloads[i]
		if w.RateOf == nil {
			continue
		}
		t := r.report.Target(w.RateOf.Target)
		if t == nil {
			return fmt.Errorf("workload %s: its rate is a share of a rate on target %s, which is not part of this run", w.Name, w.RateOf.Target)
		}
		reached := t.Spread(w.RateOf.Workload, report.FigureRate)
		if !reached.Known() {
			return fmt.Errorf("workload %s: its rate is a share of the rate of %s on %s, which was not measured", w.Name, w.RateOf.Workload, w.RateOf.Target)
		}
		if reached.Median == 0 {
			return fmt.Errorf("workload %s: its rate is a share of the rate of %s on %s, where no operation succeeded", w.Name, w.RateOf.Workload, w.RateOf.Target)
		}
		w.Rate = reached.Median * w.RateOf.Share
		r.Progress.Say("workload %s: %.0f records/s, %.0f %% of the %.0f that %s reached on %s", w.Name, w.Rate, 100*w.RateOf.Share, reached.Median, w.RateOf.Workload, w.RateOf.Target)
	}
	return nil
}
