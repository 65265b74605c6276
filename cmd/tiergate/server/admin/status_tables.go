// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/findings"
	"tiergate/cmd/tiergate/server/gateway"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/cmd/tiergate/server/status"
	"tiergate/config"
	"tiergate/internal/output"
)

// collect returns the view of the page that q chooses.
func (s *statusPage) collect(ctx context.Context, q query) (status.Page, error) {
	sessions, total, err := sessionTable(ctx, s.gateway, q[bySort])
	if err != nil {
		return status.Page{}, err
	}
	now, of := time.Now(), s.gateway.Snapshot()
	found, at := s.brokers(ctx, of.Set)
	report := findings.Report{Clusters: found, Certificates: of.TLS.Lives(), TLS: of.TLS}
	uploads, replicas := monitorsOf(of.Clusters), surveyedOf(of.Clusters)
	p := status.Page{
		Host: s.host, Version: of.Version, At: now, Fault: of.NotReady,
		Problems: slices.Concat(replicas.damage(), uploads.overdue, report.PausedLogins(), report.Problems(), missingBrokers(of.Clusters),
			lentACLs(of.Clusters), uploads.problems, heldBack(of.Replicas), replicas.problems(), ownProblems(of, s.gateway.Process())),
		Cautions: slices.Concat(uploads.doubts, replicas.doubts(), unprobed(at), expiring(of.TLS.Lives(), now)),
		Notes:    uploads.notes, Calm: uploads.calm(), Measured: uploads.oldest,
	}
	facts, tables := s.uploads.sections(roundsOf(of.Clusters), q, uploads.noDisks(), now)
	p.Facts = slices.Concat(facts, replicas.facts())
	p.Tables = append(heldBackTables(of.Replicas, now), tables...)
	p.Tables = append(p.Tables, status.Table{ID: "proxy", Title: "Proxy", Facts: []status.Fact{
		{Name: "Sessions", Value: output.Grouped(total)},
		{Name: "Running for", Value: output.Duration(now.Sub(s.began))},
		{Name: "Memory of sessions", Value: output.Bytes(of.Totals.BufferedBytes) + " of " + output.Bytes(of.Config.Limits.MaxBufferedBytes)},
		{Name: "Received from clients", Value: output.Bytes(of.Totals.RequestBytes)},
		{Name: "Received from brokers", Value: output.Bytes(of.Totals.ResponseBytes)},
	}})
	p.Tables = append(p.Tables, brokerTable(found, at), pendingUploadTable(of.Totals))
	p.Tables = append(p.Tables, replicaTables(of.Totals.Replicas)...)
	p.Tables = append(p.Tables, sessions, warningTable(of.Warnings), addressTable(of.Map()), certificateTable(of.TLS.Lives(), now))
	p.Tables = append(p.Tables, settingTables(of.Config.Settings())...)
	dropEmpty(p.Tables)
	return p, nil
}

// dropEmpty removes columns without any text, such as the cluster if there is only one.
func dropEmpty(tables []status.Table) {
	for i := range tables {
		dropEmptyColumns(&tables[i])
	}
}

func dropEmptyColumns(t *status.Table) {
	for i := len(t.Columns) - 1; i > 0; i-- {
		if t.Columns[i].Sort != "" || slices.ContainsFunc(t.Rows, func(row []status.Cell) bool { return row[i].Text != "" }) {
			continue
		}
		t.Columns = slices.Delete(t.Columns, i, i+1)
		for r := range t.Rows {
			t.Rows[r] = slices.Delete(t.Rows[r], i, i+1)
		}
	}
}

func brokerTable(found []findings.Cluster, at time.Time) status.Table {
	t := status.Table{
		ID: "brokers", Title: "Brokers", Caption: "Brokers, and how ListOffsets with -6 is served on connections to them.",
		Empty: "No broker is known yet.",
		Columns: []status.Column{
			{Title: "Node", Kind: status.Number},
			{Title: "Address"},
			{Title: "Rack"},
			{Title: "Cluster"},
			{Title: "Advertised as"},
			{Title: "Kafka"},
			{Title: "ListOffsets"},
			{Title: "Tiered storage"},
			{Title: "-6"},
			{Title: "Why", Kind: status.Long},
		},
	}
	if !at.IsZero() {
		t.Caption += " As of " + at.UTC().Format(time.TimeOnly) + "."
	}
	for _, b := range found {
		for _, r := range b.Brokers() {
			mark := map[findings.Support]status.Mark{
				findings.Native: status.Good, findings.Synthesised: status.Good,
				findings.Unsupported: status.Bad, findings.Unreachable: status.Bad,
			}[r.Support]
			broker := status.Texts(r.Node, r.Address, r.Rack, string(b.Name), r.AdvertisedAs, r.Kafka, r.ListOffsets, r.TieredStorage)
			support, why := status.Cell{Text: string(r.Support), Mark: mark}, status.Cell{Text: r.Why}
			t.Rows = append(t.Rows, append(broker, support, why))
		}
	}
	return t
}

func addressTable(rows []listeners.Row) status.Table {
	t := status.Table{
		ID: "listeners", Title: "Listeners", Caption: "Addresses that tiergate listens on, and the broker behind each.",
		Empty: "There is no listener.",
		Columns: []status.Column{
			{Title: "Listener"},
			{Title: "Cluster"},
			{Title: "Serves"},
			{Title: "Advertised as"},
			{Title: "Listens on"},
			{Title: "Broker", Kind: status.Long},
		},
	}
	for _, r := range rows {
		t.Rows = append(t.Rows, status.Texts(r.Listener, r.Cluster, r.Serves, r.Advertised, r.Listens, r.Broker))
	}
	return t
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func certificateTable(lives []certs.Life, now time.Time) status.Table {
	t := status.Table{
		ID: "certificates", Title: "Certificates", Caption: "The certificate of each file that expires first. " +
			"For a CA file, the one that expires last.",
		Empty: "No TLS is configured.",
		Columns: []status.Column{
			{Title: "For"},
			{Title: "File"},
			{Title: "Subject", Kind: status.Long},
			{Title: "Expires"},
			{Title: "State"},
		},
	}
	for _, l := range lives {
		state := status.Cell{Text: "valid for " + output.Duration(l.NotAfter.Sub(now))}
		switch {
		case now.After(l.NotAfter):
			state = status.Cell{Text: "expired", Mark: status.Bad}
		case now.Before(l.NotBefore):
			state = status.Cell{Text: "not valid yet", Mark: status.Bad}
		case l.NotAfter.Sub(now) < findings.ExpiresSoon:
			state.Mark = status.Warn
		}
		t.Rows = append(t.Rows, append(status.Texts(l.For, l.Key, l.Subject, l.NotAfter.UTC().Format(time.DateTime)), state))
	}
	return t
}

// settingTables shows the configuration: what it sets, and the defaults besides.
func settingTables(all []config.Setting) []status.Table {
	columns := func() []status.Column { return []status.Column{{Title: "Key"}, {Title: "Value", Kind: status.Long}} }
	set := status.Table{
		ID: "configuration", Title: "Configuration", Caption: "The configuration in use, without defaults.",
		Columns: columns(),
	}
	defaults := status.Table{
		ID: "defaults", Title: "Defaults in use", Caption: "Keys that have their default value.",
		Columns: columns(), Folded: true,
	}
	for _, s := range all {
		t := &set
		if s.Default {
			t = &defaults
		}
		t.Rows = append(t.Rows, status.Texts(s.Key, s.Value))
	}
	return []status.Table{set, defaults}
}

func warningTable(lines []gateway.Warning) status.Table {
	t := status.Table{
		ID: "log", Title: "Warnings",
		Caption: fmt.Sprintf("The latest warnings and errors in the log, newest first. At most %d are shown.", gateway.MaxWarnings),
		Empty:   "There have been none since tiergate started.",
		Columns: []status.Column{
			{Title: "Time"},
			{Title: "Level"},
			{Title: "Message", Kind: status.Long},
			{Title: "Attributes", Kind: status.Long},
		},
	}
	for _, l := range lines {
		at := status.Cell{Text: l.Time.UTC().Format(time.DateTime)}
		level := status.Cell{Text: strings.ToLower(l.Level.String()), Mark: status.Warn}
		if l.Level >= slog.LevelError {
			level.Mark = status.Bad
		}
		t.Rows = append(t.Rows, []status.Cell{at, level, {Text: l.Message}, {Text: l.Attributes}})
	}
	return t
}
