// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/certs"
	"tiergate/cmd/tiergate/status"
	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/internal/upload"
	"tiergate/upstream/monitor"
)

// maxWorst is the number of partitions of the upload monitor that the page shows.
const maxWorst = 20

var errNoResponseYet = errors.New("no response yet: load the page again")

// collect returns the page. sort is the column that sessions are sorted by.
func (s *statusPage) collect(ctx context.Context, sort string) (status.Page, error) {
	g := s.control.gateway
	now, of := time.Now(), g.setup.Load()
	sessions, total, err := sessionTable(ctx, g.server, sort)
	if err != nil {
		return status.Page{}, err
	}
	figures, err := gather(g.metrics)
	if err != nil {
		return status.Page{}, err
	}
	found, at := s.brokers(ctx, of)
	p := status.Page{
		Host: s.host, Version: readBuild().Version, At: now, Fault: s.ready(),
		Problems: findings{clusters: found, lives: of.tls.Lives()}.problems(),
		Facts: []status.Fact{
			{Name: "Sessions", Value: grouped(total)},
			{Name: "Running for", Value: span(now.Sub(s.began))},
			{Name: "Memory of sessions", Value: sizeOf(figures.sum("tiergate_buffered_bytes")) + " of " + sizeOf(float64(of.cfg.Limits.MaxBufferedBytes))},
			{Name: "Received from clients", Value: sizeOf(figures.sum("tiergate_received_bytes_total", "requests"))},
			{Name: "Received from brokers", Value: sizeOf(figures.sum("tiergate_received_bytes_total", "responses"))},
		},
		Tables: []status.Table{
			brokerTable(found, at), pendingUploadTable(figures),
		},
	}
	for _, one := range of.to {
		for _, m := range one.brokers.Missing() {
			p.Problems = append(p.Problems, fmt.Sprintf("node %d (%s) is missing from the broker list since %s: it is down or was removed",
				m.NodeID, m.Address(), m.Since.UTC().Format(time.DateTime)))
		}
	}
	if gap, err := g.lines.Unreported(); gap.Lines > 0 {
		p.Problems = append(p.Problems, fmt.Sprintf("the log lacks %s since %s: %s",
			program.Count(int(gap.Lines), "line"), gap.Since.UTC().Format(time.DateTime), cmp.Or(errorText(err), "its reader is too slow"))) //nolint:gosec // a count
	}
	if fault := s.control.lastError(); fault != "" {
		p.Problems = append(p.Problems, "the last reload or upgrade failed, and the previous state stays in use: "+fault)
	}
	if uploads, on := uploadTable(of.to, now); on {
		p.Tables = append(p.Tables, uploads)
	}
	p.Tables = append(p.Tables, replicaTables(figures)...)
	p.Tables = append(p.Tables, sessions, warningTable(g.recent.newestFirst()), addressTable(of.to.rows()), certificateTable(of.tls.Lives(), now))
	p.Tables = append(p.Tables, settingTables(of.cfg.Settings())...)
	for i := range p.Tables {
		dropEmpty(&p.Tables[i])
	}
	return p, nil
}

// dropEmpty removes columns without any text, such as the cluster if there is only one.
func dropEmpty(t *status.Table) {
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

func brokerTable(found []brokers, at time.Time) status.Table {
	t := status.Table{
		ID: "brokers", Title: "Brokers", Caption: "Brokers, and how ListOffsets with -6 is served on connections to them.", Empty: "No broker is known yet.",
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
		for _, r := range b.rows() {
			by, why := supportOf(r.Capability, b.EarliestPendingUpload)
			mark := map[support]status.Mark{supportNative: status.Good, supportSynthesised: status.Good, supportNone: status.Bad, supportUnknown: status.Bad}[by]
			if errors.Is(r.Err, errNoResponseYet) {
				by, mark = "unknown", status.Plain
			}
			row := status.Texts(nodeID(r.Capability), r.Address(), r.Rack, string(b.Name), r.advertisedAs(),
				release(r.Release, r.Versions.ListOffsets.Highest), upTo(r.Versions.ListOffsets.Highest), tieredStorage(r.Capability), string(by), why)
			row[8].Mark = mark
			t.Rows = append(t.Rows, row)
		}
	}
	return t
}

func addressTable(rows []mapRow) status.Table {
	t := status.Table{
		ID: "listeners", Title: "Listeners", Caption: "Addresses that tiergate listens on, and the broker behind each.", Empty: "There is no listener.",
		Columns: []status.Column{{Title: "Listener"}, {Title: "Cluster"}, {Title: "Serves"}, {Title: "Advertised as"}, {Title: "Listens on"}, {Title: "Broker", Kind: status.Long}},
	}
	for _, r := range rows {
		t.Rows = append(t.Rows, status.Texts(r.Listener, r.Cluster, r.Serves, r.Advertised, r.Listens, r.Broker))
	}
	return t
}

// pendingUploadTable shows the outcomes of -6 requests.
func pendingUploadTable(all figures) status.Table {
	t := status.Table{
		ID: "pending-upload", Title: "-6 requests", Caption: "Partitions that were requested with -6 and served by lookups, by outcome.",
		Columns: []status.Column{{Title: "Outcome"}, {Title: "Partitions", Kind: status.Number}},
	}
	for _, f := range all {
		switch {
		case f.name == "tiergate_pending_upload_partitions_total":
			t.Rows = append(t.Rows, status.Texts(strings.Join(f.labels, " "), grouped(int64(f.value))))
		case f.name == "tiergate_pending_upload_seconds" && f.count > 0:
			mean := time.Duration(f.value / float64(f.count) * float64(time.Second))
			t.Caption += fmt.Sprintf(" Requests: %d. Mean response time: %v.", f.count, mean.Round(10*time.Microsecond))
		}
	}
	return t
}

// uploadTable shows the partitions whose uploads are the furthest behind. on is false without an
// upload monitor.
func uploadTable(to clusters, now time.Time) (t status.Table, on bool) {
	t = status.Table{
		ID: "uploads", Title: "Uploads", Caption: "Partitions with the oldest records that are not in remote storage yet.",
		Empty: "The upload monitor has no partitions yet.",
		Columns: []status.Column{
			{Title: "Partition"},
			{Title: "Cluster"},
			{Title: "Leader", Kind: status.Number},
			{Title: "Pending records", Kind: status.Number},
			{Title: "Trend"},
			{Title: "Oldest", Kind: status.Number},
			{Title: "Latest tiered", Kind: status.Number},
			{Title: "Earliest pending", Kind: status.Number},
			{Title: "End", Kind: status.Number},
			{Title: "Fault", Kind: status.Long},
		},
	}
	type partition struct {
		*monitor.Partition
		cluster string
	}
	var all []partition
	for _, one := range to {
		on = on || one.monitor != nil
		for _, p := range one.monitor.Partitions() {
			all = append(all, partition{p, string(one.Name)})
		}
	}
	age := func(p partition) time.Duration {
		age, _ := p.Age(now)
		return age
	}
	// Faults come first. Partitions with disabled copying come last: they would hide those that are behind.
	rank := func(p partition) int {
		switch {
		case p.Err == nil:
			return 1
		case errors.Is(p.Err, upload.CopyDisabled):
			return 2
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b partition) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(age(b), age(a)), cmp.Compare(b.Pending(), a.Pending()))
	})
	t.Total = len(all)
	for _, p := range all[:min(len(all), maxWorst)] {
		row := status.Texts(fmt.Sprintf("%s-%d", p.Topic, p.Partition.Partition), p.cluster, dashBelowZero(int64(p.Leader)), grouped(p.Pending()), "", "-",
			offsetText(p.LatestTiered), offsetText(p.PendingUpload), offsetText(p.End), errorText(p.Err))
		if len(p.Trend) > 1 {
			row[4] = status.Cell{Chart: p.Trend, Text: fmt.Sprintf("Pending records in the last %d rounds: from %s to %s, at most %s",
				len(p.Trend), grouped(p.Trend[0]), grouped(p.Trend[len(p.Trend)-1]), grouped(slices.Max(p.Trend)))}
		}
		if age(p) > 0 {
			row[5].Text = span(age(p))
		}
		switch p.Progress().Unknown() {
		case upload.NoOffsets:
			row[3].Text, row[6].Text, row[7].Text, row[8].Text, row[9].Mark = "-", "-", "-", "-", status.Bad
		case upload.NoConfig, upload.LeaderUnaware:
			row[3].Text, row[9].Mark = "unknown", status.Bad
		case upload.CopyDisabled:
			row[3].Text = "unknown"
		}
		t.Rows = append(t.Rows, row)
	}
	return t, on
}

// offsetText returns an offset; -1 is none.
func offsetText(offset int64) string {
	if offset < 0 {
		return "-"
	}
	return grouped(offset)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func certificateTable(lives []certs.Life, now time.Time) status.Table {
	t := status.Table{
		ID: "certificates", Title: "Certificates", Caption: "Of each file, the certificate that expires first; among authorities the last.", Empty: "No TLS is configured.",
		Columns: []status.Column{{Title: "For"}, {Title: "File"}, {Title: "Subject", Kind: status.Long}, {Title: "Expires"}, {Title: "State"}},
	}
	for _, l := range lives {
		row := status.Texts(l.For, l.Key, l.Subject, l.NotAfter.UTC().Format(time.DateTime), "valid for "+span(l.NotAfter.Sub(now)))
		switch {
		case now.After(l.NotAfter):
			row[4] = status.Cell{Text: "expired", Mark: status.Bad}
		case now.Before(l.NotBefore):
			row[4] = status.Cell{Text: "not valid yet", Mark: status.Bad}
		case l.NotAfter.Sub(now) < soon:
			row[4].Mark = status.Warn
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func warningTable(lines []recentLine) status.Table {
	t := status.Table{
		ID: "log", Title: "Warnings", Caption: fmt.Sprintf("The last warnings and errors of the log, the newest first, at most %d.", maxRecent), Empty: "None since the start.",
		Columns: []status.Column{{Title: "Time"}, {Title: "Level"}, {Title: "Message", Kind: status.Long}, {Title: "Attributes", Kind: status.Long}},
	}
	for _, l := range lines {
		row := status.Texts(l.time, strings.ToLower(l.level), l.message, l.attributes)
		if at, err := time.Parse(time.RFC3339Nano, l.time); err == nil {
			row[0].Text = at.UTC().Format(time.DateTime)
		}
		row[1].Mark = status.Warn
		if l.level == "ERROR" {
			row[1].Mark = status.Bad
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// settingTables shows the configuration: what it sets, and the defaults besides.
func settingTables(all []config.Setting) []status.Table {
	columns := func() []status.Column { return []status.Column{{Title: "Key"}, {Title: "Value", Kind: status.Long}} }
	set := status.Table{ID: "configuration", Title: "Configuration", Caption: "The configuration in use, without defaults.", Columns: columns()}
	defaults := status.Table{ID: "defaults", Title: "Defaults in use", Caption: "Keys that have their default.", Columns: columns(), Folded: true}
	for _, s := range all {
		t := &set
		if s.Default {
			t = &defaults
		}
		t.Rows = append(t.Rows, status.Texts(s.Key, s.Value))
	}
	return []status.Table{set, defaults}
}

// figure is a series of a registry.
type figure struct {
	name string
	// labels are the values of the labels that are not empty, the last label first: an outcome, then
	// its error.
	labels []string
	value  float64
	// count is the number of observations, whose sum is value; 0: not a histogram.
	count uint64
}

type figures []figure

func gather(from prometheus.Gatherer) (figures, error) {
	families, err := from.Gather()
	if err != nil {
		return nil, err
	}
	var all figures
	for _, family := range families {
		for _, m := range family.GetMetric() {
			f := figure{name: family.GetName(), value: m.GetCounter().GetValue() + m.GetGauge().GetValue()}
			if h := m.GetHistogram(); h != nil {
				f.value, f.count = h.GetSampleSum(), h.GetSampleCount()
			}
			for _, l := range slices.Backward(m.GetLabel()) { // sorted by name
				if l.GetValue() != "" {
					f.labels = append(f.labels, l.GetValue())
				}
			}
			all = append(all, f)
		}
	}
	return all, nil
}

// sum returns the sum of the series of a name with these values of labels.
func (all figures) sum(name string, labels ...string) float64 {
	sum := 0.0
	for _, f := range all {
		if f.name == name && (len(labels) == 0 || slices.Equal(f.labels, labels)) {
			sum += f.value
		}
	}
	return sum
}

// grouped returns a number with commas: 1,234,567.
func grouped[T int | int64](n T) string {
	text := strconv.FormatInt(int64(n), 10)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// sizeOf returns a number of bytes with a unit: 1.5 MiB.
func sizeOf[T uint64 | float64](bytes T) string {
	n := float64(bytes)
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	i := 0
	for ; n >= 1024 && i < len(units)-1; i++ {
		n /= 1024
	}
	if i == 0 || n >= 100 {
		return fmt.Sprintf("%.0f %s", n, units[i])
	}
	return fmt.Sprintf("%.1f %s", n, units[i])
}

// span returns a duration with its two largest units: 3d 4h.
func span(d time.Duration) string {
	s := int64(max(d, 0) / time.Second)
	switch {
	case s < 60:
		return fmt.Sprintf("%ds", s)
	case s < 3600:
		return fmt.Sprintf("%dm %ds", s/60, s%60)
	case s < 24*3600:
		return fmt.Sprintf("%dh %dm", s/3600, s/60%60)
	}
	return fmt.Sprintf("%dd %dh", s/86400, s/3600%24)
}
