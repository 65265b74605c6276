// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/internal/brokerfile"
	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/codec"
	"tiergate/internal/redirect"
	"tiergate/internal/replica"
	"tiergate/proxy"
)

const (
	// lease is how long the redirect outlasts a tiergate that hangs.
	lease      = 5 * time.Second
	renewEvery = time.Second
	// watchEvery is the time between two looks for the broker's process. It locks its folders more
	// than a second before it fetches.
	watchEvery = 100 * time.Millisecond
	// drainTimeout is how long requests may take to finish at the end. A follower's Fetch waits for 500 ms.
	drainTimeout = 2 * time.Second
	// maxRefused is how many of the broker's TLS handshakes may fail within refusedWindow.
	maxRefused    = 10
	refusedWindow = 30 * time.Second
)

// exempt keeps the sockets of tiergate's own client out of the redirect.
var exempt = redirect.Exempt

func openProc() (*os.Root, error) { return os.OpenRoot("/proc") }

// redirection is the way of the broker's replication through the proxy.
type redirection struct {
	*run
	table   *redirect.Table
	server  *proxy.Server
	metrics *prometheus.Registry
	// process is the broker's; nil while it is down.
	process      atomic.Pointer[redirect.Process]
	destinations atomic.Pointer[[]netip.AddrPort]

	// leaders and resolved belong to route.
	leaders  map[netip.AddrPort]*leader
	resolved map[codec.Node]time.Time

	stop    context.CancelFunc
	fail    func(error)
	workers sync.WaitGroup
}

// openPath proves privilege and kernel. It redirects nothing yet.
func (r *run) openPath() (replicationPath, error) {
	table, err := redirect.Open(fmt.Sprintf("tiergate_rebuild_%d", r.broker.ID))
	switch {
	case errors.Is(err, redirect.ErrPrivilege):
		return nil, fmt.Errorf("%w: run it with sudo, or give it the capability NET_ADMIN. --dry-run needs no privilege", err)
	case errors.Is(err, redirect.ErrInUse):
		return nil, fmt.Errorf("another tiergate rebuild runs for node %d: \"nft list table inet tiergate_rebuild_%[1]d\" shows its rules", r.broker.ID)
	case err != nil:
		return nil, fmt.Errorf("%w\nIt needs Linux 5.13 or later, with the modules nf_tables, nft_chain_nat, nft_redir and nft_reject_inet", err)
	}
	return &redirection{
		run: r, table: table, metrics: prometheus.NewRegistry(), fail: func(error) {},
		leaders: map[netip.AddrPort]*leader{}, resolved: map[codec.Node]time.Time{},
	}, nil
}

func (p *redirection) check(ctx context.Context, v *placement.View) error {
	if _, err := redirect.SocketsTo(1); err != nil {
		return fmt.Errorf("%w\nIt needs the kernel modules inet_diag and tcp_diag", err)
	}
	if err := p.findBroker(); err != nil {
		return err
	}
	if v.Lists(p.broker.ID) && !p.brokerRuns() { // not an error: a broker that was killed stays listed for some seconds
		p.display.note(fmt.Sprintf("Node %d is in the broker list, but no process here has locked %s. "+
			"If it is running, run tiergate on its machine, or give --log-dir or --broker-pid.", p.broker.ID, terminal.Listed(p.broker.LogDirs)))
	}
	for _, err := range p.route(ctx, v.Brokers) {
		if !errors.Is(err, errUnreachable) || len(p.leaders) == 0 {
			return err
		}
		p.display.noteOnce(err.Error())
	}
	if p.server == nil {
		return errors.New("no other broker is running, so there is no leader to copy from")
	}
	return nil
}

// findBroker updates the broker's process.
func (p *redirection) findBroker() error {
	pid, err := brokerfile.LockHolder(p.broker.LogDirs)
	if known := p.process.Load(); known != nil && known.PID == pid {
		return nil
	}
	var found *redirect.Process
	if pid > 0 {
		found, err = redirect.FindProcess(p.proc, pid)
	}
	switch {
	case errors.Is(err, redirect.ErrOtherNetwork):
		return fmt.Errorf("the broker, process %d, is in another network namespace: run tiergate with \"nsenter --net --target %[1]d\"", pid)
	case errors.Is(err, redirect.ErrOtherPIDNamespace):
		return errors.New("the broker is in another PID namespace: run tiergate in that one, or on the host")
	case errors.Is(err, fs.ErrPermission):
		if again, _ := brokerfile.LockHolder(p.broker.LogDirs); again == pid { // else it is just ending
			return fmt.Errorf("cannot tell the broker's sockets from others: %w\nRun it with sudo, or give it the capabilities SYS_PTRACE and DAC_READ_SEARCH", err)
		}
		found = nil
	case errors.Is(err, os.ErrNotExist):
		found = nil // it has just ended
	case err != nil:
		return fmt.Errorf("cannot find the broker's process: %w", err)
	}
	p.process.Store(found)
	return nil
}

func (p *redirection) stepIn(fail func(error)) {
	ctx, stop := context.WithCancel(context.Background())
	p.stop, p.fail = stop, fail
	p.workers.Go(func() { p.follow(ctx) })
	p.workers.Go(func() {
		if err := p.keep(ctx); err != nil && ctx.Err() == nil {
			fail(err)
		}
	})
}

// keep redirects the broker's process as long as the proxy is healthy, until ctx ends.
func (p *redirection) keep(ctx context.Context) error {
	var current *redirect.Process
	var renewed, counted time.Time
	var refused float64
	for more := true; more; more = sleep(ctx, watchEvery) {
		if err := p.findBroker(); err != nil {
			return err
		}
		process, now := p.process.Load(), time.Now()
		if process == nil || process == current && now.Sub(renewed) < renewEvery {
			continue
		}
		if err := p.server.Alive(ctx); err != nil {
			return fmt.Errorf("the proxy has failed: %w", err)
		}
		if err := p.renew(process); err != nil {
			return err
		}
		if process != current {
			p.display.note(fmt.Sprintf("Stepped in: process %d replicates through tiergate.", process.PID))
		} else if pause := time.Since(renewed); pause > lease {
			p.display.note(fmt.Sprintf("tiergate did not run for %s, and the broker replicated directly. Stepped in again.", pause.Round(time.Second)))
		}
		current, renewed = process, now
		switch total := p.refused(); {
		case total-refused >= maxRefused:
			return errors.New("the broker's TLS handshakes with tiergate fail: it may use other stores than its file names, or a plugin has another certificate")
		case now.Sub(counted) > refusedWindow:
			refused, counted = total, now
		}
	}
	return nil
}

// renew extends the redirect, and resets the broker's connections from before it.
func (p *redirection) renew(process *redirect.Process) error {
	if err := p.table.Renew(process.UID, lease); err != nil {
		return err
	}
	destinations, ports := *p.destinations.Load(), map[uint16]bool{}
	var toLeaders []redirect.Socket
	for _, to := range destinations {
		if ports[to.Port()] {
			continue
		}
		ports[to.Port()] = true
		sockets, err := redirect.SocketsTo(to.Port())
		if err != nil {
			return err
		}
		toLeaders = append(toLeaders, slices.DeleteFunc(sockets, func(s redirect.Socket) bool { return !slices.Contains(destinations, s.Remote) })...)
	}
	owned, _ := process.Owned(toLeaders...) // a process that has just ended has none
	return p.table.Reset(owned)
}

// refused returns how many connections of the broker got no session.
func (p *redirection) refused() (total float64) {
	families, _ := p.metrics.Gather() // it returns what it has
	for _, family := range families {
		if family.GetName() == "tiergate_connections_refused_total" {
			for _, m := range family.GetMetric() {
				total += m.GetCounter().GetValue()
			}
		}
	}
	return total
}

func (p *redirection) brokerRuns() bool { return p.process.Load() != nil }

func (p *redirection) unfinished() []replica.Status { return p.server.Replicas() }

func (p *redirection) received() int64 { return int64(p.server.Totals().ResponseBytes) } //nolint:gosec // it fits

func (p *redirection) close(ctx context.Context) {
	if p.stop != nil {
		p.stop()
		p.workers.Wait()
	}
	if p.server != nil {
		// New connections are direct from now on, and those there are get their responses.
		_ = p.table.Route(nil) // Close does that too
		ctx, cancel := context.WithTimeout(ctx, drainTimeout)
		defer cancel()
		_ = p.server.Drain(ctx) // Close resets what is left
		_ = p.server.Close()
	}
	p.table.Close()
}
