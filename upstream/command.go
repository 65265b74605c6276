// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/codec"
	"tiergate/internal/tcp"
	"tiergate/upstream/lookup"
)

// commandDialTime bounds a command's connection to one IP address, and also its TLS handshake.
const commandDialTime = 10 * time.Second

// CommandClient is a Client for a command that reports on a cluster. A gateway serves many clients, so it gives up on a
// slow broker soon, and works around a wrong address. A command waits as long as its user allows, and reports a wrong
// address. The methods are safe for concurrent use.
type CommandClient struct {
	*Client
	// Advice returns the end of the error for an address whose name cannot be resolved. Set it before the first request.
	Advice func(address string) string

	// dials has the error of the last connection to each address, or the time at which a dial in progress began.
	dials sync.Map
}

// NewCommandClient returns a client that has not connected yet. The caller closes it. The timeouts of opts are derived
// from timeout, which is how long the command may take for one result.
func NewCommandClient(opts Options, timeout time.Duration) (*CommandClient, error) {
	opts.DialTimeout = commandDialTime
	opts.HandshakeTimeout = commandDialTime
	// A bootstrap server that does not respond must leave time for the next one.
	opts.RequestTimeout = min(max(timeout/4, time.Second), 10*time.Second)
	cluster, err := New(opts)
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // The name of this package means nothing to a user.
	}
	cluster.silent.forCommand = true

	c := &CommandClient{Client: &Client{cluster: cluster, forCommand: true}}
	// A broker that restarts needs seconds, so the retries must not be used up at once.
	backoff := func(fails int) time.Duration {
		return lookup.Jitter(min(125*time.Millisecond<<min(fails, 6), 5*time.Second))
	}
	client, err := cluster.newClientWith(opts.BootstrapServers,
		kgo.Dialer(c.dial), kgo.WithHooks(c), kgo.RetryTimeout(timeout/2), kgo.RetryBackoffFn(backoff))
	if err != nil {
		cluster.Close()
		return nil, err
	}
	c.current.Store(client)
	return c, nil
}

// Close ends the requests in progress and closes the connections.
func (c *CommandClient) Close() {
	c.Client.Close()
	c.cluster.Close()
}

// Request sends a request to any broker that can serve it. It returns no metadata of another cluster, which an
// advertised address such as localhost:9092 may lead to.
func (c *CommandClient) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.send(ctx, req)
	// The timeout of a dial must not look like the end of the caller's context.
	if cause := causeOf(err); err != nil && !errors.Is(cause, context.DeadlineExceeded) {
		return nil, cause
	}
	metadata, ok := resp.(*kmsg.MetadataResponse)
	if err != nil || !ok || c.isOurs(resp) {
		return resp, err
	}
	if err := lookup.FromCluster(metadata, c.ClusterID()); err != nil && !c.serversBelongTo(ctx, *metadata.ClusterID) {
		return nil, err
	}
	c.cluster.identity.id.Store(metadata.ClusterID)
	return resp, nil
}

// serversBelongTo reports whether a bootstrap server belongs to a cluster, and none to another one. That tells a
// cluster that was created again from an advertised address that leads astray.
func (c *CommandClient) serversBelongTo(ctx context.Context, clusterID string) (found bool) {
	for _, server := range c.cluster.BootstrapServers(ctx) {
		if server.Err == nil && server.ClusterID != clusterID {
			return false
		}
		found = found || server.Err == nil
	}
	return found
}

// ClusterID returns the id of the bootstrap servers' cluster, or "" if it is not known. It changes if the cluster is
// created again.
func (c *CommandClient) ClusterID() string { return *cmp.Or(c.cluster.identity.id.Load(), new("")) }

// SeedBrokers returns the bootstrap servers, in their order.
func (c *CommandClient) SeedBrokers() []*kgo.Broker { return c.current.Load().SeedBrokers() }

// PurgeTopicsFromClient drops kgo's copy of the metadata of topics.
func (c *CommandClient) PurgeTopicsFromClient(topics ...string) {
	c.current.Load().PurgeTopicsFromClient(topics...)
}

// VerifyCluster returns an error unless a node's address leads to the cluster of the bootstrap servers.
func (c *CommandClient) VerifyCluster(ctx context.Context, nodeID int32) error {
	return lookup.InCluster(ctx, c.Broker(int(nodeID)), c.ClusterID())
}

// Versions returns the API versions of a broker.
func (c *CommandClient) Versions(ctx context.Context, nodeID int32) (*kversion.Versions, error) {
	resp, err := c.cluster.requestVersions(ctx, lookup.Reconnecting{Requestor: c.Broker(int(nodeID))})
	if err != nil {
		return nil, err
	}
	return kversion.FromApiVersionsResponse(resp), nil
}

// NotController returns an error if a bootstrap server is known to be the port of a controller.
func (c *CommandClient) NotController(ctx context.Context) error {
	return c.cluster.controllerAmong(ctx, c.cluster.opts.BootstrapServers)
}

// patient is a context key.
type patient struct{}

// Patient returns a context for requests that only one broker can serve, and that may take all the time that is left.
// A CommandClient dials that broker even if it is silent.
func Patient(ctx context.Context) context.Context { return context.WithValue(ctx, patient{}, true) }

// dial passes over a silent broker only if there are several bootstrap servers. kgo would try a frozen one again, and
// leave no time for the others.
func (c *CommandClient) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if len(c.cluster.opts.BootstrapServers) > 1 && ctx.Value(patient{}) == nil && c.cluster.silent.refusal(address) != nil {
		return nil, skippable(failedAt(address, errSilent))
	}
	c.dials.Store(address, c.cluster.now())
	conn, err := c.cluster.dialer.dialService(ctx, network, address)
	if err == nil {
		return lookup.WatchFetches(ctx, conn), nil
	}
	if c.Advice != nil && errors.As(causeOf(err), new(*net.DNSError)) {
		err = fmt.Errorf("%w%s", err, c.Advice(address))
	}
	return nil, err
}

// OnBrokerConnect implements kgo.HookBrokerConnect. The error includes those of the first request and of the login.
func (c *CommandClient) OnBrokerConnect(broker kgo.BrokerMetadata, took time.Duration, _ net.Conn, err error) {
	address := codec.Node{Host: broker.Host, Port: broker.Port}.Address()
	cause := causeOf(err)
	c.dials.Store(address, cause)
	if errors.Is(cause, os.ErrDeadlineExceeded) || errors.Is(cause, context.DeadlineExceeded) {
		c.cluster.silent.failed(address, took)
	}
}

// Failure returns why the last connection to an address has failed, or nil. If packets are dropped, a request can end
// before its dial does, so a dial that has no TCP connection yet counts as a timeout.
func (c *CommandClient) Failure(address string) error {
	last, _ := c.dials.Load(address)
	if began, dialing := last.(time.Time); dialing && !c.cluster.health.acceptedSince(route{address: address}, began) {
		return failedAt(address, os.ErrDeadlineExceeded)
	}
	err, _ := last.(error)
	return err
}

// Dialed yields every address that the client has tried.
func (c *CommandClient) Dialed(yield func(address string) bool) {
	c.dials.Range(func(address, _ any) bool { return yield(address.(string)) })
}

// IsUnreachable reports whether an error of a CommandClient means that no broker accepts connections at an address. A
// refused certificate or login does not.
func IsUnreachable(err error) bool {
	return errors.As(causeOf(err), new(*dialError)) || errors.Is(causeOf(err), tcp.ErrClosedAtOnce)
}

// causeOf returns the error from which a brokerDialError was made. It returns other errors as they are.
func causeOf(err error) error {
	if hidden, ok := errors.AsType[textOnly](err); ok {
		return hidden.cause
	}
	if dial, ok := errors.AsType[brokerDialError](err); ok {
		return dial.Err
	}
	return err
}
