// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
)

// No simulated broker lists its logs before all have got the request.
func TestBrokersListTheirLogsAtOnce(t *testing.T) {
	const brokers = 3
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var waiting atomic.Int32
	all := make(chan struct{})
	simulated, err := sim.New(sim.Options{Brokers: brokers, Topics: sim.SampleTopics(), OnRequest: func(_ int32, frame []byte) {
		if codec.RequestKey(frame) != kmsg.DescribeLogDirs.Int16() {
			return
		}
		if waiting.Add(1) == brokers {
			close(all)
		}
		select {
		case <-all:
		case <-ctx.Done():
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer simulated.Close()
	c, err := Connect(ctx, &brokerfile.Broker{}, Options{Servers: simulated.Addresses(), Command: "test", Software: "0"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	view, err := c.Describe(ctx, c.Client, nil)
	if err != nil {
		t.Fatal(err)
	}
	stored, err := c.storedTopics(ctx, view.Brokers)
	if err != nil || len(stored) != len(sim.SampleTopics()) || waiting.Load() != brokers {
		t.Errorf("got %v and %v after %d requests, want all topics after %d", stored, err, waiting.Load(), brokers)
	}
}
