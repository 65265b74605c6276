// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package main

import (
	"bufio"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/report"
	"tiergate/test/kit/stand"
)

// A closed terminal sends SIGHUP, and ends the reader of the output too.
func TestHangupCleansUp(t *testing.T) {
	// Under nohup, the child would inherit that the signal is ignored. It does not inherit a handler.
	_, unhook := signal.NotifyContext(t.Context(), syscall.SIGHUP)
	defer unhook()
	out := t.TempDir()
	c, args := existing(t, out, "5m")
	cmd := exec.CommandContext(t.Context(), "tiergate-loadtest", args...)
	progress, err := cmd.StderrPipe()
	stand.Must(t, err)
	stand.Must(t, cmd.Start())
	lines := bufio.NewScanner(progress)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "phase p") {
		t.Log(lines.Text())
	}
	stand.Must(t, progress.Close())
	stand.Must(t, cmd.Process.Signal(syscall.SIGHUP))
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 2 {
		t.Fatalf("%v, want exit code 2", err)
	}

	r, err := report.ReadFile(filepath.Join(out, "report.json"))
	stand.Must(t, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addresses()...))
	stand.Must(t, err)
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(t.Context())
	if err != nil || len(topics) > 0 || !r.Interrupted {
		t.Errorf("topics %v (%v), interrupted: %v", topics.Names(), err, r.Interrupted)
	}
}
