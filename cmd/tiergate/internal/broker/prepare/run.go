// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"strings"
	"time"

	"tiergate/cmd/tiergate/internal/broker/brokerfile"
	"tiergate/cmd/tiergate/internal/broker/logdir"
	"tiergate/cmd/tiergate/internal/broker/placement"
	"tiergate/internal/program"
)

const (
	// stepTimeout bounds the lookups for all partitions, once.
	stepTimeout = 2 * time.Minute
	// lookEvery is the time between two looks at the cluster.
	lookEvery = 500 * time.Millisecond
)

// run is one call of the command.
type run struct {
	options  *Options
	software string
	display  *display
	began    time.Time
	broker   *brokerfile.Broker
	dirs     *logdir.Set
	cluster  *placement.Cluster
	// metadata is the latest of all topics.
	metadata *metadata
	// warnedOfVersion means that the brokers' versions were compared with the tested ones.
	warnedOfVersion bool
	// candidates are the replicas for which it has been decided whether they skip.
	candidates []*candidate
	// judgments are the replicas that could lose records at the broker's start. judged means that none is missing.
	judgments []*judgment
	judged    bool
	// result is nil until the broker is open. summary is its text.
	result  *result
	summary string
}

// run returns the exit code, and an error that has not been printed yet.
func (r *run) run(stop program.Stop) (code int, err error) {
	defer r.close()
	defer r.markHeldBack()
	end, err := endOf(stop.Soon, r.work(stop))
	if r.options.Protect && !r.judged {
		r.protectUnjudged()
	}
	hasNews := r.result != nil && (end != endFailed || len(r.candidates)+len(r.judgments)+len(r.result.Removed) > 0)
	if !hasNews && !r.options.Protect {
		return exitCodes[end], err
	}
	r.finish(end)
	return exitCodes[r.result.End], err
}

func (r *run) work(stop program.Stop) error {
	var plan []move
	if len(r.options.Plan) > 0 {
		var err error
		if plan, err = program.Read(stop.Soon, func() ([]move, error) { return readPlans(r.options.Plan) }); err != nil {
			return err
		}
	}
	if err := r.openPatiently(stop.Soon); err != nil {
		return err
	}
	r.result = newResult(r.broker.ID)
	if len(r.options.Plan) > 0 {
		return r.planned(stop, plan)
	}
	return r.stopped(stop.Soon)
}

// endOf returns how a run has ended, and the error to print.
func endOf(ctx context.Context, err error) (string, error) {
	switch cause := context.Cause(ctx); {
	case err == nil:
		return endComplete, nil
	case errors.Is(cause, errTimeout):
		return endTimeout, errors.Join(cause, uncanceled(err))
	case cause != nil:
		return endStopped, uncanceled(err)
	}
	return endFailed, err
}

// uncanceled drops an error that only repeats that the run was stopped.
func uncanceled(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}

func (r *run) close() {
	if r.cluster != nil {
		r.cluster.Close()
		r.cluster = nil
	}
	if r.dirs != nil {
		r.dirs.Close()
		r.dirs = nil
	}
}

// lookAfter waits, and then reads the metadata again.
func (r *run) lookAfter(ctx context.Context, pause time.Duration) error {
	if err := program.Sleep(ctx, pause); err != nil {
		return err
	}
	return r.look(ctx)
}

func (r *run) look(ctx context.Context) error {
	m, err := describe(ctx, r.cluster.Client, nil)
	if err == nil {
		r.metadata = m
	}
	return err
}

// checkCluster returns an error if the brokers are too old, or the client lacks a permission for the partitions.
func (r *run) checkCluster(ctx context.Context, partitions []*partition) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	p := r.options.policy()
	for _, note := range p.Unmatched(r.broker.ID, topicsOf(partitions)) {
		r.display.note(note)
	}
	if err := r.cluster.CheckVersions(ctx); err != nil {
		return err
	}
	return r.cluster.CheckPermissions(ctx, r.metadata.view(r.broker.ID, partitions), p.Chosen)
}

// bootstrap returns the addresses for the commands that the output suggests. Any one of them may be of a stopped broker.
func (r *run) bootstrap() string {
	if servers := r.options.BootstrapServers; len(servers) > 0 {
		return strings.Join(servers, ",")
	}
	return r.broker.Address
}
