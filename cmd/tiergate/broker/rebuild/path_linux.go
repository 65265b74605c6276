// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/broker/redirect"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/proxy"
	"tiergate/proxy/replica"
)

const (
	// lease is how long the redirect outlasts a tiergate that hangs.
	lease      = 5 * time.Second
	renewEvery = time.Second
	// watchEvery is the time between two looks for the broker's process. It locks its log directories more
	// than a second before it fetches.
	watchEvery = 100 * time.Millisecond
	// drainTimeout is how long requests may take to finish at the end. A follower's Fetch waits for 500 ms.
	drainTimeout = 2 * time.Second
	// maxRefused is how many of the broker's TLS handshakes may fail within refusedWindow.
	maxRefused    = 10
	refusedWindow = 30 * time.Second
)

var errHandshakes = errors.New("the broker's TLS handshakes with tiergate fail: " +
	"it may use other stores than its file names, or a plugin has another certificate")

// redirection is the way of the broker's replication through the proxy.
type redirection struct {
	pathOptions
	node   int32
	proc   *os.Root
	table  *redirect.Table
	server *proxy.Server
	// process is the broker's; nil while it is down.
	process atomic.Pointer[redirect.Process]
	// routed is a copy of leaders as the table has them.
	routed atomic.Pointer[map[netip.AddrPort]*leader]

	// leaders and resolved belong to route.
	leaders  map[netip.AddrPort]*leader
	resolved map[codec.Node]time.Time

	stop    context.CancelFunc
	workers sync.WaitGroup
}

func openProc() (*os.Root, error) { return os.OpenRoot("/proc") }

// openPath checks the privilege and the kernel. It redirects nothing yet.
func openPath(node int32, proc *os.Root) (replicationPath, func(string, string, syscall.RawConn) error, error) {
	table, err := redirect.Open(fmt.Sprintf("tiergate_rebuild_%d", node))
	switch {
	case errors.Is(err, redirect.ErrPrivilege):
		return nil, nil, notHereError{
			fmt.Errorf("%w: give tiergate the capability NET_ADMIN, as \"tiergate rebuild --help\" shows. --dry-run needs no privilege", err),
			"that needs the capability NET_ADMIN",
		}
	case errors.Is(err, redirect.ErrInUse):
		return nil, nil, notHereError{
			fmt.Errorf("another tiergate rebuild runs for node %d: \"nft list table inet tiergate_rebuild_%[1]d\" shows its rules", node),
			"another tiergate rebuild runs",
		}
	case err != nil:
		return nil, nil, fmt.Errorf("%w\nIt needs Linux 5.13 or later, "+
			"with the modules nf_tables, nft_chain_nat, nft_ct, nft_redir and nft_reject_inet", err)
	}
	return &redirection{
		node: node, proc: proc, table: table, leaders: map[netip.AddrPort]*leader{}, resolved: map[codec.Node]time.Time{},
	}, redirect.Exempt, nil
}

func (p *redirection) check(ctx context.Context, o pathOptions, brokers []codec.Node) error {
	p.pathOptions = o
	if _, err := redirect.SocketsTo(1); err != nil {
		return fmt.Errorf("%w\nIt needs the kernel modules inet_diag and tcp_diag", err)
	}
	if err := p.findBroker(); err != nil {
		return err
	}
	faults, err := p.route(ctx, brokers)
	for _, fault := range faults {
		if !errors.Is(fault, errUnreachable) || len(p.leaders) == 0 {
			return fault
		}
		p.display.noteOnce(fault.Error())
	}
	if err != nil || len(p.leaders) == 0 {
		return cmp.Or(err, errNoLeader)
	}
	for _, l := range p.leaders {
		if err := p.probe(ctx, l); err != nil {
			return notRedirected(l.node, err)
		}
	}
	return nil
}

// probe tests the broker's way to a leader with a connection of tiergate's own. It tries twice, since tiergate may
// have been frozen in between.
func (p *redirection) probe(ctx context.Context, l *leader) (err error) {
	for range 2 {
		limited, cancel := context.WithTimeout(ctx, probeTimeout/2)
		err = p.table.Probe(limited, l.listener)
		cancel()
		if err == nil {
			return nil
		}
	}
	if errors.Is(err, redirect.ErrDiverted) {
		return fmt.Errorf("%w\nAnother NAT rule, a notrack rule or an eBPF program acts on %s first", err, l.to)
	}
	return fmt.Errorf("%w\nA firewall sees it with a destination on loopback, but with the interface of the route to the leader. "+
		"In its output and input chains, accept TCP to 127.0.0.1 and ::1", err)
}

func (p *redirection) explain(ctx context.Context, node int32) error {
	if p.server.Totals().RefusedHandshakes > 0 {
		return errHandshakes
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the broker waits
	defer cancel()
	for _, l := range *p.routed.Load() {
		if l.node.NodeID != node {
			continue
		}
		if err := p.probe(ctx, l); err != nil {
			return err
		}
		conn, err := redirect.Dial(ctx, l.to)
		if err != nil {
			return fmt.Errorf("tiergate cannot connect to the leader: %w", err)
		}
		_ = conn.Close()
	}
	return nil
}

// findBroker updates the broker's process.
func (p *redirection) findBroker() error {
	pid, err := brokerfile.LockHolder(p.logDirs)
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
		if again, _ := brokerfile.LockHolder(p.logDirs); again == pid { // else it is just ending
			return fmt.Errorf("cannot tell the broker's sockets from others: %w\n"+
				"Run tiergate as the broker's user, or give it the capabilities SYS_PTRACE and DAC_READ_SEARCH", err)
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

func (p *redirection) startRedirect(fail func(error)) {
	ctx, stop := context.WithCancel(context.Background())
	p.stop = stop
	for _, work := range []func(context.Context) error{p.follow, p.keep} {
		p.workers.Go(func() {
			if err := work(ctx); err != nil && ctx.Err() == nil {
				fail(err)
			}
		})
	}
}

// keep redirects the broker's process as long as the proxy is healthy, until ctx ends.
func (p *redirection) keep(ctx context.Context) error {
	var current *redirect.Process
	var renewed, counted time.Time
	var refused uint64
	for more := true; more; more = program.Sleep(ctx, watchEvery) == nil {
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
			p.display.note(fmt.Sprintf("Redirecting: process %d replicates through tiergate.", process.PID))
		} else if pause := time.Since(renewed); pause > lease {
			p.display.note(fmt.Sprintf("tiergate did not run for %s, and the broker replicated directly. Redirecting again.",
				pause.Round(time.Second)))
		}
		current, renewed = process, now
		switch total := p.server.Totals().RefusedHandshakes; {
		case total-refused >= maxRefused:
			return errHandshakes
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
	leaders, ports := *p.routed.Load(), map[uint16]bool{}
	var toLeaders []redirect.Socket
	for to := range leaders {
		if ports[to.Port()] {
			continue
		}
		ports[to.Port()] = true
		sockets, err := redirect.SocketsTo(to.Port())
		if err != nil {
			return err
		}
		toLeaders = append(toLeaders, slices.DeleteFunc(sockets, func(s redirect.Socket) bool { return leaders[s.Remote] == nil })...)
	}
	owned, _ := process.Owned(toLeaders...) // a process that has just ended has none
	for _, s := range owned {
		if s.Connecting { // on loopback that takes no time, unless a packet is dropped
			leaders[s.Remote].connecting.Add(1)
		}
	}
	return p.table.Reset(owned)
}

func (p *redirection) traffic() map[int32]traffic {
	all := map[int32]traffic{}
	for _, l := range *p.routed.Load() {
		sum := all[l.node.NodeID]
		all[l.node.NodeID] = traffic{dials: sum.dials + l.listener.Admitted() + l.connecting.Load(), fetches: sum.fetches + l.fetches.Load()}
	}
	return all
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
