// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// maxTries is how often a request is given to kgo.
const maxTries = 4

// brokers is what a Client has learned about the brokers that it dials.
type brokers struct {
	// clusterID is that of the bootstrap servers. The first Metadata response comes from one of them.
	clusterID atomic.Pointer[string]
	// silentFor is how long an address is not dialed after a timeout. silentUntil has that time for each address.
	silentFor   time.Duration
	silentUntil sync.Map
}

// patient is a context key.
type patient struct{}

// Patient returns a context for requests that only one broker can serve, and that may take all the time that is left.
// They dial that broker even if it has timed out lately.
func Patient(ctx context.Context) context.Context { return context.WithValue(ctx, patient{}, true) }

// Request sends a request to any broker that can serve it. It returns no metadata of another cluster, which an
// advertised address such as localhost:9092 may lead to.
func (c *Client) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.Client.Request(ctx, req)
	// kgo gives up if concurrent requests make it choose an unreachable broker twice in a row.
	for tries := 1; tries < maxTries && isDial(err) && c.responded.Load(); tries++ {
		resp, err = c.Client.Request(ctx, req)
	}
	metadata, ok := resp.(*kmsg.MetadataResponse)
	if err != nil || !ok || metadata.ClusterID == nil {
		return resp, err
	}
	c.brokers.clusterID.CompareAndSwap(nil, metadata.ClusterID)
	if err := lookup.FromCluster(metadata, c.ClusterID()); err != nil {
		if !c.serversBelongTo(ctx, *metadata.ClusterID) {
			return nil, err
		}
		c.brokers.clusterID.Store(metadata.ClusterID)
	}
	return resp, nil
}

// serversBelongTo reports whether a bootstrap server belongs to a cluster, and none to another one. That tells a
// cluster that was created again from an advertised address that leads astray.
func (c *Client) serversBelongTo(ctx context.Context, clusterID string) bool {
	found := false
	for _, server := range c.SeedBrokers() {
		// The first try may get a connection to the previous cluster, which is closed.
		resp, err := server.RetriableRequest(ctx, lookup.BrokersRequest())
		if err != nil {
			continue
		}
		if lookup.FromCluster(resp.(*kmsg.MetadataResponse), clusterID) != nil {
			return false
		}
		found = true
	}
	return found
}

// ClusterID returns the id of the bootstrap servers' cluster, or "" if it is not known. It changes if the cluster is
// created again.
func (c *Client) ClusterID() string {
	if id := c.brokers.clusterID.Load(); id != nil {
		return *id
	}
	return ""
}

func isDial(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// VerifyCluster returns an error unless a node's address leads to the cluster of the bootstrap server.
func (c *Client) VerifyCluster(ctx context.Context, nodeID int32) error {
	return lookup.InCluster(ctx, c.Broker(int(nodeID)), c.ClusterID())
}

// OnBrokerRead implements kgo.HookBrokerRead. A broker that works responds to these requests at once.
func (c *Client) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key == kmsg.Metadata.Int16() || key == kmsg.DescribeConfigs.Int16() {
		c.brokers.noteTimeout(codec.Node{Host: broker.Host, Port: broker.Port}.Address(), err)
	}
}

// noteTimeout makes the next dials of an address fail at once. kgo would try a frozen bootstrap server again, and leave
// no time for the others.
func (b *brokers) noteTimeout(address string, err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		b.silentUntil.Store(address, time.Now().Add(b.silentFor))
	}
}

// refusal returns an error after which kgo tries another broker, if an address has timed out lately.
func (b *brokers) refusal(ctx context.Context, address string) error {
	until, found := b.silentUntil.Load(address)
	if !found || ctx.Value(patient{}) != nil || time.Now().After(until.(time.Time)) {
		return nil
	}
	return &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: the broker does not respond", address)}
}
