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
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/cmd/tiergate/internal/bootstrap"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/number"
	"tiergate/internal/program"
	"tiergate/upstream/monitor"
)

const (
	// firstWait is how long the first table waits for sizes, ages and overdue times. Those that take longer are in the
	// next table.
	firstWait = time.Second
	// fetchesAtOnce bounds the Fetch requests in flight. Each returns one batch, for the age of one partition.
	fetchesAtOnce = 16
)

// pendingRecord is the first record of a partition that is not uploaded yet.
type pendingRecord struct {
	topicID   [16]byte
	partition int32
	offset    int64
}

// watch prints a table again and again until ctx ends. A failure is printed in its place.
func (c *Options) watch(ctx context.Context, client *bootstrap.Client, w, stderr io.Writer) error {
	known := recordTimes{}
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
			known = findDetails(details, client, table, known)
			// The tracker times its Fetch requests, so they must not queue behind those for the ages.
			table.judge(tracker.Update(details, table.samples(), began, ended))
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

// recordTimes has the timestamps that the next table can reuse.
type recordTimes map[pendingRecord]time.Time

// findDetails fills in the sizes and the ages that the brokers return before ctx ends.
func findDetails(ctx context.Context, client *bootstrap.Client, t *offsetTable, known recordTimes) recordTimes {
	t.watched = true
	var sizes sync.WaitGroup
	defer sizes.Wait()
	sizes.Go(func() { findSizes(ctx, client, t) })
	return findOldest(ctx, client, t, known)
}

// findOldest fills in the timestamp of each row's oldest pending record.
func findOldest(ctx context.Context, client *bootstrap.Client, t *offsetTable, known recordTimes) recordTimes {
	var mu sync.Mutex
	next := recordTimes{}
	found := func(r *partitionRow, first pendingRecord, at time.Time) {
		mu.Lock()
		defer mu.Unlock()
		next[first] = at
		r.oldest = at
	}

	var fetches errgroup.Group
	fetches.SetLimit(fetchesAtOnce)
	for _, r := range t.rows {
		offset, ok := r.progress().First()
		if !ok {
			continue
		}
		first := pendingRecord{r.topicID, r.partition, offset}
		if at, ok := known[first]; ok {
			found(r, first, at)
			continue
		}
		fetches.Go(func() error {
			at, err := monitor.TimeOfRecord(ctx, client.Broker(int(r.leader)), r.topic, r.topicID, r.partition, offset)
			if err == nil {
				found(r, first, at)
			}
			return err
		})
	}
	_ = fetches.Wait() // such a row has no age, as without READ on the topic
	return next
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
