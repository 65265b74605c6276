// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Client is a kgo.Client that also finds the cluster after all brokers have got new addresses,
// for example at another site. kgo tries every broker that it knows before it tries one
// bootstrap server again, and a silent one takes DialTimeout. The methods are safe for
// concurrent use.
type Client struct {
	cluster *Cluster
	current atomic.Pointer[kgo.Client]
	fresh   atomic.Bool // the next Metadata request is for the bootstrap servers
	// forCommand is set in a CommandClient.
	forCommand bool
}

// NewClient returns a client that connects as the service client does, over connections of its
// own. The caller closes it.
func (c *Cluster) NewClient() (*Client, error) {
	first, err := c.newServiceClient(c.identity.seeds()...)
	if err != nil {
		return nil, err
	}
	client := &Client{cluster: c}
	client.current.Store(first)
	return client, nil
}

// Request sends a request with the service client: to a broker or, with a node id below 0, to any.
func (c *Cluster) Request(ctx context.Context, nodeID int32, req kmsg.Request) (kmsg.Response, error) {
	if nodeID < 0 {
		return c.client.Request(ctx, req)
	}
	return c.client.Broker(int(nodeID)).Request(ctx, req)
}

// Close ends the requests in progress and closes the connections. A Metadata request may open
// others meanwhile: if one was in progress, close again after it.
func (c *Client) Close() { c.current.Load().Close() }

// Broker returns a broker to send requests to. It is invalid after a Metadata request that
// followed a failed one.
func (c *Client) Broker(id int) *kgo.Broker { return c.current.Load().Broker(id) }

// Unanswered records that the caller gave up on a request to a broker after the time waited. kgo itself reports
// nothing until its own timeout, which for ListOffsets is 30 s longer than for other requests.
func (c *Client) Unanswered(nodeID int32, waited time.Duration) {
	if node, known := c.cluster.nodes.Get(nodeID); known {
		c.cluster.silent.failed(node.Address(), waited)
	}
}

// Request sends a request to any broker. After a Metadata request that failed, the next one goes
// to the bootstrap servers. If it fails too, the known brokers are next, and so on: the bootstrap
// servers may be down while other brokers are not.
func (c *Client) Request(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	if _, ok := req.(*kmsg.MetadataRequest); !ok {
		return c.send(ctx, req)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	fresh := c.fresh.Load()
	if !fresh {
		resp, err = c.send(ctx, req)
	}
	switch {
	case fresh:
		resp, err = c.restart(ctx, req)
	case err == nil && !c.isOurs(resp):
		resp, err = c.leave(ctx, req, resp)
	}
	c.fresh.Store(err != nil && !fresh)
	return resp, err
}

func (c *Client) isOurs(resp kmsg.Response) bool {
	id := resp.(*kmsg.MetadataResponse).ClusterID
	return id == nil || *id == "" || c.cluster.identity.confirm(*id)
}

// send sends a request again if its client was replaced meanwhile, or if kgo has given up on a cluster that works. kgo
// does so if concurrent requests make it choose an unreachable broker twice in a row.
func (c *Client) send(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	for tries := 1; ; tries++ {
		client := c.current.Load()
		resp, err := client.Request(ctx, req)
		replaced := errors.Is(err, kgo.ErrClientClosed) && c.current.Load() != client
		unlucky := tries < c.maxTries() && errors.As(err, new(brokerDialError))
		if !replaced && !unlucky {
			return resp, err
		}
	}
}

// maxTries is how often a request is given to kgo. A second try is of use only if the cluster is known to work.
func (c *Client) maxTries() int {
	switch {
	case c.cluster.nodes.hasList():
		return 3
	case c.forCommand && c.cluster.health.reachedAt.Load() != nil:
		return 4
	}
	return 1
}

// restart sends a Metadata request with a new client, which replaces the current one if a broker of our cluster responds.
func (c *Client) restart(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	client, resp, err := c.open(ctx, req, c.cluster.opts.BootstrapServers...)
	if err != nil {
		return nil, err
	}
	if !c.isOurs(resp) {
		client.Close()
		return c.relocate(ctx, req, resp)
	}
	c.current.Swap(client).Close()
	return resp, nil
}

// leave is relocate after the current client has got the foreign response. kgo has learned the brokers in it, and would
// send them all further requests, so the client is replaced even if ours cannot be found.
func (c *Client) leave(ctx context.Context, req kmsg.Request, foreign kmsg.Response) (kmsg.Response, error) {
	misled := c.current.Load()
	resp, err := c.relocate(ctx, req, foreign)
	if err == nil {
		return resp, nil
	}
	client, clientErr := c.cluster.newServiceClient(c.cluster.identity.seeds()...)
	if clientErr != nil {
		return nil, clientErr
	}
	if c.current.CompareAndSwap(misled, client) {
		misled.Close()
	} else {
		client.Close()
	}
	return nil, err
}

// relocate repeats a Metadata request to which another cluster has responded. The new client stays with our cluster,
// unless the other one has replaced it.
func (c *Client) relocate(ctx context.Context, req kmsg.Request, foreign kmsg.Response) (kmsg.Response, error) {
	theirs := brokersIn(foreign.(*kmsg.MetadataResponse))
	address, err := c.cluster.identity.locate(ctx, nil)
	switch {
	case !c.cluster.identity.isForeign(theirs):
	case err == nil && len(c.cluster.identity.foreignServers()) == 0:
		// The search has ended at the first broker of ours, before it found the address that leads elsewhere.
		c.cluster.identity.avoidServers(theirs.clusterID)
	default:
		c.cluster.identity.warnOfForeign(theirs.clusterID)
	}
	if err != nil {
		if ctx.Err() != nil {
			c.cluster.identity.suspect() // That check has the time for many addresses that drop packets.
		}
		return nil, err
	}
	return c.rejoin(ctx, req, address)
}

// rejoin is restart at one address of our cluster.
func (c *Client) rejoin(ctx context.Context, req kmsg.Request, address string) (kmsg.Response, error) {
	client, resp, err := c.open(ctx, req, address)
	if err != nil {
		return nil, err
	}
	if !c.isOurs(resp) {
		client.Close()
		return nil, fmt.Errorf("%s: %w", address, errForeign)
	}
	c.current.Swap(client).Close()
	return resp, nil
}

// open returns a new client together with its first response.
func (c *Client) open(ctx context.Context, req kmsg.Request, servers ...string) (*kgo.Client, kmsg.Response, error) {
	client, err := c.cluster.newServiceClient(servers...)
	if err != nil {
		return nil, nil, err
	}
	resp, err := client.Request(ctx, req)
	if err != nil {
		client.Close()
		return nil, nil, err
	}
	return client, resp, nil
}
