// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package abuse

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/machine"
)

// The proxies that are attacked.
const (
	TargetTiergate = "tiergate"
	TargetHAProxy  = "haproxy"
)

const (
	// allowance is the resident memory that tiergate may have beyond max_buffered_bytes: the
	// program, Go's garbage, sessions, and buffers of loops.
	allowance = 128 * mib
	// drainTimeout is limits.drain_timeout. stopTimeout is how long the process may run after SIGTERM, with a margin
	// for a slow machine.
	drainTimeout = 2 * time.Second
	stopTimeout  = drainTimeout + 5*time.Second
	// readyTimeout is how long /readyz may take to return 200 after the clients have ended.
	readyTimeout = 5 * time.Second
	// sampling is the time between two samples of the process's usage.
	sampling = 100 * time.Millisecond
	// tooMuch is the resident memory at which the process is killed, to protect the machine.
	tooMuch = 4 << 30
	// controls is the number of clients that use the broker without a proxy.
	controls = 5
)

// Options of Run.
type Options struct {
	// Binary is the tiergate program.
	Binary string
	// Attacks are names of attacks, Targets the proxies that are attacked. Default: all.
	Attacks, Targets []string
	// Duration is how long each attack lasts.
	Duration time.Duration
	// Within is the time in which an exchange of a well-behaved client must be complete,
	// from before it connects to its last response.
	Within time.Duration
	// Clients is the number of well-behaved clients.
	Clients int
	// Folder is the directory for configurations and logs.
	Folder string
	// Progress gets a line for every attack that is over.
	Progress io.Writer
}

// Run makes the attacks one after another. It returns the tables for a report, of which the first has a row for each
// attack and proxy. It also returns the checks that tiergate failed, as sentences without a full stop. An error means
// that a row could not be measured. Run needs Linux, because it reads memory and CPU time from /proc.
func Run(ctx context.Context, o Options) (t []report.Table, faults []string, err error) {
	if _, err := machine.Of(os.Getpid()); err != nil {
		return t, nil, err
	}
	chosen, err := choose(o.Attacks)
	if err != nil {
		return t, nil, err
	}
	version, err := exec.CommandContext(ctx, o.Binary, "version").Output()
	if err != nil {
		return t, nil, fmt.Errorf("%s version: %w", o.Binary, err)
	}
	text := fmt.Sprintf("%s: %v for each attack; %d well-behaved clients, each exchange within %v.", strings.TrimSpace(string(version)), o.Duration, o.Clients, o.Within)
	var rows []row
	for _, a := range chosen {
		for _, target := range []string{TargetTiergate, TargetHAProxy} {
			if len(o.Targets) > 0 && !slices.Contains(o.Targets, target) ||
				target == TargetHAProxy && (!a.relayed || gate.Missing(gate.HAProxy) != nil) {
				continue
			}
			r, err := measure(ctx, o, a, target)
			if err != nil {
				return t, nil, err
			}
			rows = append(rows, r)
			fmt.Fprintf(o.Progress, "%s, %s: peak %d MiB, %s served %q %s\n", a.name, target, r.usage.peak/mib, r.clients.served(), r.faults, r.busy)
		}
	}
	t, faults = tables(text, rows)
	return t, faults, nil
}

// choose returns the named attacks, or all.
func choose(names []string) ([]attack, error) {
	if len(names) == 0 {
		return attacks(), nil
	}
	var chosen []attack
	var all []string
	for _, a := range attacks() {
		all = append(all, a.name)
		if slices.Contains(names, a.name) {
			chosen = append(chosen, a)
		}
	}
	for _, name := range names {
		if !slices.Contains(all, name) {
			return nil, fmt.Errorf("unknown attack %q: want one of %s", name, strings.Join(all, ", "))
		}
	}
	return chosen, nil
}

// measure makes an attack on a proxy.
func measure(ctx context.Context, o Options, a attack, target string) (row, error) {
	r := row{attack: a, target: target}
	s, err := set(ctx, o, a, target)
	if err != nil {
		return r, err
	}
	defer s.close()
	if err := s.clients.exchange(ctx, 10*time.Second); err != nil {
		return r, fmt.Errorf("%s: a client of %s before the attack: %w", a.name, target, err)
	}
	attackCtx, stop := context.WithCancel(ctx)
	var attacking, running sync.WaitGroup
	defer attacking.Wait()
	defer stop()
	during, cancel := context.WithTimeout(ctx, o.Duration)
	defer cancel()
	var direct *tally
	running.Go(func() { r.usage = watch(during, s.process) })
	attacking.Go(func() { a.run(attackCtx, s) })
	running.Go(func() { direct = way{address: s.cluster[0].address()}.use(during, controls, o.Within) })
	running.Go(func() { r.clients = s.clients.use(during, o.Clients, o.Within) })
	running.Wait()
	if err := ctx.Err(); err != nil {
		return r, err
	}
	r.connections = s.connections.Load()
	r.responses = s.responses.Load()
	r.refused = s.refused.Load()
	if len(direct.missedAt) > 0 {
		r.busy = fmt.Sprintf("%s clients without a proxy were served in time: %s", direct.served(), direct.first)
	}
	r.faults = s.faults(r)
	return r, ctx.Err()
}

// faults returns the checks that the proxy has failed. The last check stops tiergate while the attack is still going
// on.
func (s *scene) faults(r row) (list []string) {
	if len(r.clients.missedAt) > 0 {
		list = append(list, fmt.Sprintf("%s clients were served in time: first %s", r.clients.served(), r.clients.first))
	}
	if s.attack.ordinary && r.responses == 0 {
		list = append(list, "no large response arrived")
	}
	if r.connections == 0 {
		list = append(list, "the attack has opened no connection")
	}
	select {
	case <-s.process.Done():
		return append(list, fmt.Sprintf("the process ended with %d MiB of resident memory: %v", r.usage.resident/mib, s.process.Err()))
	default:
	}
	if r.target != TargetTiergate {
		return list
	}
	if r.usage.peak > r.bound() {
		list = append(list, fmt.Sprintf("peak memory %d MiB, bound %d MiB", r.usage.peak/mib, r.bound()/mib))
	}
	if err := s.gate.AwaitReady(context.Background(), readyTimeout); err != nil {
		list = append(list, err.Error())
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if err := s.process.Terminate(ctx); err != nil {
		return append(list, fmt.Sprintf("still running %v after SIGTERM, with drain_timeout %v", stopTimeout, drainTimeout))
	}
	// Exit code 3: drain_timeout was over before every request had its response.
	var exit *exec.ExitError
	if err := s.process.Err(); err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 3) {
		list = append(list, fmt.Sprintf("after SIGTERM: %v", err))
	}
	return list
}

// usage is what a process has used during an attack: its last and its highest resident memory in
// bytes (VmHWM), and its CPU time, all threads, as a number of cores.
type usage struct {
	resident, peak int64
	cores          float64
}

// watch samples the usage of a process until ctx ends. It kills the process if that uses too much memory.
func watch(ctx context.Context, p *kafka.Process) usage {
	var u usage
	began := time.Now()
	before, _ := machine.Of(p.PID())
	for on := true; on; {
		on = wait(ctx, sampling)
		now, err := machine.Of(p.PID())
		if err != nil {
			continue // the process has ended: its last sample stays
		}
		u = usage{resident: now.RSS, peak: now.Peak, cores: (now.CPU - before.CPU).Seconds() / time.Since(began).Seconds()}
		if now.RSS > tooMuch {
			p.Kill()
		}
	}
	return u
}
