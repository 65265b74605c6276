// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor/overdue"
)

// largeBatch fills a segment. On the links and under the quotas below, it takes about as long as a probe waits.
const largeBatch = 990_000

// distantUsers reach the brokers over a slow link, or have a quota. Most lack the metadata topic, so their probes stand alone.
func distantUsers() []user {
	const mbit = 1_000_000 / 8
	some := []user{
		{name: "far", roundTrip: 100 * time.Millisecond, bandwidth: 10 * mbit},
		{name: "mbit6", bandwidth: 6 * mbit},
		{name: "quota900", quota: 900_000},
	}
	if !stand.Includes(stand.Suite) {
		return some
	}
	return append(some,
		user{name: "farther", roundTrip: 100 * time.Millisecond, readsMetadata: true},
		user{name: "mbit2", bandwidth: 2 * mbit},
		user{name: "mbit4", bandwidth: 4 * mbit, readsMetadata: true},
		user{name: "quota700", quota: 700_000},
		user{name: "quota1100", quota: 1_100_000, readsMetadata: true})
}

// connect gives a user its quota, and a simulated link to each broker.
func (tb *table) connect(u user) {
	if u.quota > 0 {
		altered, err := tb.Admin().AlterClientQuotas(tb.Ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &u.name}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: u.quota}},
		}})
		tb.Must(err)
		tb.Must(altered[0].Err)
	}
	if u.roundTrip == 0 && u.bandwidth == 0 {
		return
	}
	for _, node := range tb.Brokers() {
		address := node.ListenerAddress(usersListener)
		relay, err := fault.NewRelay(reserved.Address(tb.T), address, 1)
		tb.Must(err)
		tb.T.Cleanup(relay.Close)
		tb.Must(fault.NewLatency(u.roundTrip/2, 0, relay).Begin(tb.Ctx))
		if u.bandwidth > 0 {
			tb.Must(fault.NewBandwidth(u.bandwidth, relay).Begin(tb.Ctx))
		}
		tb.links[u] = append(tb.links[u], "--connect-to", address+"="+relay.Address())
	}
}

// watchFromAfar lets each distant user watch all rows. Those claims are only compared with the files, since a slow link may
// leave any row unknown.
func (tb *table) watchFromAfar() (observers []*observer) {
	for _, u := range distantUsers() {
		o := tb.newObserver("watch", u)
		tb.background(func(ctx context.Context) { tb.keepWatching(ctx, o, 10*time.Second) })
		observers = append(observers, o)
	}
	return observers
}

// checkFromAfar starts a check of the large batches for each distant user, which knows nothing of the past. The function
// that it returns requires each check to have found the failing copies.
func (tb *table) checkFromAfar() (wait func()) {
	var waits []func() look
	for _, u := range distantUsers() {
		waits = append(waits, tb.startCheck(u, "--topic", "large-*", "--timeout", kafka.WaitTimeout.String()))
	}
	return func() {
		for _, wait := range waits {
			if l := wait(); l.latest(tb.rowOf("large-fails")).State != overdue.Overdue {
				tb.T.Errorf("want large-fails to be overdue: %v", l)
			}
		}
	}
}
