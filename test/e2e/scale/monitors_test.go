// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package scale

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tiergate/loadtest/rig/gate"
	"tiergate/upstream/monitor/overdue"
)

const scrapesPerMinute = 2

// scrape has the monitor's series, without those of single partitions and of this machine's disk.
type scrape struct {
	series map[string]float64
	// ages counts the partitions that have an age.
	ages int
}

func (c scrape) in(state overdue.State) int {
	return int(c.series[fmt.Sprintf("tiergate_monitor_partition_states{state=%q}", state)])
}

func (c scrape) overdueBy(cause overdue.Cause, o *topic) int {
	return int(c.series[fmt.Sprintf("tiergate_monitor_topic_partitions_overdue{cause=%q,topic=%q}", cause, o.name)])
}

// monitor is `tiergate serve` with the default interval, and its scrapes.
type monitor struct {
	*gate.Gate
	mu      sync.Mutex
	scrapes []scrape
}

// serve starts a monitor of some topics for each binary.
func (s *site) serve(t *testing.T, user string, topics ...*topic) map[string]*monitor {
	monitors := map[string]*monitor{}
	for _, binary := range s.binaries {
		monitors[binary] = startMonitor(t, binary, s.config(user, topics))
	}
	return monitors
}

// config ends in the block of the monitor, so that more keys can be appended.
func (s *site) config(user string, topics []*topic) string {
	var names []string
	for _, o := range topics {
		names = append(names, o.name)
	}
	return fmt.Sprintf("upstream: {bootstrap_servers: [%q], sasl: {mechanism: PLAIN, username: %s, password_file: %q}}\nmonitor:\n  topics: [%s]\n",
		s.address(), user, s.passwordFile(), strings.Join(names, ", "))
}

func startMonitor(t *testing.T, binary, config string) *monitor {
	g, err := gate.Start(t.Context(), gate.Options{Binary: binary, Folder: t.TempDir(), Config: config})
	must(t, err)
	t.Cleanup(func() { must(t, g.Stop()) })
	m := &monitor{Gate: g}
	repeat(t, time.Minute/scrapesPerMinute, m.scrape)
	return m
}

func (m *monitor) scrape(ctx context.Context, _ int) error {
	page, err := m.Get(ctx, "/metrics")
	if err != nil {
		return err
	}
	c := scrape{series: map[string]float64{}}
	for name, value := range gate.Series(page) {
		switch {
		case strings.HasPrefix(name, "tiergate_monitor_oldest_pending_age_seconds{"):
			c.ages++
		case strings.HasPrefix(name, "tiergate_monitor_") && !strings.Contains(name, `partition="`) && !strings.Contains(name, "_log_dir_"):
			c.series[name] = value
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.scrapes = append(m.scrapes, c)
	return nil
}

func (m *monitor) history() []scrape {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.scrapes
}

// course returns a number for each scrape.
func (m *monitor) course(of func(scrape) int) (numbers []int) {
	for _, c := range m.history() {
		numbers = append(numbers, of(c))
	}
	return numbers
}

func (m *monitor) courseOf(state overdue.State) []int {
	return m.course(func(c scrape) int { return c.in(state) })
}

func (m *monitor) ages() []int { return m.course(func(c scrape) int { return c.ages }) }

func (m *monitor) String() string {
	return fmt.Sprintf("overdue %v, catching up %v, unknown %v", m.courseOf(overdue.Overdue), m.courseOf(overdue.CatchingUp), m.courseOf(overdue.Unknown))
}

// await waits for a scrape that fits. It gives up after a number of scrapes, which a busy machine does not shorten.
func (m *monitor) await(ctx context.Context, minutes int, what string, fits func(scrape) bool) error {
	from := len(m.history())
	for ctx.Err() == nil && len(m.history()) < from+minutes*scrapesPerMinute {
		waitUntil(ctx, time.Now().Add(time.Second))
		if slices.ContainsFunc(m.history()[from:], fits) {
			return nil
		}
	}
	return fmt.Errorf("want %s within %d minutes", what, minutes)
}

// alerts plays the scrapes to Prometheus with the rules of deploy/monitoring, at their real pace. It returns the minutes in
// which alerts fire. The wanted one must fire to the end without a break. If none is wanted, none may fire.
func (m *monitor) alerts(ctx context.Context, want string) (string, error) {
	history := m.history()
	values := map[string][]string{}
	minutes := (len(history) + scrapesPerMinute - 1) / scrapesPerMinute
	for minute := range minutes {
		for name, value := range history[minute*scrapesPerMinute].series {
			if values[name] == nil {
				values[name] = slices.Repeat([]string{"_"}, minutes)
			}
			values[name][minute] = fmt.Sprintf("%f", value)
		}
	}
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(values)) {
		text = fmt.Appendln(text, name, strings.Join(values[name], " "))
	}
	file := filepath.Join(filepath.Dir(m.LogPath()), "series.txt")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return "", err
	}

	// Prometheus' packages are in a module of their own.
	out, err := exec.CommandContext(ctx, "go", "test", "-C", "../../../deploy/monitoring", "-tags", "soak", "-vet=off", "-count", "1", "-v",
		"-run", "^TestRecordedSeries$", ".", "-args", "-series", file, "-alert", want).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, out)
	}
	return string(regexp.MustCompile(`alerts in .*`).Find(out)), err
}
