// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"context"
	"errors"
	"testing"
)

func TestPollKeepsTheCauseIfTheContextEndsDuringAnAttempt(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	refused := errors.New("refused")

	attempts := 0
	err := Poll(ctx, "a response", func(context.Context) error {
		attempts++
		if attempts == 1 {
			return refused
		}
		cancel()
		return ctx.Err()
	})

	if !errors.Is(err, refused) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want both the refusal and the end of the context", err)
	}
}
