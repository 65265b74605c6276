// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// failing returns its errors one after the other.
type failing []error

func (f *failing) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	err := (*f)[0]
	*f = (*f)[1:]
	return nil, err
}

func TestReconnecting(t *testing.T) {
	for _, errs := range []failing{{nil}, {io.EOF, nil}, {io.EOF, io.EOF}, {context.DeadlineExceeded}} {
		want := errs[len(errs)-1]
		if _, err := (Reconnecting{&errs}).Request(t.Context(), nil); !errors.Is(err, want) || len(errs) > 0 {
			t.Errorf("got %v with %d requests left, want %v", err, len(errs), want)
		}
	}
}
