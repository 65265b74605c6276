// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package cluster has the operations that rigs and tests perform on real Kafka brokers, with a file for each verb.
//
// A method of [Cluster] chooses the brokers itself, and waits for the effect. A function that takes a [kmsg.Requestor]
// sends one request to it, so that a test can avoid a broker that it has frozen.
package cluster

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/kafka"
)

// Cluster is running brokers and a client of theirs. The methods that only send requests are safe for concurrent use.
type Cluster struct {
	*kafka.Cluster

	client *kgo.Client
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
