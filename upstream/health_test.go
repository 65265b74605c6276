// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tiergate/internal/tcp"
	"tiergate/upstream/dialed"
)

// In a burst, no dial waits for longer than a single one would for a server that drops packets. The clock is synctest's.
func TestEveryDialOfABurstPassesOverASilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newHealthTable(time.Now)
		servers := []route{{address: "silent"}, {address: "other"}}
		var dials sync.WaitGroup
		for range 200 {
			dials.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), fallbackDelay+time.Millisecond)
				defer cancel()
				_, winner, _ := race(ctx, servers, table.accepting, func(ctx context.Context, i int) (net.Conn, error) {
					if i == 0 {
						<-ctx.Done()
					}
					return nil, ctx.Err()
				})
				if winner != 1 {
					t.Errorf("the winner is %d, want the second server", winner)
				}
			})
		}
		dials.Wait()
	})
}

// While a server accepts the connections of others, a slow dial begins no second attempt.
func TestBusyServerIsNotPassedOver(t *testing.T) {
	address := frozen(t)
	clock := newClock()
	c := newTestCluster(t, Options{BootstrapServers: []string{address}}, clock.now)
	conn, err := c.DialAddress(testContext(t), address)
	connect(t, conn, err)
	wantWinner := func(want int) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			ways := []route{{address: address}, {address: "other"}}
			_, winner, _ := race(t.Context(), ways, c.health.accepting, func(ctx context.Context, i int) (net.Conn, error) {
				if i == 0 {
					select {
					case <-time.After(3*fallbackDelay - time.Millisecond):
					case <-ctx.Done():
					}
				}
				return nil, ctx.Err()
			})
			if winner != want {
				t.Errorf("the winner is %d, want %d", winner, want)
			}
		})
	}

	wantWinner(0)
	clock.pass(fallbackDelay)
	wantWinner(1)
}

// A load balancer with a dead backend drops every fourth connection, and accepts the others all the time.
func TestPartlyDeadServerIsPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newHealthTable(time.Now)
		servers := []route{{address: "balancer"}, {address: "other"}}
		var dials sync.WaitGroup
		arrivals := time.NewTicker(20 * time.Millisecond)
		for client := range 200 {
			<-arrivals.C
			dropped := client%4 == 0
			dials.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 901*time.Millisecond)
				defer cancel()
				_, winner, _ := race(ctx, servers, table.accepting, func(ctx context.Context, i int) (net.Conn, error) {
					if i == 0 && dropped {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					table.update(servers[i], func(h *health, now time.Time) { h.accepted = now })
					return nil, nil
				})
				if winner < 0 {
					t.Errorf("client %d has no connection after 0.9 s", client)
				}
			})
		}
		dials.Wait()
	})
}

// A firewall may drop new connections, and let the open ones pass.
func TestOnlyANewConnectionEndsTryLast(t *testing.T) {
	walled, other := frozen(t), frozen(t)
	clock := newClock()
	c := newTestCluster(t, Options{BootstrapServers: []string{walled, other}}, clock.now)
	dial := func() dialed.Watched {
		conn, err := c.DialAddress(testContext(t), walled)
		connect(t, conn, err)
		return conn.(dialed.Watched)
	}
	wantFirst := func(want string) {
		t.Helper()
		if got := c.health.order([]route{{address: walled}, {address: other}})[0].address; got != want {
			t.Errorf("%s is tried first, want %s", got, want)
		}
	}

	old := dial()
	old.Responded()
	c.health.tryLast(route{address: walled})
	clock.pass(time.Second)
	old.Responded()
	wantFirst(other)

	fresh := dial()
	wantFirst(other)
	fresh.Responded()
	wantFirst(walled)
}

// A broker that has died behind a load balancer has served others until a moment ago.
func TestCloseWithoutResponseNamesBothCauses(t *testing.T) {
	address := frozen(t)
	c := newTestCluster(t, Options{BootstrapServers: []string{address}}, newClock().now)
	conn, err := c.DialAddress(testContext(t), address)
	connect(t, conn, err)
	const want = "the connection was accepted and then closed without a response; " +
		"a load balancer or port forward may have no broker behind it, or the broker may be at max.connections.per.ip"
	watched := conn.(dialed.Watched)
	wantText(t, watched.ClosedAtOnce(tcp.ErrClosedAtOnce), want)
	watched.Responded()
	wantText(t, watched.ClosedAtOnce(tcp.ErrClosedAtOnce), want)
}
