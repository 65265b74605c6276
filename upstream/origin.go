// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"net/netip"
)

// origin is how a connection was dialed. Package proxy finds its methods at run time.
type origin struct {
	// ip is the address that the dialed host resolved to.
	ip netip.Addr
	// otherIPs is true if the host has further addresses.
	otherIPs bool
	// join is set for a connection to a node.
	join func() (context.Context, func())
	// silent is set for a connection to a bootstrap server that another broker can replace.
	silent func()
}

// Route registers the session that uses a connection to a node. The context ends if the connection turns out to
// lead to another broker. The session must call leave once. Both results are nil if the connection was not dialed
// for a node.
func (o *origin) Route() (ctx context.Context, leave func()) {
	if o.join == nil {
		return nil, nil
	}
	return o.join()
}

// Silent returns the function to call if the broker does not respond, after which the next dial
// prefers other brokers. It is nil unless any broker will do and there is another one.
func (o *origin) Silent() func() { return o.silent }
