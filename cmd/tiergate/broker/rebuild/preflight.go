// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/proxy"
	"tiergate/upstream/login"
	"tiergate/upstream/lookup"
)

const (
	// preflightTimeout bounds the checks before the redirect begins.
	preflightTimeout = 2 * time.Minute
	// The replica.lag.time.max.ms by which tiergate goes: Kafka's default, and the bounds of what the leaders report.
	defaultLag, minLag, maxLag = 30 * time.Second, 9 * time.Second, time.Minute
)

// preflight checks what the run needs, and changes nothing. A dry run refuses the same.
func (r *run) preflight(ctx context.Context, software string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	o := r.options
	connect := placement.Options{Servers: o.BootstrapServers, Command: "rebuild", Software: software}
	if connect.Control, err = r.open(ctx); err != nil {
		return err
	}
	connect.TLS = func() *login.TLS { return r.keys.Load().client }
	if r.cluster, err = placement.Connect(ctx, r.broker, connect); err != nil {
		return err
	}
	b, c := r.broker, r.cluster
	v, err := c.Describe(ctx, c.Client, nil)
	if err != nil {
		return err
	}
	r.view.Store(v)
	if err := c.CheckListener(ctx, b); err != nil {
		return err
	}
	if err := cmp.Or(c.CheckVersions(ctx), c.CheckPermissions(ctx, v, r.policy.Chosen)); err != nil {
		return err
	}
	for _, note := range r.policy.Unmatched(b.ID, placement.TopicsOf(v.Replicas)) {
		r.display.note(note)
	}
	r.lag = r.readLag(ctx, v)
	if b.File != "" {
		if err := r.checkBackoff(v); err != nil {
			return err
		}
	}
	if r.path == nil {
		return r.rehearse(ctx, v)
	}
	facts := &factSource{
		lookUp:   func(ctx context.Context, all []*policy.Facts) { complete(ctx, c, all) },
		patience: r.factsPatience, known: map[lookup.Partition]*knownFacts{},
	}
	r.mover = newMover(r.policy, b.ID, facts, r.display.note, r.clock.now)
	options := pathOptions{
		logDirs: b.LogDirs, cluster: c, keys: r.keys, mover: r.mover, display: r.display, trustMetadataManager: o.TrustMetadataManager,
	}
	if err := r.path.check(ctx, options, v.Brokers); err != nil {
		return err
	}
	return r.checkFound(ctx, r.path.brokerRuns())
}

// open reads the files, and opens the path. It returns what keeps the sockets of tiergate's client off that path.
func (r *run) open(ctx context.Context) (control func(string, string, syscall.RawConn) error, err error) {
	o := r.options
	// --broker-pid changes what paths mean, so the broker's files come last.
	leaders, err := o.readLeaders(ctx)
	if err != nil {
		return nil, err
	}
	if r.proc, err = openProc(); err != nil {
		return nil, err
	}
	if r.broker, err = o.readBroker(ctx, r.display.note); err != nil {
		return nil, err
	}
	r.keys = newKeyring(o, r.broker, leaders)
	r.path, control, err = r.openPath(r.broker.ID, r.proc)
	if elsewhere, ok := errors.AsType[notHereError](err); ok && o.DryRun {
		r.display.note("the redirect was not tested: " + elsewhere.why)
		return nil, nil //nolint:nilnil // no rule acts on its sockets
	}
	return control, err
}

// rehearse has the checks of a path that need no privilege.
func (r *run) rehearse(ctx context.Context, v *placement.View) error {
	err, k := errNoLeader, r.keys.Load()
	reached := false
	for _, n := range v.Brokers {
		if n.NodeID == r.broker.ID {
			continue
		}
		err = rehearseWith(ctx, k, n)
		switch {
		case errors.Is(err, errUnreachable):
			r.display.note(err.Error())
		case err != nil:
			return err
		default:
			reached = true
		}
	}
	if !reached {
		return err
	}
	pid, err := brokerfile.LockHolder(r.broker.LogDirs)
	return r.checkFound(ctx, pid > 0 || err != nil || runtime.GOOS != "linux") // after an error it is not known
}

func rehearseWith(ctx context.Context, k *keys, n codec.Node) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.Address())
	if err != nil {
		return notRedirected(n, fmt.Errorf("%w: %w", errUnreachable, err))
	}
	defer conn.Close()
	if k.own != nil {
		if _, err := k.secure(ctx, &proxy.Endpoint{}, conn, n.Host); err != nil {
			return notRedirected(n, err)
		}
	}
	return nil
}

// checkFound returns an error if the broker responds although its process was not found. That it is in the broker list
// is not enough: one that was killed stays there for some seconds.
func (r *run) checkFound(ctx context.Context, found bool) error { //nolint:revive // found is a fact about the machine, not a mode
	b := r.broker
	if found || len(b.LogDirs) == 0 || !r.view.Load().Lists(b.ID) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	if _, err := r.cluster.Describe(ctx, r.cluster.Client.Broker(int(b.ID)), []string{}); err != nil {
		return nil //nolint:nilerr // it is down
	}
	return fmt.Errorf("node %d is running, but no process here has locked %s\n"+
		"Run tiergate on its machine. If it uses other log directories than those in its file, "+
		"give --log-dir, --override or --broker-pid", b.ID, output.Listed(b.LogDirs))
}

// readLag returns the least replica.lag.time.max.ms of the other brokers.
func (r *run) readLag(ctx context.Context, v *placement.View) lagTime {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	lags := make([]time.Duration, len(v.Brokers))
	var all sync.WaitGroup
	for i, n := range v.Brokers {
		lags[i] = maxLag
		if n.NodeID != r.broker.ID {
			all.Go(func() { lags[i] = lagOf(ctx, r.cluster.Client.Broker(int(n.NodeID)), n.NodeID) })
		}
	}
	all.Wait()
	return lagTime(max(slices.Min(append(lags, maxLag)), minLag))
}

func lagOf(ctx context.Context, broker kmsg.Requestor, id int32) time.Duration {
	const name = "replica.lag.time.max.ms"
	ms, err := strconv.ParseInt(lookup.BrokerConfigs(ctx, broker, id, name).Values[name], 10, 32)
	if err != nil {
		return defaultLag
	}
	return time.Duration(ms) * time.Millisecond
}

// checkBackoff refuses a broker whose replicas in the ISR would fall behind when the redirect closes its connections.
func (r *run) checkBackoff(v *placement.View) error {
	const name = "replica.fetch.backoff.ms"
	ms, _ := strconv.ParseInt(strings.TrimSpace(r.broker.Properties[name]), 10, 32) // the default is short
	follows := slices.ContainsFunc(v.Replicas, func(a placement.Assigned) bool { return a.InSync && a.Leader != r.broker.ID })
	if pause := time.Duration(ms) * time.Millisecond; follows && pause >= r.lag.behind() {
		return fmt.Errorf("%s is %d: writes to the broker's partitions would wait for %s when the redirect begins, and again when it ends",
			name, ms, output.Duration(pause))
	}
	return nil
}
