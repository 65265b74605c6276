// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package monitoring tests the alerts and the dashboard with Prometheus' own packages. It is a
// module of its own, so that nothing of tiergate depends on these.
package monitoring

import (
	"encoding/json"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
)

var promQL = parser.NewParser(parser.Options{})

func read(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// alerts returns the rules of alerts.yaml.
func alerts(t *testing.T) []rulefmt.Rule {
	t.Helper()
	groups, errs := rulefmt.Parse(read(t, "alerts.yaml"), false, model.UTF8Validation, promQL, slog.New(slog.DiscardHandler))
	if len(errs) > 0 || len(groups.Groups) != 1 {
		t.Fatalf("%d groups, want 1; %v", len(groups.Groups), errs)
	}
	return groups.Groups[0].Rules
}

type panel struct {
	ID          int
	Title, Type string
	GridPos     struct{ X, Y, W, H int }
	Targets     []struct{ Expr string }
	FieldConfig struct {
		Defaults struct {
			Thresholds struct{ Steps []struct{ Value float64 } }
		}
	}
}

// dashboard returns the rows and panels of dashboard.json.
func dashboard(t *testing.T) []panel {
	t.Helper()
	var board struct{ Panels []panel }
	if err := json.Unmarshal(read(t, "dashboard.json"), &board); err != nil {
		t.Fatal(err)
	}
	return board.Panels
}

// panels returns the expressions of dashboard.json by the title of their panel, with Grafana's
// variables filled in.
func panels(t *testing.T) map[string][]string {
	t.Helper()
	all := map[string][]string{}
	for _, p := range dashboard(t) {
		for _, target := range p.Targets {
			expr := strings.NewReplacer("$instance", ".*", "$__rate_interval", "5m").Replace(target.Expr)
			all[p.Title] = append(all[p.Title], expr)
		}
	}
	return all
}

// scraped returns the series of a real page of /metrics, as Prometheus would label them.
func scraped(t *testing.T) []string {
	t.Helper()
	var series []string
	for line := range strings.Lines(string(read(t, "metrics.txt"))) {
		name, _, _ := strings.Cut(line, " ")
		end := strings.LastIndexByte(line, ' ')
		if strings.HasPrefix(line, "#") || end < 0 || strings.HasPrefix(name, "go_") {
			continue
		}
		text := line[:end]
		if rest, ok := strings.CutSuffix(text, "}"); ok {
			text = rest + ","
		} else {
			text += "{"
		}
		series = append(series, text+`instance="a",job="tiergate"}`)
	}
	return series
}

// Every selector in an alert or a panel finds a series that tiergate has, and every panel shows
// something once all counters grow.
func TestExpressions(t *testing.T) {
	load := "load 1m\n"
	var known []labels.Labels
	for _, s := range scraped(t) {
		load += "  " + s + " 1+1x60\n"
		l, err := promQL.ParseMetric(s)
		if err != nil {
			t.Fatal(err)
		}
		known = append(known, l)
	}
	check := func(name, text string) {
		expr, err := promQL.ParseExpr(text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			return
		}
		parser.Inspect(expr, func(n parser.Node, _ []parser.Node) error {
			selector, ok := n.(*parser.VectorSelector)
			if ok && !slices.ContainsFunc(known, func(l labels.Labels) bool { return labels.Selector(selector.LabelMatchers).Matches(l) }) {
				t.Errorf("%s: tiergate has no series %s", name, selector)
			}
			return nil
		})
	}
	at := newDatabase(t, load)
	for _, rule := range alerts(t) {
		check(rule.Alert, rule.Expr)
	}
	for title, exprs := range panels(t) {
		for _, expr := range exprs {
			check(title, expr)
			if len(at(expr, time.Hour)) == 0 {
				t.Errorf("%s: %s is empty", title, expr)
			}
		}
	}
}

// Each state of uploads has its own alert, or none.
func TestUploadAlerts(t *testing.T) {
	const without, unknown = "tiergate_monitor_partitions_without_offsets", "tiergate_monitor_partitions_unknown"
	const (
		overdue = `tiergate_monitor_topic_upload_overdue_seconds{topic="t"}`
		kept    = `tiergate_monitor_topic_local_retention_overdue_seconds{topic="t"}`
		usable  = `tiergate_monitor_log_dir_usable_bytes{node="1",dir="/logs"}`
		unread  = `tiergate_monitor_topic_partitions_unknown{topic="t"}`
	)
	for name, c := range map[string]struct{ series, want []string }{
		"quiet, or a backfill": {series: []string{
			`tiergate_monitor_topic_oldest_pending_age_seconds{topic="t"} 259200+60x60`, `tiergate_monitor_topic_upload_overdue_seconds{topic="t"} 0x60`,
		}},
		"an upload of 10 minutes": {series: []string{`tiergate_monitor_topic_upload_overdue_seconds{topic="t"} 0x20 0+60x10 0x30`}},
		"copying disabled":        {series: []string{without + " 0x60", unknown + `{reason="copy_disabled"} 3x60`}},
		"restart":                 {series: []string{without + " 0x20 3x3 0x40", unknown + `{reason="leader_unaware"} 0x22 3x1 0x40`}},
		"no remote log metadata":  {[]string{without + " 3x60", unknown + `{reason="leader_unaware"} 3x60`}, []string{"TiergateUploadsUnknown"}},
		"and a leader is down": {
			[]string{without + " 5x60", unknown + `{reason="leader_unaware"} 3x60`}, []string{"TiergateUploadsUnread", "TiergateUploadsUnknown"},
		},
		"stuck":           {[]string{overdue + " 0+60x60"}, []string{"TiergateUploadsStuck", "TiergateUploadsBehind"}},
		"on time":         {series: []string{"tiergate_monitor_partitions 0 3x60", unread + " 0x60", overdue + " _x5 0x55"}},
		"no tiered topic": {[]string{"tiergate_monitor_partitions 0x60"}, []string{"TiergateMonitorWatchesNothing"}},
		"no topic config": {[]string{unread + " 0x60", "tiergate_monitor_partitions_over_limit 0x60"}, []string{"TiergateOverdueUnknown"}},
		"a topic over the limit": {
			[]string{unread + " 0x60", "tiergate_monitor_partitions_over_limit 2x60"}, []string{"TiergateUploadsOverLimit"},
		},
		"a topic without offsets": {[]string{unread + " 1x60", without + " 1x60"}, []string{"TiergateUploadsUnread"}},
		"a tenth too slow":        {[]string{overdue + " 0+6x60"}, []string{"TiergateUploadsBehind"}},
		"catching up":             {series: []string{overdue + " 600-10x60"}},
		"a busy topic":            {series: []string{overdue + strings.Repeat(" 0 30 60", 20), usable + strings.Repeat(" 50e9 49e9 48e9 47e9 46e9", 12)}},
		"a disk that lasts a day": {series: []string{usable + " 1440e6-1e6x60"}},
		"a disk that fills":       {[]string{usable + " 240e6-1e6x60"}, []string{"TiergateDiskFilling"}},
		"a lowered retention":     {series: []string{kept + " 0x20 86400x5 0x35"}},
		"future timestamps":       {[]string{kept + " 0+60x60"}, []string{"TiergateLocalRetentionOverdue"}},
	} {
		at := newDatabase(t, "load 1m\n  "+strings.Join(c.series, "\n  ")+"\n")
		var fired []string
		for _, rule := range alerts(t) {
			var lasted time.Duration
			for now := time.Duration(0); now <= time.Hour && lasted <= time.Duration(rule.For); now += time.Minute {
				if lasted += time.Minute; len(at(rule.Expr, now)) == 0 {
					lasted = 0
				}
			}
			if lasted > time.Duration(rule.For) {
				fired = append(fired, rule.Alert)
			}
		}
		if !slices.Equal(fired, c.want) {
			t.Errorf("%s: %q fire, want %q", name, fired, c.want)
		}
	}
}

// newDatabase returns a function that evaluates an expression at a time after the start of the
// loaded series.
func newDatabase(t *testing.T, load string) func(expr string, at time.Duration) promql.Vector {
	t.Helper()
	storage, engine := promqltest.LoadedStorage(t, load), promqltest.NewTestEngine(t, false, 0, 1_000_000)
	t.Cleanup(func() { _ = storage.Close() })
	return func(expr string, at time.Duration) promql.Vector {
		t.Helper()
		query, err := engine.NewInstantQuery(t.Context(), storage, nil, expr, time.Unix(0, 0).Add(at))
		if err != nil {
			t.Fatalf("%s: %v", expr, err)
		}
		defer query.Close()
		vector, err := query.Exec(t.Context()).Vector()
		if err != nil {
			t.Fatalf("%s: %v", expr, err)
		}
		return slices.Clone(vector)
	}
}

// The loss of all brokers is seen, once, also when tiergate keeps the last broker list.
func TestAllBrokersLost(t *testing.T) {
	for _, nodes := range []string{"3x121", "0x121"} {
		at := newDatabase(t, `load 30s
  tiergate_upstream_nodes{instance="a",job="tiergate"} `+nodes+`
  tiergate_upstream_broker_list_requests_total{instance="a",job="tiergate",result="ok"} 0+1x60 60x60
  tiergate_upstream_broker_list_requests_total{instance="a",job="tiergate",result="failed"} 0x60 0+1x60
`)
		for _, rule := range alerts(t) {
			want := 0
			if rule.Alert == "TiergateNoBrokers" {
				want = 1
			}
			for now := time.Hour - time.Duration(rule.For); now <= time.Hour; now += time.Minute {
				if found := at(rule.Expr, now); len(found) != want {
					t.Errorf("%s with %s nodes: %v after %v, want %d results", rule.Alert, nodes, found, now, want)
					break
				}
			}
		}
	}
}

// Nobody is called for what is over: a broker that restarts within 3 minutes, 2 of them with clients
// that dial it, 3 minutes without any broker, one pause of logins, or 2 minutes in which
// connections are refused and sessions fail.
func TestShortFaults(t *testing.T) {
	const load = `load 30s
  tiergate_upstream_node_dial_failures_total{node="3"} 0x60 0+5x4 20x60
  tiergate_upstream_missing_nodes 0x60 1x6 0x60
  tiergate_upstream_login_paused 0x60 1x9 0x60
  tiergate_connections_refused_total{reason="handshake"} 0x60 0+5x4 20x60
  tiergate_sessions_ended_total{reason="malformed"} 0x60 0+5x4 20x60
  tiergate_upstream_broker_list_requests_total{result="ok"} 0+1x60 60x5 61+1x60
  tiergate_upstream_broker_list_requests_total{result="failed"} 0x60 1+1x5 6x60
`
	at := newDatabase(t, load)
	for _, rule := range alerts(t) {
		since := time.Duration(0)
		for now := 30 * time.Minute; now <= time.Hour; now += 15 * time.Second {
			switch {
			case len(at(rule.Expr, now)) == 0:
				since = 0
			case since == 0:
				since = now
			}
			if since != 0 && now-since >= time.Duration(rule.For) {
				t.Errorf("%s fires after %v", rule.Alert, now)
				break
			}
		}
	}
}

// Each alert is silent while all is well, fires when its fault has lasted for the time that it
// waits, and has a runbook.
func TestAlerts(t *testing.T) {
	const growing, still = "0x60 0+1x60", "0x121"
	type fault struct{ series, well, ill string }
	faults := map[string]fault{
		"TiergateNoBrokers":             {`tiergate_upstream_nodes`, "3x121", "3x60 0x60"},
		"TiergateBrokerMissing":         {`tiergate_upstream_missing_nodes`, still, "0x60 1x60"},
		"TiergateBrokerUnreachable":     {`tiergate_upstream_node_dial_failures_total{node="3"}`, still, growing},
		"TiergateSessionFaults":         {`tiergate_sessions_ended_total{reason="malformed"}`, still, growing},
		"TiergatePanic":                 {`tiergate_sessions_ended_total{reason="panic"}`, still, "0x110 1x10"},
		"TiergateSessionsStalled":       {`tiergate_long_stalled_sessions{side="client"}`, still, "0x60 1x60"},
		"TiergateSessionsNearLimit":     {`tiergate_sessions{listener="clients"}`, "800x121", "800x60 801x60"},
		"TiergateConnectionsRefused":    {`tiergate_connections_refused_total{reason="sessions"}`, still, growing},
		"TiergateMemoryFull":            {`tiergate_memory_waits_total`, still, growing},
		"TiergateSlow":                  {`tiergate_added_latency_seconds_bucket{api="Fetch",direction="responses",le="0.05"}`, "0+100x121", "0+100x60 6000+98x60"},
		"TiergateNoCPU":                 {`tiergate_loop_lag_seconds_bucket{le="0.1"}`, "0+100x121", "0+100x60 6000+89x60"},
		"TiergateUnboundPorts":          {`tiergate_unbound_ports`, still, "0x60 1x60"},
		"TiergateUnmappedNodes":         {`tiergate_unmapped_nodes_total{listener="clients"}`, still, growing},
		"TiergatePendingUploadUnknown":  {`tiergate_pending_upload_partitions_total{outcome="none_unknown_remote_storage"}`, still, growing},
		"TiergateMetadataTopicUnread":   {`tiergate_upstream_tiered_ready`, "1x121", "1x60 0x60"},
		"TiergateLoginRefused":          {`tiergate_upstream_login_paused`, still, "0x60 1x60"},
		"TiergateReloadFailed":          {`tiergate_config_last_reload_successful`, "1x121", "1x60 0x60"},
		"TiergateCertificateExpires":    {`tiergate_certificate_expiry_timestamp_seconds{file="cert.pem"}`, "9999999x121", "9999999x60 1213200x60"},
		"TiergateCertificateExpired":    {`tiergate_certificate_expiry_timestamp_seconds{file="cert.pem"}`, "1213200x121", "1213200x60 3600x60"},
		"TiergateTLSReloadFailed":       {`tiergate_tls_reloads_total{result="failed"}`, still, growing},
		"TiergateLogLinesDropped":       {`tiergate_log_lines_dropped_total`, still, growing},
		"TiergateUploadsUnread":         {`tiergate_monitor_partitions_without_offsets`, still, "0x60 1x60"},
		"TiergateUploadsUnknown":        {`tiergate_monitor_partitions_unknown{reason="leader_unaware"}`, still, "0x60 1x60"},
		"TiergateMonitorWatchesNothing": {`tiergate_monitor_partitions`, "3x121", "3x60 0x60"},
		"TiergateOverdueUnknown":        {`tiergate_monitor_topic_upload_overdue_seconds{topic="t"}`, still, "0x60 stale"},
		"TiergateUploadsStuck":          {`tiergate_monitor_topic_upload_overdue_seconds{topic="t"}`, still, "0x60 0+60x60"},
		"TiergateUploadsBehind":         {`tiergate_monitor_topic_upload_overdue_seconds{topic="t"}`, "60x121", "0x60 0+10x60"},
		"TiergateDiskFilling":           {`tiergate_monitor_log_dir_usable_bytes{node="1",dir="/logs"}`, "200x121", "200x60 200-1x60"},
		"TiergateLocalRetentionOverdue": {`tiergate_monitor_topic_local_retention_overdue_seconds{topic="t"}`, still, "0x60 0+60x60"},
		"TiergateReplicaHeldBack":       {`tiergate_replicas_held_back{topic="t",reason="no_epochs"}`, "1x5", "_x60 1x60"},
		"TiergateReplicaDamaged":        {`tiergate_monitor_replicas{state="damaged"}`, still, "0x60 1x60"},
		"TiergateTopicsHidden":          {`tiergate_monitor_topics_hidden`, still, "0x60 1x60"},
		"TiergateUploadsOverLimit":      {`tiergate_monitor_partitions_over_limit`, still, "0x60 1x60"},
	}
	const others = `  tiergate_sessions_limit 1000x121
  tiergate_monitor_topic_partitions_unknown{topic="t"} 0x121
  tiergate_added_latency_seconds_bucket{api="Fetch",direction="responses",le="0.1"} 0+100x121
  tiergate_added_latency_seconds_bucket{api="Fetch",direction="responses",le="+Inf"} 0+100x121
  tiergate_loop_lag_seconds_bucket{le="0.5"} 0+100x121
  tiergate_loop_lag_seconds_bucket{le="+Inf"} 0+100x121
`
	for _, rule := range alerts(t) {
		f, ok := faults[rule.Alert]
		if !ok {
			t.Errorf("%s: no fault makes it fire here", rule.Alert)
			continue
		}
		delete(faults, rule.Alert)
		well := newDatabase(t, "load 1m\n"+others+"  "+f.series+" "+f.well+"\n")
		ill := newDatabase(t, "load 1m\n"+others+"  "+f.series+" "+f.ill+"\n")
		for at := 30 * time.Minute; at <= 2*time.Hour; at += time.Minute {
			if len(well(rule.Expr, at)) > 0 {
				t.Errorf("%s fires after %v while all is well", rule.Alert, at)
				break
			}
		}
		for at := 2*time.Hour - time.Duration(rule.For); at <= 2*time.Hour; at += time.Minute {
			if len(ill(rule.Expr, at)) != 1 {
				t.Errorf("%s does not fire: after %v it has %d results, want 1", rule.Alert, at, len(ill(rule.Expr, at)))
				break
			}
		}
		page, anchor, _ := strings.Cut(rule.Annotations["runbook"], "#")
		runbook := strings.ToLower(string(read(t, "../../"+page)))
		if anchor != strings.ToLower(rule.Alert) || !strings.Contains(runbook, "\n### "+anchor+"\n") {
			t.Errorf("%s: there is no section %q", rule.Alert, rule.Annotations["runbook"])
		}
	}
	for alert := range faults {
		t.Errorf("%s: there is no such alert", alert)
	}
}
