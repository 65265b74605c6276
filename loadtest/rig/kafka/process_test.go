// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"context"
	"errors"
	"testing"
)

func TestPollKeepsTheCauseIfTheContextEndsDuringAnAttempt(t *testing.T) {
	refused := errors.New("refused")
	fatal := errors.New("the client has ended")
	for _, c := range []struct{ second, want error }{
		{second: context.Canceled, want: refused},
		{second: fatal, want: fatal},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		attempts := 0
		err := Poll(ctx, "a response", func(context.Context) error {
			attempts++
			if attempts == 1 {
				return refused
			}
			cancel()
			return c.second
		})
		cancel()

		if !errors.Is(err, c.want) || !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want both %q and the end of the context", err, c.want)
		}
	}
}
