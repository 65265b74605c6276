// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package cluster has the operations that rigs and tests perform on real Kafka brokers, with a file for each verb.
//
// A method of [Cluster] chooses the brokers itself, and waits for the effect. A function that takes a [kmsg.Requestor]
// sends one request to it, so that a test can avoid a broker that it has frozen.
package cluster

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/kafka"
)

// Cluster is running brokers and a client of theirs. The methods that only send requests are safe for concurrent use.
type Cluster struct {
	*kafka.Cluster

	client *kgo.Client
}

// Properties returns the properties of brokers whose leaders change only by Elect, or when a broker stops. The metadata of
// remote segments has that many replicas, so that it can survive a wiped broker, and stays writable while one is left.
func Properties(metadataReplicas int) map[string]string {
	p := kafka.Undisturbed()
	p["auto.leader.rebalance.enable"] = "false"
	p["rlmm.config.remote.log.metadata.topic.replication.factor"] = strconv.Itoa(metadataReplicas)
	p["rlmm.config.remote.log.metadata.topic.min.isr"] = "1"
	return p
}

// Launch is kafka.Launch and New. The caller must Close the cluster, unless there is an error.
func Launch(ctx context.Context, options kafka.Options) (*Cluster, error) {
	brokers, err := kafka.Launch(ctx, options)
	if err != nil {
		return nil, err
	}
	c, err := New(brokers)
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// New adds a client to brokers. Close closes the brokers too, also after an error.
func New(brokers *kafka.Cluster) (*Cluster, error) {
	client, err := brokers.Client()
	return &Cluster{Cluster: brokers, client: client}, err
}

// Kafka returns the brokers that were given to New.
func (c *Cluster) Kafka() *kafka.Cluster { return c.Cluster }

// Close kills the brokers.
func (c *Cluster) Close() {
	if c.client != nil {
		c.client.Close()
	}
	c.Cluster.Close()
}
