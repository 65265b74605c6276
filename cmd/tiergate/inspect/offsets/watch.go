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
	"unicode/utf8"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

const (
	// firstWait is how long the first table waits for sizes, ages and verdicts. Those that take longer are in the next table.
	firstWait = time.Second
	// Without --every, a leader gets the requests for about partitionsPerEvery partitions in defaultEvery. But tables are at most
	// longestEvery apart, which is the monitor's default interval.
	partitionsPerEvery = 175
	longestEvery       = 30 * time.Second
)

// every returns the default time until the next table. What a table costs a broker grows with the partitions that it leads.
func (t *offsetTable) every() time.Duration {
	return min(defaultEvery*time.Duration(1+t.mostOnOneLeader()/partitionsPerEvery), longestEvery)
}

// watch prints a table again and again until ctx ends. A failure is printed in its place.
func (c *Options) watch(ctx context.Context, client *bootstrap.Client, w, stderr io.Writer) error {
	verdicts := c.newJudge(client)
	verdicts.opts.Interval = cmp.Or(c.Every, longestEvery)
	wait := min(firstWait, c.roundTime())
	isFirst := true
	var clusterID, recreated string
	return output.Repeat(ctx, func() (time.Duration, error) {
		every := cmp.Or(c.Every, defaultEvery)
		table, err := c.request(ctx, client, c.roundTime()/2)
		if ctx.Err() != nil {
			return every, nil
		}
		if id := client.ClusterID(); clusterID != "" && id != clusterID {
			recreated = fmt.Sprintf("note: the cluster id has changed from %q to %q at %s\n", clusterID, id, time.Now().Format(time.DateTime))
			if c.JSON {
				fmt.Fprint(stderr, recreated)
			}
		}
		clusterID = client.ClusterID()
		var rd *round
		if err == nil {
			table.watched = true
			rd = verdicts.addVerdicts(ctx, table, wait)
			wait = c.roundTime()
			if !isFirst { // The second table completes the first, so it comes soon.
				every = cmp.Or(c.Every, table.every())
			}
			isFirst = false
		}
		size, head := output.SizeOf(w), output.WatchHead(every)+recreated
		switch {
		case c.JSON && err != nil:
			_, err = fmt.Fprintln(stderr, err)
		case c.JSON:
			fmt.Fprint(w, strings.TrimSuffix(size.Clear(), "\n"))
			err = table.printJSON(w, c.tools)
		case err != nil:
			_, err = fmt.Fprint(w, size.Clear()+size.Wrap(head+err.Error()))
		default:
			_, err = fmt.Fprint(w, size.Clear()+rd.screen(size.Wrap(head), size, c.tools))
		}
		return every, err
	})
}

// screen returns a heading, the verdict, the table and the notes. The verdict has as much detail as leaves room for one
// partition. The table begins with overdue partitions, and then the largest backlog. It has as many partitions as fit, and
// the sum of the others.
func (rd *round) screen(head string, size output.Size, kafka tools) string {
	backlog := func(r *partitionRow) float64 {
		if n, known := r.progress().Pending(); known {
			return float64(n)
		}
		return 0.5 // sort before the partitions without a backlog
	}
	rows := slices.SortedStableFunc(slices.Values(rd.rows), func(a, b *partitionRow) int {
		return cmp.Or(cmp.Compare(b.verdict.By(), a.verdict.By()), cmp.Compare(backlog(b), backlog(a)))
	})
	notes := legend + rd.notes()
	if older := rd.olderBrokers(); older != "" {
		notes += "note: " + older + "\n"
	}
	table := func(shown int) string { return "\n" + rd.text(rows[:shown], size) + size.Wrap(rest(rows[shown:])) }
	type layout struct {
		shown detail
		notes string
	}
	layouts := []layout{{withCommands, notes}, {withoutCommands, notes}}
	if slices.ContainsFunc(rows, (*partitionRow).needsAction) { // The next steps matter more than the notes.
		layouts = append(layouts, layout{withoutCommands, ""})
	}
	least := min(len(rows), 1)
	for _, try := range append(layouts, layout{oneLineEach, notes}) {
		above := head + rd.report(size, kafka, try.shown)
		for n := min(len(rows), room(size, above)); n >= least; n-- {
			if text := above + table(n) + size.Wrap(try.notes); room(size, text) >= 0 {
				return text
			}
		}
	}
	// The verdict matters more than the table.
	lines := slices.Collect(strings.Lines(head + rd.report(size, kafka, oneLineEach) + table(least)))
	return strings.Join(lines[:min(len(lines), max(size.Rows-1, 1))], "")
}

// room is Size.Room for a text with commands, which the terminal wraps itself.
func room(size output.Size, text string) int {
	left := size.Room(text)
	if size.Columns == 0 {
		return left
	}
	for line := range strings.Lines(text) {
		left -= max(utf8.RuneCountInString(strings.TrimSuffix(line, "\n"))-1, 0) / size.Columns
	}
	return left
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
		text += ", with " + output.Grouped(records) + " records pending"
	}
	if unknown > 0 {
		text += fmt.Sprintf("; unknown for %d", unknown)
	}
	return text
}
