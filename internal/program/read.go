// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package program

import (
	"context"
	"errors"
	"fmt"
)

// Read returns the result of read, which reads files, or an error as soon as ctx ends. A pipe without
// a writer or a stalled file server cannot be interrupted, so read is left running: the caller must exit.
func Read[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := read()
		done <- result{value, err}
	}()
	var none T
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return none, &Exit{Code: ExitCutShort, Err: errors.New("stopped while files were read")}
	}
	return none, fmt.Errorf("the files were not read in time; is one a pipe, or on a file server that does not respond? (%w)",
		context.Cause(ctx))
}
