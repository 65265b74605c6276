// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"context"
	"fmt"
	"time"
)

// Watch calls show at once and then at an interval, until it fails or ctx ends.
func Watch(ctx context.Context, every time.Duration, show func() error) error {
	return Repeat(ctx, func() (time.Duration, error) { return every, show() })
}

// Repeat is Watch for a function that returns the time from the start of its call to that of the next one.
func Repeat(ctx context.Context, show func() (every time.Duration, err error)) error {
	for {
		began := time.Now()
		every, err := show()
		if err != nil || ctx.Err() != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(max(every, 100*time.Millisecond) - time.Since(began)):
		}
	}
}

// WatchHead returns the lines above each table of a watch.
func WatchHead(every time.Duration) string {
	return fmt.Sprintf("%s, every %v, until Ctrl-C\n\n", time.Now().Format(time.DateTime), every)
}

// Clear returns what erases a terminal and moves its cursor to the top left. A pipe gets an empty line.
func (s Size) Clear() string {
	if s == (Size{}) {
		return "\n"
	}
	return "\x1b[H\x1b[2J"
}
