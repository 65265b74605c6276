// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// InterBroker is how the other brokers reach one broker.
type InterBroker struct {
	NodeID int32
	// Listener is the name of its inter-broker listener, and Advertised that listener's host:port.
	Listener, Advertised string
	// Dialed is true if the queried address belongs to that listener.
	Dialed bool
}

// InterBrokerOf looks up how the broker at address, host:port, is reached by its followers. That
// needs DESCRIBE_CONFIGS on the cluster. It blocks as Capabilities does.
func (c *connector) InterBrokerOf(ctx context.Context, address string) (InterBroker, error) {
	client, err := c.newServiceClient(address)
	if err != nil {
		return InterBroker{}, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.opts.DialTimeout+2*c.opts.RequestTimeout)
	defer cancel()
	found, err := interBroker(ctx, client.SeedBrokers()[0])
	if err != nil {
		return InterBroker{}, c.plain(err)
	}
	return found, nil
}

// These are configs of a broker. In each pair, the second applies if the first is not set.
const (
	interBrokerListener = "inter.broker.listener.name"
	interBrokerProtocol = "security.inter.broker.protocol"
	advertisedListeners = "advertised.listeners"
	boundListeners      = "listeners"
)

func interBroker(ctx context.Context, broker kmsg.Requestor) (InterBroker, error) {
	resp, err := broker.Request(ctx, lookup.BrokersRequest())
	if err != nil {
		return InterBroker{}, err
	}
	// No response says which node sent it, but a broker describes only its own configs.
	nodes := resp.(*kmsg.MetadataResponse).Brokers
	ids := make([]string, len(nodes))
	for i, n := range nodes {
		ids[i] = strconv.Itoa(int(n.NodeID))
	}
	described, err := lookup.Configs(ctx, broker, kmsg.ConfigResourceTypeBroker, ids,
		interBrokerListener, interBrokerProtocol, advertisedListeners, boundListeners)
	if err != nil {
		return InterBroker{}, err
	}
	err = errors.New("the broker is not in its own broker list")
	for i, n := range nodes {
		switch config := described[ids[i]]; {
		case errors.Is(config.Err, lookup.ErrOmitted), errors.Is(config.Err, kerr.InvalidRequest):
		case config.Err != nil:
			err = config.Err
		default:
			return interBrokerIn(config.Values, codec.Node{NodeID: n.NodeID, Host: n.Host, Port: n.Port})
		}
	}
	return InterBroker{}, err
}

// interBrokerIn reads a broker's configs. self is the broker as its own Metadata response has it.
func interBrokerIn(values map[string]string, self codec.Node) (InterBroker, error) {
	name := cmp.Or(values[interBrokerListener], values[interBrokerProtocol])
	for listener := range strings.SplitSeq(cmp.Or(values[advertisedListeners], values[boundListeners]), ",") {
		listed, address, ok := strings.Cut(strings.TrimSpace(listener), "://")
		if !ok || !strings.EqualFold(listed, name) {
			continue
		}
		// Without a host, the broker advertises the name of its machine.
		if address == ":"+strconv.Itoa(int(self.Port)) {
			address = self.Address()
		}
		return InterBroker{NodeID: self.NodeID, Listener: name, Advertised: address, Dialed: address == self.Address()}, nil
	}
	return InterBroker{}, fmt.Errorf("the configs of node %d do not show its inter-broker listener", self.NodeID)
}
