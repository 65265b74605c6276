// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// reachTimeout bounds one request of checkBrokers, with its connection and login.
const reachTimeout = 15 * time.Second

// checkBrokers requests the cluster id from every broker of an existing cluster, before the run creates a topic. It
// fails if an advertised address leads to another cluster, which would get the load, or if no broker can be reached.
// A single broker may just be restarting, so it only gets a note.
func (r *runner) checkBrokers(ctx context.Context, c *cluster) error {
	if c.spec.Kind != ClusterExisting {
		return nil
	}
	defer r.waitingFor("every broker to respond at its advertised address")()
	listed, err := bootstrapMetadata(ctx, c.admin)
	if err != nil {
		return err
	}

	unreachable := make([]error, len(listed.Brokers))
	var g errgroup.Group
	for i, b := range listed.Brokers {
		g.Go(func() error {
			address := addressOf(b)
			got, err := brokerMetadata(ctx, c.admin.Broker(int(b.NodeID)))
			if err != nil {
				unreachable[i] = fmt.Errorf("broker %d does not respond at %s: %w; %s", b.NodeID, address, err, c.remedy(address))
				return nil
			}
			if otherCluster(listed, got) {
				return fmt.Errorf("broker %d of cluster %q advertises %s, which leads to cluster %q; %s",
					b.NodeID, *listed.ClusterID, address, *got.ClusterID, c.remedy(address))
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}

	unreachable = slices.DeleteFunc(unreachable, func(err error) bool { return err == nil })
	if len(unreachable) == len(listed.Brokers) {
		return errors.Join(unreachable...)
	}
	for _, err := range unreachable {
		r.remark("%v", err)
	}
	return nil
}

// bootstrapMetadata returns the response of the first bootstrap server that responds. The client itself would choose
// among the advertised addresses, which are not checked yet.
func bootstrapMetadata(ctx context.Context, client *kgo.Client) (listed *kmsg.MetadataResponse, err error) {
	for _, seed := range client.SeedBrokers() {
		if listed, err = brokerMetadata(ctx, seed); err == nil {
			break
		}
	}
	return listed, err
}

// brokerMetadata requests Metadata without topics from one broker, without retries.
func brokerMetadata(ctx context.Context, b *kgo.Broker) (*kmsg.MetadataResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	return req.RequestWith(ctx, b)
}

// remedy says what to do about an advertised address that does not lead to its broker.
func (c *cluster) remedy(address string) string {
	if to := c.spec.connectTo.Lookup(address); to != address {
		return fmt.Sprintf("check that %s, from --connect-to, leads to this broker", to)
	}
	return fmt.Sprintf("if this machine reaches the broker at another address, add --connect-to %s=HOST:PORT", address)
}

func addressOf(b kmsg.MetadataResponseBroker) string {
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

// otherCluster reports whether two responses have different cluster ids.
func otherCluster(a, b *kmsg.MetadataResponse) bool {
	return a.ClusterID != nil && b.ClusterID != nil && *a.ClusterID != *b.ClusterID
}
