// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// ErrNoBroker means that no bootstrap server accepts a connection.
var ErrNoBroker = errors.New("no broker responds")

// Reach dials all servers at once, and returns them with one that listens in front. So servers that are down cost no
// time, and can be told from those that refuse a login.
func Reach(ctx context.Context, servers []string, timeout time.Duration) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	errs := make([]error, len(servers))
	var dials sync.WaitGroup
	for i, address := range servers {
		dials.Go(func() {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			errs[i] = err
			if err == nil {
				_ = conn.Close()
				cancel()
			}
		})
	}
	dials.Wait()

	first := slices.Index(errs, nil)
	if first < 0 {
		return nil, fmt.Errorf("%w: %s%s", ErrNoBroker, errs[0].Error(), serversHint)
	}
	return slices.Concat(servers[first:], servers[:first]), nil
}

// Responds reports whether a broker of the broker list is really there.
func (c *Cluster) Responds(ctx context.Context, node int32) bool {
	_, err := versionsRequest().RequestWith(ctx, c.Client.Broker(int(node)))
	return err == nil
}
