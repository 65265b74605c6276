// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"runtime"
	"time"

	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/machine"
	"tiergate/loadtest/rig/raw"
)

// The programs of Relay.
const (
	HAProxy = "haproxy"
	Nginx   = "nginx"
	// Copy is a pair of io.Copy in Go for each connection.
	Copy = "copy"
	// Splice is a bare relay in Go, with one thread and without TLS.
	Splice = "relay"
)

// Relay is a layer 4 proxy between two addresses.
type Relay struct {
	// Program is HAProxy, Nginx, Copy or Splice.
	Program string
	// Listen and Broker are host:port.
	Listen, Broker string
	// Threads is the maximum number of threads that move bytes.
	Threads int
	// Folder is the directory for the relay's configuration. Each relay needs its own.
	Folder string
	// Stderr receives the relay's messages.
	Stderr io.Writer
	Work   Work
}

// Work is the kind of traffic that a proxy is configured for. The zero value means large frames over plain TCP.
type Work struct {
	// Small is set for frames of up to a few KiB.
	Small bool
	// Buffered is set for traffic that costs HAProxy least if it copies the bytes through large buffers.
	Buffered bool
	// Requests is set if only the requests are large.
	Requests bool
	// Spliced makes HAProxy splice in both directions, with buffers of 64 KiB, whatever the traffic is.
	Spliced bool
	// Certificate is a file with certificate and key, if clients use TLS.
	Certificate string
}

// Missing returns an error that says what to install, if the program of a relay is not there.
func Missing(program string) error {
	if runtime.GOOS != "linux" {
		return fmt.Errorf("%s is compared on Linux only", program)
	}
	install := map[string]string{HAProxy: "haproxy", Nginx: "nginx libnginx-mod-stream"}[program]
	var err error
	switch program {
	case HAProxy:
		_, err = exec.LookPath(HAProxy)
	case Nginx:
		_, _, err = findNginx()
	}
	if err != nil {
		return fmt.Errorf("%s is missing: install it with \"apt-get install %s\" (the service need not run)", program, install)
	}
	return nil
}

// Start starts the relay and returns when it accepts connections. The caller ends the process.
func (r Relay) Start(ctx context.Context) (*kafka.Process, error) {
	if err := Missing(r.Program); err != nil {
		return nil, err
	}
	cmd, err := r.command()
	if err != nil {
		return nil, err
	}
	return start(ctx, r.Program, cmd, r.Stderr, time.Minute, r.ready)
}

// start starts a proxy that writes its messages to log, and kills it unless it is ready within the limit.
func start(ctx context.Context, name string, cmd *exec.Cmd, log io.Writer, limit time.Duration, ready func(context.Context, *kafka.Process) error) (*kafka.Process, error) {
	cmd.Stdout, cmd.Stderr = log, log
	process, err := kafka.StartProcess(cmd)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	if err := process.AwaitReady(ctx, limit, name, func(ctx context.Context) error { return ready(ctx, process) }); err != nil {
		process.Kill()
		return nil, fmt.Errorf("%w; see its messages", err)
	}
	return process, nil
}

func (r Relay) command() (*exec.Cmd, error) {
	switch r.Program {
	case HAProxy:
		return r.haproxy()
	case Nginx:
		return r.nginx()
	case Splice:
		if r.Work.Certificate != "" {
			return nil, errors.New("the bare relay has no TLS")
		}
		return raw.Splice{Listen: r.Listen, Broker: r.Broker}.Command()
	}
	cmd, err := raw.Copy{Listen: r.Listen, Broker: r.Broker, Certificate: r.Work.Certificate}.Command()
	if err == nil {
		cmd.Env = append(cmd.Env, fmt.Sprintf("GOMAXPROCS=%d", r.Threads))
	}
	return cmd, err
}

// ready returns nil if the relay accepts connections and has all its workers. The sockets of nginx listen before its
// workers have started.
func (r Relay) ready(ctx context.Context, process *kafka.Process) error {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "tcp", r.Listen)
	if err != nil {
		return err
	}
	conn.Close()
	if r.Program != Nginx {
		return nil
	}
	pids, err := machine.Family(process.PID())
	if err == nil && len(pids) != 1+r.Threads {
		err = fmt.Errorf("%d worker processes, want %d", len(pids)-1, r.Threads)
	}
	return err
}
