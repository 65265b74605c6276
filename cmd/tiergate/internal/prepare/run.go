// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"time"

	"tiergate/cmd/tiergate/internal/brokerfile"
	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/internal/logdir"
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
	broker   *brokerfile.Broker
	dirs     *logdir.Set
	cluster  *placement.Cluster
	// metadata is the latest of all topics.
	metadata *metadata
	// candidates are the replicas that have been decided.
	candidates []*candidate
	result     *result
}

// run returns the exit code, and what has not been printed yet.
func (r *run) run(stop program.Stop) (code int, err error) {
	began := time.Now()
	defer r.close()
	var plan []move
	if len(r.options.Plan) > 0 {
		plan, err = program.Read(stop.Soon, func() ([]move, error) { return readPlans(r.options.Plan) })
	}
	if err == nil {
		err = r.open(stop.Soon)
	}
	if err == nil {
		r.result = newResult(r.broker.ID)
		if len(r.options.Plan) > 0 {
			err = r.planned(stop, plan)
		} else {
			err = r.stopped(stop.Soon)
		}
	}
	end := endComplete
	switch cause := context.Cause(stop.Soon); {
	case err == nil:
	case errors.Is(cause, errTimeout):
		end, err = endTimeout, errors.Join(cause, uncanceled(err))
	case cause != nil:
		end, err = endStopped, uncanceled(err)
	default:
		end = endFailed
	}
	if r.result == nil || end == endFailed && len(r.candidates)+len(r.result.Lost)+len(r.result.Removed) == 0 {
		return exitCodes[end], err
	}
	r.finish(end, time.Since(began))
	return exitCodes[r.result.End], err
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
	}
	if r.dirs != nil {
		r.dirs.Close()
	}
}

func (r *run) look(ctx context.Context) error {
	m, err := describe(ctx, r.cluster.Client, nil)
	if err == nil {
		r.metadata = m
	}
	return err
}

// checkCluster returns an error if the brokers are too old, or the client lacks a right for the partitions.
func (r *run) checkCluster(ctx context.Context, partitions []*partition) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	v, p := r.metadata.view(r.broker.ID, partitions), r.options.policy()
	for _, note := range p.Unmatched(r.broker.ID, topicsOf(partitions)) {
		r.display.note(note)
	}
	return cmp.Or(r.cluster.CheckVersions(ctx), r.cluster.CheckRights(ctx, v, p.Chosen))
}

// bootstrap returns an address for the commands that the output suggests.
func (r *run) bootstrap() string {
	if servers := r.options.BootstrapServers; len(servers) > 0 {
		return servers[0]
	}
	return r.broker.Address
}

// sleep returns the error of ctx if that ends first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
