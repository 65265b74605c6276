// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/tcp"
)

// Reconnecting sends a request once more if its connection turns out to be closed. Brokers close idle connections, and kgo
// learns of that only from the next request. Use it only for requests that change nothing.
type Reconnecting struct{ kmsg.Requestor }

// Request implements kmsg.Requestor.
func (r Reconnecting) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := r.Requestor.Request(ctx, req)
	if tcp.ClosedByPeer(err) {
		return r.Requestor.Request(ctx, req)
	}
	return resp, err
}
