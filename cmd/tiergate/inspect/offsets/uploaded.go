// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/cmd/tiergate/inspect/offsets/until"
)

// untilTimeout leaves an operator the time to close the active segments.
const untilTimeout = time.Hour

// moment is the value of --before.
type moment struct{ time.Time }

// UnmarshalText accepts a time with its zone, or how long ago it was.
func (m *moment) UnmarshalText(text []byte) error {
	at, err := time.Parse(time.RFC3339, string(text))
	if ago, notDuration := time.ParseDuration(string(text)); notDuration == nil {
		at, err = time.Now().Add(-ago), nil
	}
	switch {
	case err != nil || at.UnixMilli() < 0: // ListOffsets has other meanings for negative timestamps.
		return fmt.Errorf("invalid time %q: want one such as 2027-01-08T06:00:00Z or 2027-01-08T07:00:00+01:00, or 2h for two hours ago", text)
	case at.After(time.Now()):
		return fmt.Errorf("invalid time %q: it is in the future, so more records can still be written before it", text)
	}
	m.Time = at
	return nil
}

// untilUploaded waits until the records of the selected topics are in remote storage.
func (c *Options) untilUploaded(ctx context.Context, client *bootstrap.Client, out, stderr io.Writer) error {
	return until.Run(ctx, client, until.Options{
		Patterns: c.Topic,
		Topics:   func(ctx context.Context) ([]string, error) { return Topics(ctx, client, c.Topic) },
		Before:   c.Before.Time, Timeout: c.timeout(), Every: cmp.Or(c.Every, defaultEvery), JSON: c.JSON,
	}, out, stderr)
}
