// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tiergate/loadtest/rig/kafka"
)

// BalancerServer is an instance behind the balancer, on 127.0.0.1.
type BalancerServer struct {
	// Ports has a port for each of Balancer.Ports, also in a row.
	Ports []int
	// Admin is the port of /readyz.
	Admin int
}

// Balancer passes each connection to the ready server that has the fewest.
type Balancer struct {
	// Ports are where it listens on 127.0.0.1, in a row.
	Ports []int
	// Stats is the port of its statistics.
	Stats   int
	Servers []BalancerServer
}

// config is HAProxy's configuration. A connection that a server refuses goes to another one, so
// clients do not wait for the health check. A server's port with a sign is an offset.
func (b *Balancer) config() string {
	var config strings.Builder
	fmt.Fprintf(&config, `global
    maxconn 4000
defaults
    mode tcp
    timeout connect 5s
    timeout check 10s
    timeout client 1h
    timeout server 1h
frontend stats
    mode http
    bind 127.0.0.1:%d
    stats enable
    stats uri /
listen tiergate
    bind 127.0.0.1:%d-%d
    balance leastconn
    retries 3
    option redispatch 1
    option httpchk GET /readyz
    default-server check inter 1s fall 2 rise 2
`, b.Stats, b.Ports[0], b.Ports[len(b.Ports)-1])
	for i, s := range b.Servers {
		fmt.Fprintf(&config, "    server %s 127.0.0.1:%+d port %d\n", name(i), s.Ports[0]-b.Ports[0], s.Admin)
	}
	return config.String()
}

func name(server int) string { return fmt.Sprintf("instance-%d", server) }

// Start writes the configuration to folder and starts HAProxy, which writes its messages to log.
// It returns when HAProxy responds. The caller ends the process.
func (b *Balancer) Start(ctx context.Context, folder string, log io.Writer) (*kafka.Process, error) {
	file := filepath.Join(folder, "haproxy.cfg")
	if err := os.WriteFile(file, []byte(b.config()), 0o600); err != nil {
		return nil, err
	}
	return start(ctx, "HAProxy", exec.Command(HAProxy, "-db", "-f", file), log, kafka.WaitTimeout, func(ctx context.Context, _ *kafka.Process) error {
		_, err := b.stat(ctx, 0, "status")
		return err
	})
}

// AwaitUp waits until the balancer passes connections to a server.
func (b *Balancer) AwaitUp(ctx context.Context, server int) error {
	return kafka.PollFor(ctx, kafka.WaitTimeout, "HAProxy's check of "+name(server), func(ctx context.Context) error {
		status, err := b.stat(ctx, server, "status")
		if err == nil && status != "UP" { // "UP 1/2" is a server whose last check failed
			err = fmt.Errorf("its status is %s", status)
		}
		return err
	})
}

// Connections returns how many connections a server has now.
func (b *Balancer) Connections(ctx context.Context, server int) (int, error) {
	text, err := b.stat(ctx, server, "scur")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(text)
}

// stat returns a column of a server's statistics.
func (b *Balancer) stat(ctx context.Context, server int, column string) (string, error) {
	page, err := Get(ctx, "http://"+kafka.Loopback(b.Stats)+"/;csv")
	if err != nil {
		return "", err
	}
	rows, err := csv.NewReader(strings.NewReader(page)).ReadAll()
	if err != nil {
		return "", fmt.Errorf("statistics of HAProxy: %w", err)
	}
	for _, row := range rows {
		if i := slices.Index(rows[0], column); i >= 0 && slices.Contains(row, name(server)) {
			return row[i], nil
		}
	}
	return "", fmt.Errorf("statistics of HAProxy: no %s of %s", column, name(server))
}
