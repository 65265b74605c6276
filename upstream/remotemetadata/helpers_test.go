// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata_test

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/upstream"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var eventually = fixture.Await

// clock is a clock that stands still until it is moved.
type clock struct {
	mu sync.Mutex
	at time.Time
}

func newClock() *clock { return &clock{at: time.Unix(1_700_000_000, 0)} }

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at
}

func (c *clock) pass(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = c.at.Add(d)
}

// logged is a logger and the lines it got.
type logged struct{ fixture.LockedBuffer }

func (l *logged) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// lines are those that contain text.
func (l *logged) lines(text string) []string {
	return slices.DeleteFunc(slices.Collect(strings.Lines(l.String())), func(line string) bool { return !strings.Contains(line, text) })
}

// newTestCluster makes a Cluster that is closed with the test.
func newTestCluster(t *testing.T, opts upstream.Options, now func() time.Time) *upstream.Cluster {
	t.Helper()
	opts.Now = now
	c, err := upstream.New(opts)
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, c.Close)
	return c
}

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bounded.Patience)
	bounded.Cleanup(t, cancel)
	return ctx
}

// counted are the non-zero series of a metric, as label values to value.
func counted(t *testing.T, registry *prometheus.Registry, name string) map[string]float64 {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := make(map[string]float64)
	registered := false
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		registered = true
		for _, m := range family.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, l.GetValue())
			}
			if v := m.GetCounter().GetValue() + m.GetGauge().GetValue(); v != 0 {
				found[strings.Join(labels, ",")] = v
			}
		}
	}
	if !registered {
		t.Fatalf("no metric %s", name)
	}
	return found
}

func wantCounted(t *testing.T, registry *prometheus.Registry, name string, want map[string]float64) {
	t.Helper()
	if got := counted(t, registry, name); !maps.Equal(got, want) {
		t.Fatalf("%s is %v, want %v", name, got, want)
	}
}

// balancer is a bootstrap server that leads to a broker of the test's choice.
const balancer = "127.0.0.1:1"

func leadsTo(broker *atomic.Pointer[string]) upstream.Own {
	return func(at netip.AddrPort) (string, bool) { return *broker.Load(), at.String() == balancer }
}
