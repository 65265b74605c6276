// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/codec"
	"tiergate/proxy/replica"
)

// probeTimeout bounds one connection with which tiergate tests a way.
const probeTimeout = 5 * time.Second

var (
	// errUnreachable is a broker from which the rebuilt one cannot copy either.
	errUnreachable = errors.New("it cannot be reached")
	errNoLeader    = errors.New("no other broker is running, so there is no leader to copy from")
)

// notHereError is a path that this process cannot open, although another one may. A dry run goes on without it.
type notHereError struct {
	error
	// why completes "the redirect was not tested: ".
	why string
}

// replicationPath leads the broker's replication through the proxy.
type replicationPath interface {
	// check verifies all that startRedirect needs.
	check(ctx context.Context, o pathOptions, brokers []codec.Node) error
	// startRedirect redirects the broker whenever it runs. fail is called if that cannot go on.
	startRedirect(fail func(error))
	brokerRuns() bool
	// unfinished returns the replicas that are held back, or whose skip is under way.
	unfinished() []replica.Status
	// traffic returns the counts of each leader that is redirected.
	traffic() map[int32]traffic
	// explain returns what keeps the broker from a leader, or nil if it finds nothing.
	explain(ctx context.Context, leader int32) error
	// received returns the bytes that the leaders have sent through tiergate.
	received() int64
	// close ends the redirect. The end of ctx cuts requests off.
	close(ctx context.Context)
}

// pathOptions are what a path needs of a run.
type pathOptions struct {
	logDirs []string
	cluster *placement.Cluster
	keys    *keyring
	mover   replica.Mover
	display *display
	// trustMetadataManager is the flag.
	trustMetadataManager bool
}

// traffic is what the broker has sent to one leader. Only a change of a count has a meaning.
type traffic struct {
	// dials changes when the broker opens a connection, and while it waits for one.
	dials int64
	// fetches changes with each Fetch of a follower that has reached tiergate.
	fetches int64
}

// notRedirected is the error for a leader that tiergate cannot stand in for.
func notRedirected(n codec.Node, err error) error {
	return fmt.Errorf("node %d at %s is not redirected: %w", n.NodeID, n.Address(), err)
}
