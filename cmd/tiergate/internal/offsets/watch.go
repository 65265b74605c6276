// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/internal/bootstrap"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/number"
	"tiergate/internal/program"
	"tiergate/upstream/monitor"
)

// firstWait is how long the first table waits for sizes, ages and verdicts. Those that take longer are in the next table.
const firstWait = time.Second

// watch prints a table again and again until ctx ends. A failure is printed in its place.
func (c *Options) watch(ctx context.Context, client *bootstrap.Client, w, stderr io.Writer) error {
	tracker := monitor.NewTracker(client)
	wait := min(firstWait, c.Timeout)
	var clusterID, recreated string
	return terminal.Watch(ctx, c.Every, func() error {
		began := time.Now()
		table, err := c.request(ctx, client)
		if ctx.Err() != nil {
			return nil
		}
		if id := client.ClusterID(); clusterID != "" && id != clusterID {
			tracker = monitor.NewTracker(client)
			recreated = fmt.Sprintf("note: the cluster id has changed from %q to %q at %s\n", clusterID, id, began.Format(time.DateTime))
			if c.JSON {
				fmt.Fprint(stderr, recreated)
			}
		}
		clusterID = client.ClusterID()
		if err == nil {
			ended := time.Now()
			details, cancel := context.WithTimeout(ctx, wait)
			defer cancel()
			table.watched = true
			samples := table.samples()
			table.judge(samples, tracker.Update(details, samples, began, ended))
			wait = c.Timeout
		}
		size, head := terminal.SizeOf(w), terminal.WatchHead(c.Every)+recreated
		switch {
		case c.JSON && err != nil:
			_, err = fmt.Fprintln(stderr, err)
		case c.JSON:
			fmt.Fprint(w, strings.TrimSuffix(size.Clear(), "\n"))
			err = table.printJSON(w)
		case err != nil:
			_, err = fmt.Fprint(w, size.Clear()+size.Wrap(head+err.Error()))
		default:
			_, err = fmt.Fprint(w, size.Clear()+table.screen(size.Wrap(head), size))
		}
		return err
	})
}

// age returns the text in the table.
func (r *partitionRow) age() string {
	if _, pending := r.progress().First(); !pending {
		return "-"
	}
	age := time.Since(r.oldest)
	if r.oldest.IsZero() || age < 0 { // the producer's clock is ahead
		return "unknown"
	}
	return age.Round(time.Second).String()
}

// screen returns a heading, what is overdue, the table and the notes. The table begins with overdue partitions, and
// then the largest backlog. It has as many partitions as fit, and the sum of the others.
func (t *offsetTable) screen(head string, size terminal.Size) string {
	backlog := func(r *partitionRow) float64 {
		if n, known := r.progress().Pending(); known {
			return float64(n)
		}
		return 0.5 // sort before the partitions without a backlog
	}
	rows := slices.SortedStableFunc(slices.Values(t.rows), func(a, b *partitionRow) int {
		return cmp.Or(cmp.Compare(b.verdict.By(), a.verdict.By()), cmp.Compare(backlog(b), backlog(a)))
	})
	head += size.Wrap(t.headline()) + "\n"
	notes := legend + t.notes() + t.undecidedNote()
	if older := t.olderBrokers(); older != "" {
		notes += "note: " + older + "\n"
	}
	notes = size.Wrap(notes)
	for shown := min(len(rows), max(size.Room(head), 1)); ; shown-- {
		text := head + t.text(rows[:shown], size) + size.Wrap(rest(rows[shown:])) + notes
		if shown <= 1 || size.Room(text) >= 0 {
			return text
		}
	}
}

// rest summarises the partitions that are not shown.
func rest(rows []*partitionRow) string {
	if len(rows) == 0 {
		return ""
	}
	var records int64
	unknown := 0
	for _, r := range rows {
		n, known := r.progress().Pending()
		records += n
		if !known {
			unknown++
		}
	}
	text := "and " + program.Count(len(rows), "more partition")
	if unknown < len(rows) {
		text += ", with " + number.Grouped(records) + " records pending"
	}
	if unknown > 0 {
		text += fmt.Sprintf("; unknown for %d", unknown)
	}
	return text
}
