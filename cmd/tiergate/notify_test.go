// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"tiergate/cmd/tiergate/server/host"
	"tiergate/config"
	"tiergate/test/kit/fixture"
)

// A service manager learns that tiergate is ready, that it lives, and that it stops.
func TestServiceManagerIsNotified(t *testing.T) {
	path, states := fixture.ListenNotify(t)
	s := newServing(t)
	s.cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+path, "WATCHDOG_USEC=200000")
	s.start(t)
	if got := fixture.NextState(t, states); got != host.Ready {
		t.Errorf("first came %q, want %q", got, host.Ready)
	}
	for range 3 {
		if got := fixture.NextState(t, states); got != host.Watchdog {
			t.Errorf("then came %q, want %q", got, host.Watchdog)
		}
	}
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	for {
		got := fixture.NextState(t, states)
		if got == host.Stopping {
			break
		}
		if got != host.Watchdog {
			t.Fatalf("%q came, want %q", got, host.Stopping)
		}
	}
}

// The unit's times fit the configuration's defaults.
func TestSystemdUnit(t *testing.T) {
	text, err := os.ReadFile(filepath.FromSlash("../../deploy/systemd/tiergate.service"))
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			set[key] = value
		}
	}
	if got := set["Type"] + " " + set["NotifyAccess"]; got != "notify main" {
		t.Errorf("Type and NotifyAccess are %q", got)
	}
	seconds, err := strconv.Atoi(set["TimeoutStopSec"])
	if drain := time.Duration(config.Defaults().Limits.DrainTimeout); err != nil || time.Duration(seconds)*time.Second <= drain {
		t.Errorf("TimeoutStopSec is %q, want more than limits.drain_timeout, %v", set["TimeoutStopSec"], drain)
	}
	if set["WatchdogSec"] == "" {
		t.Error("no WatchdogSec")
	}
	if want := "/usr/bin/tiergate serve --config /etc/tiergate/tiergate.yaml"; set["ExecStart"] != want {
		t.Errorf("ExecStart is %q, want %q", set["ExecStart"], want)
	}
}

// tiergate serves although its service manager cannot be notified.
func TestServiceManagerThatIsGone(t *testing.T) {
	s := newServing(t)
	s.cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+filepath.Join(t.TempDir(), "nothing"))
	s.start(t)
}
