// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// gate is a running tiergate process.
type gate struct{ *stand.Gate }

// startGate runs tiergate for the length of a test, and waits until it is ready.
func startGate(t *testing.T, ctx context.Context, config string) *gate {
	t.Helper()
	return &gate{stand.Start(t, ctx, config)}
}

// addKey adds a line to the configuration, and waits for tiergate's first reload.
func (g *gate) addKey(t *testing.T, ctx context.Context, line string) {
	t.Helper()
	config, err := os.ReadFile(g.ConfigPath())
	must(t, err)
	must(t, os.WriteFile(g.ConfigPath(), append(config, line...), 0o600))
	process, err := os.FindProcess(g.Process().PID())
	must(t, err)
	must(t, process.Signal(syscall.SIGHUP))
	must(t, kafka.Poll(ctx, "the reload", func(context.Context) error {
		if log := g.LogTail(); !strings.Contains(log, "the configuration was reloaded") {
			return errors.New(log)
		}
		return nil
	}))
}

// counter returns the sum of a metric's series whose labels contain text.
func (g *gate) counter(t *testing.T, ctx context.Context, name, labels string) int {
	t.Helper()
	n, err := g.Metric(ctx, name, labels)
	must(t, err)
	return int(n)
}

// awaitWarnings waits for n warnings: tiergate writes its log in the background.
func (g *gate) awaitWarnings(t *testing.T, ctx context.Context, n int) []string {
	t.Helper()
	var lines []string
	must(t, kafka.Poll(ctx, "a warning", func(context.Context) error {
		if lines = g.warnings(t); len(lines) < n {
			return fmt.Errorf("%d of %d", len(lines), n)
		}
		return nil
	}))
	return lines
}

// warnings are the lines of the log at level WARN, from msg= on, without clients' ports.
func (g *gate) warnings(t *testing.T) []string {
	t.Helper()
	log, err := os.ReadFile(g.LogPath())
	must(t, err)
	var lines []string
	for line := range strings.Lines(string(log)) {
		if _, rest, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " level=WARN "); ok {
			if before, after, ok := strings.Cut(rest, " client="); ok {
				_, after, _ = strings.Cut(after, " ")
				rest = before + " " + after
			}
			lines = append(lines, rest)
		}
	}
	return lines
}
