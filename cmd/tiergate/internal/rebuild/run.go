// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"tiergate/cmd/tiergate/internal/brokerfile"
	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/cmd/tiergate/internal/policy"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/lookup"
	"tiergate/internal/program"
	"tiergate/internal/replica"
)

const (
	// prepareTimeout bounds the checks before tiergate steps in.
	prepareTimeout = 2 * time.Minute
	// lookEvery is the least time between two looks at the replicas. Lookups take at most a fifth of the time.
	lookEvery = time.Second
	lookShare = 4
	// settleTimeout is how long skips that are under way may take to be taken back, at the end.
	settleTimeout = 10 * time.Second
	// A replica that has not advanced for stalledAfter is named, every stallNoteEvery.
	stalledAfter   = time.Minute
	stallNoteEvery = 10 * time.Minute
)

var errTimeout = errors.New("--timeout is over")

// replicationPath leads the broker's replication through the proxy.
type replicationPath interface {
	// check proves all that stepIn needs.
	check(ctx context.Context, v *placement.View) error
	// stepIn redirects the broker whenever it runs. fail is called if that cannot go on.
	stepIn(fail func(error))
	brokerRuns() bool
	// unfinished returns the replicas that are held back, or whose skip is under way.
	unfinished() []replica.Status
	// received returns the bytes that the leaders have sent through tiergate.
	received() int64
	// close steps out. The end of ctx cuts requests off.
	close(ctx context.Context)
}

// run is one call of the command.
type run struct {
	options *Options
	display *display
	// proc is /proc from before --broker-pid.
	proc         *os.Root
	broker       *brokerfile.Broker
	certificates certificates
	cluster      *placement.Cluster
	policy       policy.Policy
	mover        *mover
	path         replicationPath

	// view is the latest one.
	view *placement.View
	// wasBehind are the replicas that were seen out of sync.
	wasBehind  map[lookup.Partition]standing
	stallNoted time.Time
}

// standing is where a replica ends, and since when.
type standing struct {
	end   int64
	since time.Time
}

func (r *run) close() {
	if r.path != nil {
		r.path.close(context.Background())
	}
	if r.cluster != nil {
		r.cluster.Close()
	}
	if r.proc != nil {
		_ = r.proc.Close()
	}
	r.display.close()
}

// readFiles reads those of the flags first, since --broker-pid changes what paths mean.
func (r *run) readFiles() (err error) {
	o := r.options
	if r.certificates, err = readCertificates(o.CertificateFlags); err != nil {
		return err
	}
	if r.proc, err = openProc(); err != nil {
		return err
	}
	source := brokerfile.Source{File: o.File, Flags: o.Broker, Login: o.Flags}
	r.broker, err = source.Read(r.display.note)
	return err
}

// prepare proves what the run needs, and changes nothing.
func (r *run) prepare(ctx context.Context, software string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	if err := r.readFiles(); err != nil {
		return err
	}
	o, b := r.options, r.broker
	r.policy = o.policy()
	var control func(string, string, syscall.RawConn) error
	if !o.DryRun {
		if r.path, err = r.openPath(); err != nil {
			return err
		}
		control = exempt
	}
	if r.cluster, err = placement.Connect(ctx, b, placement.Options{Servers: o.BootstrapServers, Command: "rebuild", Software: software, Control: control}); err != nil {
		return err
	}
	c := r.cluster
	if r.view, err = c.Describe(ctx, c.Client, nil); err != nil {
		return err
	}
	if err := c.CheckListener(ctx, b); err != nil {
		return err
	}
	if err := cmp.Or(c.CheckVersions(ctx), c.CheckRights(ctx, r.view, r.policy.Chosen)); err != nil {
		return err
	}
	for _, note := range r.policy.Unmatched(b.ID, placement.TopicsOf(r.view.Replicas)) {
		r.display.note(note)
	}
	if o.DryRun {
		return nil
	}
	r.mover = &mover{policy: r.policy, self: b.ID, lookUp: func(ctx context.Context, all []*policy.Facts) { complete(ctx, c, all) }, note: r.display.note, now: time.Now, fates: map[lookup.Partition]*fate{}}
	return r.path.check(ctx, r.view)
}

// rebuild steps in, waits, and steps out.
func (r *run) rebuild(stop program.Stop) error {
	began := time.Now()
	ctx, fail := context.WithCancelCause(stop.Soon)
	defer fail(nil)
	if !signal.Ignored(syscall.SIGHUP) { // a terminal that closes should not leave skips half done
		var done context.CancelFunc
		ctx, done = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer done()
	}
	r.wasBehind = map[lookup.Partition]standing{}
	var failure error
	var found *findings
	if !r.options.KeepWaiting {
		found = r.verified(ctx)
	}
	if found == nil || len(found.open) > 0 {
		failures := make(chan error, 1)
		r.path.stepIn(func(err error) {
			select {
			case failures <- err:
			default:
			}
			fail(err)
		})
		found = r.await(ctx)
		r.settle(stop.Now)
		select {
		case failure = <-failures:
		default:
		}
	}
	unfinished, path := r.path.unfinished(), r.path
	r.path = nil
	path.close(stop.Now)
	res := r.result(stop.Now, found, unfinished)
	res.Seconds, res.ReceivedBytes = time.Since(began).Round(100*time.Millisecond).Seconds(), path.received()
	switch cause := context.Cause(ctx); {
	case failure != nil:
		res.End = endFailed
	case res.whole():
		res.End = endComplete
	case found != nil:
		res.End = endInDoubt
	case errors.Is(cause, errTimeout):
		res.End = endTimeout
	default:
		res.End = endStopped
	}
	r.display.result(res)
	if code := res.exitCode(); code != program.ExitOK {
		return &program.Exit{Code: code, Err: failure}
	}
	return nil
}

// await shows the progress. It returns the findings once all replicas are in sync, or nil when ctx ends.
func (r *run) await(ctx context.Context) *findings {
	var doubtSince time.Time
	for {
		began := time.Now()
		r.display.progress(r.look(ctx))
		pause := max(lookEvery, lookShare*time.Since(began))
		if !r.options.KeepWaiting {
			switch found := r.verified(ctx); {
			case found == nil || ctx.Err() != nil:
				doubtSince = time.Time{}
			case len(found.open) == 0 || !doubtSince.IsZero() && time.Since(doubtSince) > doubtPatience:
				return found
			default:
				doubtSince = cmp.Or(doubtSince, time.Now())
			}
		}
		if !sleep(ctx, pause) {
			return nil
		}
	}
}

// look updates the view, and returns the progress.
func (r *run) look(ctx context.Context) progress {
	limited, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	if v, err := r.cluster.Describe(limited, r.cluster.Client, nil); err == nil {
		r.view = v
	} else if ctx.Err() == nil {
		r.display.noteOnce(err.Error())
	}
	behind := r.view.Behind()
	p := progress{
		Node: r.broker.ID, Replicas: len(r.view.Replicas), InSync: len(r.view.Replicas) - len(behind), BrokerRuns: r.path.brokerRuns(),
		ReceivedBytes: r.path.received(), BytesToGo: new(int64),
	}
	var stalled []string
	for _, f := range policy.Gather(limited, r.cluster, r.view, behind) {
		p.BytesToGo = policy.Plus(p.BytesToGo, f.ToGo())
		if before, ok := r.wasBehind[f.Partition]; !ok || before.end != f.End || f.End < 0 {
			r.wasBehind[f.Partition] = standing{f.End, time.Now()}
		} else if time.Since(before.since) > stalledAfter {
			stalled = append(stalled, f.String())
		}
	}
	if len(stalled) > 0 && time.Since(r.stallNoted) > stallNoteEvery {
		r.stallNoted = time.Now()
		r.display.note(fmt.Sprintf("No progress for a minute in %s. That is normal under a tight throttle. "+
			"If the broker has logged \"Offset mismatch\" for them, restart it while tiergate runs.", terminal.Listed(stalled)))
	}
	for _, f := range r.mover.snapshot() {
		if p.SavedBytes += f.total.saved; f.start > 0 {
			p.Skipped++
		}
	}
	for _, s := range r.path.unfinished() {
		if s.Reason.HeldBack() {
			p.heldBack = append(p.heldBack, lookup.Partition{Topic: s.Topic, Index: s.Partition}.String())
		}
	}
	p.HeldBack = len(p.heldBack)
	return p
}

// settle takes back the skips that are under way, since nothing watches them afterwards.
func (r *run) settle(ctx context.Context) {
	r.mover.leave()
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	// A choice that was made just now is not listed yet.
	underWay := func() bool { return len(r.path.unfinished()) > 0 || r.mover.choseWithin(time.Second) }
	if n := len(r.path.unfinished()); n > 0 {
		r.display.note(fmt.Sprintf("Waiting up to %s for %s to reach a safe state. Ctrl-C again stops at once.", settleTimeout, program.Count(n, "replica")))
	}
	for r.path.brokerRuns() && underWay() && sleep(ctx, 50*time.Millisecond) {
		r.display.flush()
	}
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
