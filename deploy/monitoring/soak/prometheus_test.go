// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build soak

package soak

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/util/teststorage"
)

// pace is how many times faster the soak is than the rules are meant for: their ranges, offsets and
// `for` are divided by it. Scrapes every 2 s stand for scrapes every 20 s.
const pace = 10

// server is what a Prometheus server does: it scrapes one tiergate and evaluates the alerts.
type server struct {
	t      *testing.T
	alerts []*rules.AlertingRule
	query  rules.QueryFunc

	mu sync.Mutex
	// expected is how many faults that are in force may make an alert fire.
	expected map[string]int
	// surprises are alerts that fired otherwise, with the time.
	surprises map[string]time.Time
}

// startServer scrapes the admin address until the test ends.
func startServer(t *testing.T, admin string) *server {
	t.Helper()
	return startServerAt(t, admin, pace)
}

// startServerAt is startServer with another pace. With 1, the rules are those of alerts.yaml.
func startServerAt(t *testing.T, admin string, pace time.Duration) *server {
	t.Helper()
	scrapeEvery := 20 * time.Second / pace
	db := teststorage.New(t)
	s := &server{
		t: t, alerts: fasterAlerts(t, pace), expected: map[string]int{}, surprises: map[string]time.Time{},
		query: rules.EngineQueryFunc(promqltest.NewTestEngine(t, false, 5*time.Minute/pace, 1_000_000), db),
	}
	scraper, err := scrape.NewManager(&scrape.Options{DiscoveryReloadOnStartup: true}, nil, nil, db, nil, prometheus.NewRegistry())
	must(t, err)
	cfg, err := config.Load(fmt.Sprintf("scrape_configs: [{job_name: tiergate, scrape_interval: %v, scrape_timeout: %v}]", scrapeEvery, scrapeEvery), slog.New(slog.DiscardHandler))
	must(t, err)
	must(t, scraper.ApplyConfig(cfg))
	targets := make(chan map[string][]*targetgroup.Group, 1)
	targets <- map[string][]*targetgroup.Group{"tiergate": {{Targets: []model.LabelSet{{model.AddressLabel: model.LabelValue(admin)}}}}}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = scraper.Run(targets) })
	running.Go(func() { s.evaluate(ctx, scrapeEvery/2) })
	t.Cleanup(func() {
		cancel()
		scraper.Stop()
		running.Wait()
	})
	return s
}

// fasterAlerts returns the rules of alerts.yaml with their times divided by pace.
func fasterAlerts(t *testing.T, pace time.Duration) []*rules.AlertingRule {
	t.Helper()
	text, err := os.ReadFile("../alerts.yaml")
	must(t, err)
	promQL := parser.NewParser(parser.Options{})
	groups, errs := rulefmt.Parse(text, false, model.UTF8Validation, promQL, slog.New(slog.DiscardHandler))
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	var all []*rules.AlertingRule
	for _, r := range groups.Groups[0].Rules {
		expr, err := promQL.ParseExpr(strings.ReplaceAll(r.Expr, " * 60", fmt.Sprint(" * 60 / ", int(pace)))) // minutes in a threshold
		must(t, err)
		parser.Inspect(expr, func(n parser.Node, _ []parser.Node) error {
			switch n := n.(type) {
			case *parser.MatrixSelector:
				n.Range /= pace
			case *parser.VectorSelector:
				n.OriginalOffset /= pace
			}
			return nil
		})
		all = append(all, rules.NewAlertingRule(r.Alert, expr, time.Duration(r.For)/pace, time.Duration(r.KeepFiringFor)/pace,
			labels.FromMap(r.Labels), labels.FromMap(r.Annotations), labels.EmptyLabels(), "", true, slog.New(slog.DiscardHandler)))
	}
	return all
}

// evaluate evaluates the rules until ctx ends, and notes alerts that nobody expects.
func (s *server) evaluate(ctx context.Context, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			for _, rule := range s.alerts {
				if _, err := rule.Eval(ctx, 0, now, s.query, &url.URL{}, 0); err != nil && ctx.Err() == nil {
					s.t.Errorf("%s: %v", rule.Name(), err)
				}
				if _, firing := s.firing(rule.Name()); firing {
					s.note(rule.Name(), now)
				}
			}
		}
	}
}

func (s *server) note(alert string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.surprises[alert]; known || s.expected[alert] > 0 {
		return
	}
	s.surprises[alert] = now
	s.t.Errorf("%s: %s fires, and no fault is there that explains it", now.Format(time.TimeOnly), alert)
}

// expect allows alerts to fire from now on, until the returned function is called.
func (s *server) expect(alerts ...string) (over func()) {
	add := func(n int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, alert := range alerts {
			s.expected[alert] += n
		}
	}
	add(1)
	return func() { add(-1) }
}

// firing returns since when an alert fires.
func (s *server) firing(name string) (since time.Time, firing bool) {
	for _, rule := range s.alerts {
		if rule.Name() != name {
			continue
		}
		for _, a := range rule.ActiveAlerts() {
			if a.State == rules.StateFiring && (!firing || a.FiredAt.Before(since)) {
				since, firing = a.FiredAt, true
			}
		}
	}
	return since, firing
}

// value returns the result of an expression, rounded, or "none".
func (s *server) value(ctx context.Context, expr string) string {
	found, err := s.query(ctx, expr, time.Now())
	if err != nil {
		s.t.Errorf("%s: %v", expr, err)
	}
	return text(found)
}

func text(found promql.Vector) string {
	var values []string
	for _, sample := range found {
		values = append(values, fmt.Sprintf("%.0f", sample.F))
	}
	if len(values) == 0 {
		return "none"
	}
	return strings.Join(values, " ")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
