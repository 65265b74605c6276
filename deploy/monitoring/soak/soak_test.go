// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build soak

package soak

import (
	"cmp"
	"context"
	"fmt"
	"html"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/loadtest/rig/kafka"
)

const (
	// quiet is how long nothing may fire before the first fault: 40 minutes for the rules.
	quiet = 4 * time.Minute
	// whole is how long the soak takes at least. After the last fault nothing may fire.
	whole = 20 * time.Minute
	// patience bounds the wait for a fault to be seen, and for its end to be seen.
	patience = 8 * time.Minute
	// settled is how long a change without an alert is watched: longer than any `for` but those
	// of 10 minutes.
	settled = 40 * time.Second
)

// fault is something that an operator has to see.
type fault struct {
	name string
	// metric is an expression whose value changes.
	metric string
	// alert must fire, and those of also may; empty: none may fire.
	alert string
	also  []string
	// log and status are expressions for a line of the log and one of the status page.
	log, status string
	// counts: the status page shows a count since the start, which stays.
	counts bool
	begin  func(context.Context) error
	// end undoes the fault; nil: there is nothing to undo.
	end func(context.Context) error
}

func (b *bench) faults() []fault {
	const daysLeft = `(min(tiergate_certificate_expiry_timestamp_seconds) - time()) / 86400`
	renew := func(context.Context) error { return b.certify("renewed", 90) }
	broken := func(command string) func(context.Context) error {
		return func(ctx context.Context) error {
			if err := b.edit("listeners:", "listener:"); err != nil {
				return err
			}
			return b.refused(ctx, command)
		}
	}
	repaired := func(ctx context.Context) error {
		if err := b.edit("listener:", "listeners:"); err != nil {
			return err
		}
		return b.tell(ctx, "reload")
	}
	return []fault{
		{
			name: "broker 2 stops", metric: "tiergate_upstream_missing_nodes", alert: "TiergateBrokerMissing",
			log: "a broker is missing from the cluster's broker list", status: "node 2 .* is missing from the broker list",
			begin: func(ctx context.Context) error { return b.cluster.Node(2).Stop(ctx) },
			end:   func(ctx context.Context) error { return b.cluster.Node(2).Start(ctx) },
		},
		{
			name: "certificate rotated", metric: `tiergate_tls_reloads_total{result="ok"}`,
			log: "TLS files were reloaded", status: "cert_file, CN=second",
			begin: func(context.Context) error { return b.certify("second", 90) },
		},
		{
			name: "certificate expires in 10 days", metric: daysLeft, alert: "TiergateCertificateExpires",
			log: "a certificate expires soon", status: "cert_file, CN=third, .*valid for (9|10)d",
			begin: func(context.Context) error { return b.certify("third", 10) }, end: renew,
		},
		{
			name: "certificate has expired", metric: daysLeft, alert: "TiergateCertificateExpired",
			// A renewal must be valid, so this certificate first expires soon.
			also: []string{"TiergateCertificateExpires", "TiergateConnectionsRefused"},
			log:  "a certificate has expired", status: "expired",
			begin: func(context.Context) error { return b.certifyFor("fourth", 30*time.Second) }, end: renew,
		},
		{
			name: "reload of an invalid configuration", metric: "tiergate_config_last_reload_successful", alert: "TiergateReloadFailed",
			log: "the configuration was not reloaded", status: "the last reload or upgrade failed",
			begin: broken("reload"), end: repaired,
		},
		{
			name: "upgrade with an invalid configuration", metric: "tiergate_config_last_reload_successful", alert: "TiergateReloadFailed",
			log: "no new process has taken over", status: "the last reload or upgrade failed",
			begin: broken("upgrade"), end: repaired,
		},
		{
			name: "DESCRIBE_CONFIGS revoked", metric: `sum(tiergate_pending_upload_partitions_total{outcome=~"none_unknown_.*"})`, alert: "TiergatePendingUploadUnknown",
			log: "not known whether topics are tiered.*denied", status: "none_unknown_remote_storage, [1-9]", counts: true,
			begin: b.revoke, end: b.grant,
		},
		{
			name: "log disk full", metric: "tiergate_log_lines_dropped_total", alert: "TiergateLogLinesDropped",
			log: "log lines were dropped", status: "the log lacks .* lines? since",
			begin: func(ctx context.Context) error {
				if err := b.disk.fill(); err != nil {
					return err
				}
				for range 80 { // each writes a line, and the last page has room for some
					if err := b.tell(ctx, "reload"); err != nil {
						return err
					}
				}
				return nil
			},
			end: func(ctx context.Context) error {
				if err := b.disk.free(); err != nil {
					return err
				}
				return b.tell(ctx, "reload") // the report follows the next line
			},
		},
		{
			name: fmt.Sprintf("broker %d beyond the range of nodes", lateNode), metric: "tiergate_unmapped_nodes_total", alert: "TiergateUnmappedNodes",
			log: "brokers have no address on this listener", status: fmt.Sprintf("has no address for node %d", lateNode),
			begin: func(ctx context.Context) error { return b.cluster.Node(lateNode).Start(ctx) },
			end: func(ctx context.Context) error {
				if err := b.edit(b.nodes(2), b.nodes(lateNode)); err != nil {
					return err
				}
				return b.tell(ctx, "reload")
			},
		},
		{
			name: "upgrade under load", metric: "process_start_time_seconds",
			log: "a new process has taken over", status: `Running for, \d+s$`,
			begin: func(ctx context.Context) error { return b.tell(ctx, "upgrade") },
		},
	}
}

// slow is the fault that takes as long as most others together. It ends before the last three: a full
// disk would lose its log line, and the other two end its connection.
func (b *bench) slow() fault {
	var conn *kafka.Conn
	return fault{
		name: "client reads nothing of 64 MB", metric: `tiergate_long_stalled_sessions{side="client"}`, alert: "TiergateSessionsStalled",
		log: "session stalled: the client has read nothing for 5 minutes.*slow-client", status: "slow-client.*, client, ",
		begin: func(ctx context.Context) (err error) {
			conn, err = b.stall(ctx)
			return err
		},
		end: func(context.Context) error { return conn.Close() },
	}
}

// seen is a row of the table.
type seen struct{ fault, metric, alert, log, status, after string }

func TestSoak(t *testing.T) {
	ctx := t.Context()
	b := newBench(t, ctx)
	s := startServer(t, b.admin)
	endTraffic := b.traffic(ctx)
	defer endTraffic()
	began := time.Now()
	step(t, "quiet for %v", quiet)
	pause(ctx, quiet)

	var rows []seen
	slow := make(chan seen, 1)
	go func() { slow <- b.play(ctx, s, b.slow()) }()
	all := b.faults()
	for i, f := range all {
		if i == len(all)-3 {
			rows = append(rows, <-slow)
		}
		rows = append(rows, b.play(ctx, s, f))
	}
	faults := time.Since(began.Add(quiet)).Round(time.Second)
	rest := max(settled, time.Until(began.Add(whole))).Round(time.Second)
	step(t, "quiet for %v", rest)
	pause(ctx, rest)
	endTraffic()
	fmt.Printf("\n%v of faults, after %v and before %v without any. The times of the rules are divided by %d: 30 s here are 5 minutes there.\n\n", faults, quiet, rest, pace)
	fmt.Println("| fault | metric: before → during | alert, after | log | status page | back to normal |\n|---|---|---|---|---|---|")
	for _, r := range rows {
		cells := []string{r.fault, r.metric, r.alert, r.log, r.status, r.after}
		for i, cell := range cells {
			cells[i] = strings.ReplaceAll(cell, "|", `\|`)
			if cell == "" {
				t.Errorf("%s: nothing in column %d", r.fault, i+1)
			}
		}
		fmt.Println("| " + strings.Join(cells, " | ") + " |")
	}
}

// play causes a fault, waits until it is seen everywhere, ends it, and waits until that is seen.
func (b *bench) play(ctx context.Context, s *server, f fault) seen {
	step(b.t, "%s", f.name)
	r := seen{fault: f.name}
	alerts := f.also
	if f.alert != "" {
		alerts = append([]string{f.alert}, alerts...)
	}
	over := s.expect(alerts...)
	defer over()
	before, logged := s.value(ctx, f.metric), len(b.log())
	began := time.Now()
	if err := f.begin(ctx); err != nil {
		b.t.Errorf("%s: %v", f.name, err)
	}
	now := before
	await(ctx, func() bool {
		if value := s.value(ctx, f.metric); value != "none" {
			now = value
		}
		r.log = cmp.Or(r.log, match(f.log, b.log()[logged:]))
		r.status = cmp.Or(r.status, match(f.status, b.status(ctx)))
		if since, firing := s.firing(f.alert); firing && r.alert == "" {
			r.alert = fmt.Sprintf("%s, %.0f s", f.alert, since.Sub(began).Seconds())
		}
		// The lack of disk space is logged when there is some again.
		return now != before && (r.log != "" || f.name == "log disk full") && r.status != "" && (r.alert != "" || f.alert == "")
	})
	if f.alert == "" {
		pause(ctx, settled)
		r.alert = "none, as it should be"
	}
	if now != before {
		r.metric = fmt.Sprintf("`%s`: %s → %s", f.metric, before, now)
	}
	if f.end == nil {
		r.after = "it is normal"
		return r
	}
	ended := time.Now()
	if err := f.end(ctx); err != nil {
		b.t.Errorf("the end of %s: %v", f.name, err)
	}
	done := map[string]string{}
	await(ctx, func() bool {
		after := func(what string, is bool) {
			if is && done[what] == "" {
				done[what] = fmt.Sprintf("%s after %.0f s", what, time.Since(ended).Seconds())
			}
		}
		r.log = cmp.Or(r.log, match(f.log, b.log()[logged:]))
		firing := slices.ContainsFunc(alerts, func(name string) bool { _, is := s.firing(name); return is })
		after("alert", !firing)
		if f.counts {
			done["status page"] = "the count on the status page stays"
		}
		after("status page", match(f.status, b.status(ctx)) == "")
		return len(done) == 2 && r.log != ""
	})
	if len(done) == 2 {
		r.after = done["alert"] + ", " + done["status page"]
	}
	return r
}

func (b *bench) log() string {
	text, err := os.ReadFile(b.disk.path("log"))
	if err != nil {
		b.t.Error(err)
	}
	return string(text)
}

var (
	rowEnd  = regexp.MustCompile(`</(tr|li|div|p|h1|h2)>`)
	cellEnd = regexp.MustCompile(`</(td|th|dt)>`)
	tag     = regexp.MustCompile(`<[^>]*>`)
	// history are the sections that say what was, or what is configured.
	history = regexp.MustCompile(`(?s)<section aria-labelledby="(log|configuration)">.*?</section>`)
)

// status returns the status page as text, without its list of log lines: a line for each row, with
// commas between the cells.
func (b *bench) status(ctx context.Context) string {
	page, err := b.gate.Get(ctx, "/status")
	if err != nil {
		return "" // the port is being handed over
	}
	text := cellEnd.ReplaceAllString(rowEnd.ReplaceAllString(history.ReplaceAllString(strings.ReplaceAll(page, "\n", ""), ""), "\n"), ", ")
	return html.UnescapeString(tag.ReplaceAllString(text, ""))
}

// match returns the line in which an expression is found, without time and level.
func match(expr, text string) string {
	found := regexp.MustCompile("(?m)^.*(" + expr + ").*$").FindString(text)
	if _, message, ok := strings.Cut(found, " msg="); ok {
		found = message
	}
	return strings.TrimSuffix(strings.TrimSpace(found), ",")
}

// await polls once a second until a condition holds, for patience at most.
func await(ctx context.Context, holds func() bool) {
	for limit := time.Now().Add(patience); !holds() && time.Now().Before(limit) && ctx.Err() == nil; {
		pause(ctx, time.Second)
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

func step(t *testing.T, format string, args ...any) {
	t.Helper()
	fmt.Fprintf(os.Stderr, "%s "+format+"\n", append([]any{time.Now().Format(time.TimeOnly)}, args...)...)
}
