// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/cmd/tiergate/server/admin"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/stand"
)

// idleAdmin opens a connection to the admin port, makes one request and keeps it open.
func (s *serving) idleAdmin(t *testing.T) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", s.admin)
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: tiergate\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal("a health check after others that stay connected:", err)
	}
	defer resp.Body.Close()
	return c
}

// Idle connections to the admin port take no descriptors from Kafka clients, and do not block
// later health checks.
func TestIdleAdminConnections(t *testing.T) {
	t.Parallel()
	const descriptors, idle = 400, 400
	s := newServing(t)
	s.start(t)
	if err := unix.Prlimit(s.cmd.Process.Pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: descriptors, Max: descriptors}, nil); err != nil {
		t.Fatal(err)
	}
	http.DefaultClient.CloseIdleConnections() // of the wait for readiness
	var first net.Conn
	for i := range idle {
		c := s.idleAdmin(t)
		if i == 0 {
			first = c
		}
	}
	if _, err := first.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection that was idle for the longest is still open")
	}
	s.wantServed(t)
	closed, err := strconv.Atoi(s.metric(t, "tiergate_admin_connections_closed_total"))
	if err != nil || closed < idle-admin.MaxConnections {
		t.Errorf("%d connections were closed (%v), want %d at the least", closed, err, idle-admin.MaxConnections)
	}
	s.wantEnd(t)
}

// A request that never ends is closed after admin.ReadTimeout.
func TestIncompleteAdminRequest(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	s := newServing(t)
	s.start(t)
	c, err := net.Dial("tcp", s.admin)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: tier"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection was not closed")
	}
	s.wantEnd(t)
}

// A request with headers of 64 KiB is refused.
func TestAdminHeaderLimit(t *testing.T) {
	t.Parallel()
	s := newServing(t)
	s.start(t)
	req, err := http.NewRequestWithContext(within(t), http.MethodGet, "http://"+s.admin+"/healthz", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Long", strings.Repeat("x", 64<<10))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("status %d, want %d", resp.StatusCode, http.StatusRequestHeaderFieldsTooLarge)
	}
	s.wantEnd(t)
}
