// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitoring

import (
	"fmt"
	"log/slog"
	"math"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/util/teststorage"
)

// span is the minutes from one to another, without the latter.
type span struct{ from, to int }

func (s span) has(minute int) bool { return s.from <= minute && minute < s.to }

// target is a process that Prometheus scrapes once a minute, the longest interval that the rules allow.
type target struct {
	// instance and job are "a" and "kafka-tools" by default.
	instance, job string
	// series have the notation of promtool's tests, with a value for each minute.
	series []string
	// away is when scrapes fail. Prometheus knows the target from the minute added until the minute removed, if any.
	away           span
	added, removed int
	// foreign is true if the process is not tiergate.
	foreign bool
}

// feeds reports whether a rule reads one of the target's metrics.
func (g target) feeds(r rulefmt.Rule) bool {
	return strings.Contains(r.Expr, "tiergate_build_info") || slices.ContainsFunc(g.series, func(s string) bool {
		return strings.Contains(r.Expr, s[:strings.IndexAny(s, "{ ")])
	})
}

// firing is the time for which one alert has fired without a break.
type firing struct {
	span
	alert  string
	labels labels.Labels
	// annotations has those of each minute.
	annotations map[int]labels.Labels
}

func (f *firing) String() string { return fmt.Sprintf("%s %d-%d", f.alert, f.from, f.to) }

// play does what a Prometheus server does for some minutes, and returns the alerts in the order in which they fired.
func play(t *testing.T, all []rulefmt.Rule, minutes int, targets ...target) []*firing {
	t.Helper()
	db := teststorage.New(t)
	query := rules.EngineQueryFunc(promqltest.NewTestEngine(t, false, 0, 1_000_000), db)
	var scrapes []func(minute int, into samples)
	for _, target := range targets {
		scrapes = append(scrapes, target.scraper(t))
	}
	var alerting []*rules.AlertingRule
	for _, r := range all {
		if !slices.ContainsFunc(targets, func(g target) bool { return g.feeds(r) }) {
			continue // The rule's result is always empty, and to evaluate it takes most of the tests' time.
		}
		expr, err := promQL.ParseExpr(r.Expr)
		must(t, err)
		alerting = append(alerting, rules.NewAlertingRule(r.Alert, expr, time.Duration(r.For), time.Duration(r.KeepFiringFor),
			labels.FromMap(r.Labels), labels.FromMap(r.Annotations), labels.EmptyLabels(), "", true, slog.New(slog.DiscardHandler)))
	}
	// A series that was written the last time, and is missing now, gets a staleness marker.
	write := func(at time.Time, now, before samples) {
		appender := db.Appender(t.Context())
		for key, s := range before {
			if _, present := now[key]; !present {
				_, err := appender.Append(0, s.labels, at.UnixMilli(), math.Float64frombits(value.StaleNaN))
				must(t, err)
			}
		}
		for _, s := range now {
			_, err := appender.Append(0, s.labels, at.UnixMilli(), s.value)
			must(t, err)
		}
		must(t, appender.Commit())
	}
	var fired []*firing
	var lastScraped, lastActive samples
	for minute := range minutes {
		scraped, active := samples{}, samples{}
		for _, scrape := range scrapes {
			scrape(minute, scraped)
		}
		write(time.Unix(int64(60*minute), 0), scraped, lastScraped)
		now := time.Unix(int64(60*minute+20), 0)
		for _, rule := range alerting {
			result, err := rule.Eval(t.Context(), 0, now, query, &url.URL{}, 0)
			must(t, err)
			for _, s := range result {
				active.add(s.Metric, s.F)
			}
			fired = note(fired, rule, minute)
		}
		write(now, active, lastActive)
		lastScraped, lastActive = scraped, active
	}
	return fired
}

// note adds the alerts of a rule that fire in a minute.
func note(fired []*firing, rule *rules.AlertingRule, minute int) []*firing {
	alerts := rule.ActiveAlerts()
	slices.SortFunc(alerts, func(a, b *rules.Alert) int { return labels.Compare(a.Labels, b.Labels) })
	for _, a := range alerts {
		if a.State != rules.StateFiring {
			continue
		}
		i := slices.IndexFunc(fired, func(f *firing) bool { return f.to == minute && labels.Equal(f.labels, a.Labels) })
		if i < 0 {
			i = len(fired)
			fired = append(fired, &firing{span: span{from: minute}, alert: rule.Name(), labels: a.Labels, annotations: map[int]labels.Labels{}})
		}
		fired[i].to = minute + 1
		fired[i].annotations[minute] = a.Annotations
	}
	return fired
}

type sample struct {
	labels labels.Labels
	value  float64
}

// samples has one sample of each series.
type samples map[string]sample

func (s samples) add(l labels.Labels, v float64) { s[l.String()] = sample{l, v} }

// scraper returns a function that adds what Prometheus stores of the target in a minute.
func (g target) scraper(t *testing.T) func(minute int, into samples) {
	t.Helper()
	own := labels.NewBuilder(labels.FromStrings("instance", "a", "job", "kafka-tools"))
	for name, v := range map[string]string{"instance": g.instance, "job": g.job} {
		if v != "" {
			own.Set(name, v)
		}
	}
	named := func(l labels.Labels) labels.Labels {
		b := labels.NewBuilder(own.Labels())
		l.Range(func(l labels.Label) { b.Set(l.Name, l.Value) })
		return b.Labels()
	}
	byMinute := map[int][]sample{}
	for _, text := range g.series {
		l, values, err := promQL.ParseSeriesDesc(text)
		must(t, err)
		for minute, v := range values {
			if !v.Omitted {
				byMinute[minute] = append(byMinute[minute], sample{named(l), v.Value})
			}
		}
	}
	up, info := named(labels.FromStrings("__name__", "up")), named(labels.FromStrings("__name__", "tiergate_build_info", "version", "1"))
	return func(minute int, into samples) {
		switch {
		case minute < g.added || g.removed > 0 && minute >= g.removed:
		case g.away.has(minute):
			into.add(up, 0)
		default:
			into.add(up, 1)
			if !g.foreign {
				into.add(info, 1)
			}
			for _, s := range byMinute[minute] {
				into.add(s.labels, s.value)
			}
		}
	}
}

// expect compares alerts with a text such as "TiergateDown 14-30", which gives the minutes in which each fires and ends.
func expect(t *testing.T, what string, fired []*firing, want string) {
	t.Helper()
	if got := fmt.Sprint(fired); got != "["+want+"]" {
		t.Errorf("%s: %s fire, want [%s]", what, got, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
