// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"context"
	"errors"
	"testing"

	"tiergate/loadtest/rig/cluster"
)

// Must ends the test when there is an error.
func Must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// Await waits until cond returns nil. It ends the test after kafka.WaitTimeout, or when ctx ends.
func Await(tb testing.TB, ctx context.Context, what string, cond func(context.Context) error) {
	tb.Helper()
	Must(tb, cluster.Poll(ctx, what, cond))
}

// AwaitTrue is Await for a condition that gives no reason.
func AwaitTrue(tb testing.TB, ctx context.Context, what string, holds func() bool) {
	tb.Helper()
	Await(tb, ctx, what, func(context.Context) error {
		if !holds() {
			return errors.New("not yet")
		}
		return nil
	})
}
