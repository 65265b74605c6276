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

// pendingRecord is the first record of a partition that is not uploaded yet.
type pendingRecord struct {
	topicID   [16]byte
	partition int32
	offset    int64
}

// watch prints a table again and again until ctx ends. A failure is printed in its place.
func (c *Options) watch(ctx context.Context, client *bootstrap.Client, w, stderr io.Writer) error {
	known := map[pendingRecord]time.Time{}
	return terminal.Watch(ctx, c.Every, func() error {
		table, err := c.request(ctx, client)
		if ctx.Err() != nil {
			return nil
		}
		if err == nil {
			c.findSizes(ctx, client, table)
			known = c.findOldest(ctx, client, table, known)
		}
		size, head := terminal.SizeOf(w), terminal.WatchHead(c.Every)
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

// findOldest fills in the timestamp of each row's oldest pending record. It returns the timestamps that the next round
// can reuse.
func (c *Options) findOldest(
	ctx context.Context, client *bootstrap.Client, t *offsetTable, known map[pendingRecord]time.Time,
) map[pendingRecord]time.Time {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	t.watched = true
	next := map[pendingRecord]time.Time{}
	for _, r := range t.rows {
		offset, ok := r.progress().First()
		if !ok {
			continue
		}
		first := pendingRecord{r.topicID, r.partition, offset}
		at, ok := known[first]
		if !ok {
			var err error
			at, err = monitor.TimeOfRecord(ctx, client.Broker(int(r.leader)), r.topic, r.topicID, r.partition, first.offset)
			if err != nil {
				continue // no age, as without READ on the topic
			}
		}
		next[first] = at
		r.oldest = at
	}
	return next
}

// age returns the text in the table.
func (r *partitionRow) age() string {
	age := time.Since(r.oldest)
	if r.oldest.IsZero() || age < 0 { // the producer's clock is ahead
		return "-"
	}
	return age.Round(time.Second).String()
}

// screen returns a heading, the table with the largest backlog first, and the notes: as many
// partitions as fit, and the sum of the others.
func (t *offsetTable) screen(head string, size terminal.Size) string {
	backlog := func(r *partitionRow) float64 {
		if n, known := r.progress().Pending(); known {
			return float64(n)
		}
		return 0.5 // sort before the partitions without a backlog
	}
	rows := slices.SortedStableFunc(slices.Values(t.rows), func(a, b *partitionRow) int { return cmp.Compare(backlog(b), backlog(a)) })
	notes := legend + t.notes()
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
