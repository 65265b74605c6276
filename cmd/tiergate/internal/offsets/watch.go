// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/upstream/login"
	"tiergate/upstream/monitor"
)

// clearScreen moves the cursor of a terminal to the top left, and erases everything.
const clearScreen = "\x1b[H\x1b[2J"

// pendingRecord is the first record of a partition that is not uploaded yet.
type pendingRecord struct {
	topicID   [16]byte
	partition int32
	offset    int64
}

// watch prints a table again and again until ctx ends. A failure is printed in its place.
func (c *Options) watch(ctx context.Context, client *kgo.Client, as login.Login, w, stderr io.Writer) error {
	ticker := time.NewTicker(max(c.Every, 100*time.Millisecond))
	defer ticker.Stop()
	known := map[pendingRecord]time.Time{}
	for {
		table, err := c.request(ctx, client, as)
		if ctx.Err() != nil {
			return nil
		}
		if err == nil {
			known = c.findOldest(ctx, client, table, known)
		}
		switch {
		case isTerminal(w):
			fmt.Fprint(w, clearScreen)
		case !c.JSON:
			fmt.Fprintln(w)
		}
		if !c.JSON {
			fmt.Fprintf(w, "%s, every %v, until Ctrl-C\n\n", time.Now().Format(time.DateTime), c.Every)
		}
		switch {
		case err == nil:
			if err = c.show(table, w); err == nil && !c.JSON {
				_, err = io.WriteString(w, table.notes())
			}
		case c.JSON:
			_, err = fmt.Fprintln(stderr, err)
		default:
			_, err = fmt.Fprintln(w, err)
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// findOldest fills in oldest. It returns the timestamps that are still of use.
func (c *Options) findOldest(ctx context.Context, client *kgo.Client, t *offsetTable, known map[pendingRecord]time.Time) map[pendingRecord]time.Time {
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
			if at, err = monitor.TimeOfRecord(ctx, client.Broker(int(r.leader)), r.topic, r.topicID, r.partition, first.offset); err != nil {
				continue // no age, as without READ on the topic
			}
		}
		next[first], r.oldest = at, at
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

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	stat, err := f.Stat()
	return err == nil && stat.Mode()&os.ModeCharDevice != 0
}
