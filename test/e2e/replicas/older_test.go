// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

// TestOlderBrokers has followers that know nothing of KIP-1023, on one cluster.
func TestOlderBrokers(t *testing.T) {
	stand.Tier(t, stand.Release)
	var toBroker2 *relay
	c := launch(t, replication.Options{
		Version: kafka.Kafka41, Mode: replication.Always,
		// A follower waits for a delayed response.
		Properties: map[string]string{"replica.socket.timeout.ms": "300000", "request.timeout.ms": "300000"},
		BeforeLaunch: func(o *kafka.Options) (err error) {
			o.HeapMiB = 768
			listener := &o.Nodes[1].Listeners[0]
			toBroker2, listener.Advertised, err = startRelay(t, listener.Advertised)
			return err
		},
	})
	c.run("a broker that never had the partition", newReplica)
	c.run("overlapping remote segments", overlappingSegments)
	c.run("an overlapping upload after the decision", func(c *proxiedLab) { uploadAfterDecision(c, toBroker2) })
	c.run("a repeated batch", repeatedBatch)
	c.run("forgotten producers with transaction.version 1", func(c *proxiedLab) { forgottenProducers(c, 1) })
	c.run("forgotten producers with transaction.version 2", func(c *proxiedLab) { forgottenProducers(c, 2) })
	c.run("random histories", func(c *proxiedLab) {
		stand.Tier(c.T, stand.Suite)
		randomHistories(c)
	})
}
