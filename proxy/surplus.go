// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// silentAllowance is by how many the silent connections of one address may exceed MaxSessionsPerClient. It leaves room for
// pools, whose connections need not all become sessions. After a TLS handshake, so many take about 25 MiB.
const silentAllowance = 1024

var errSilentOfClient = fmt.Errorf("this address has over %d connections more than max_sessions_per_client that have sent no request",
	silentAllowance)

// surplus returns the silent connections that exceed the allowance of their address, so that a program that leaks
// connections cannot take the memory of all clients. p.mu is locked.
//
// The newest go, because an older one may belong to a client that never connects again. Connections do not count before
// they have been silent for minWait, so the other clients of that address are still served.
func (p *pending) surplus(now time.Time, maxSessionsPerClient int) (surplus []*arrival) {
	if maxSessionsPerClient == 0 {
		return nil
	}
	silent := map[netip.Addr][]*arrival{}
	for a, w := range p.all {
		crowded := p.connections.shares[w.client] > silentAllowance
		if crowded && !w.ready.IsZero() && !w.since.IsZero() && now.Sub(w.ready) >= minWait {
			silent[w.address] = append(silent[w.address], a)
		}
	}
	for _, all := range silent {
		if n := max(0, len(all)-silentAllowance) - maxSessionsPerClient; n > 0 {
			slices.SortFunc(all, func(a, b *arrival) int { return p.all[b].ready.Compare(p.all[a].ready) })
			surplus = append(surplus, all[:n]...)
		}
	}
	return surplus
}
