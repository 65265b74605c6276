// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/program"
)

// loadTimeout limits the wait for a topic's partitions, which never load if no record has reached a broker.
const loadTimeout = 10 * time.Second

// EndTransaction ends a transaction in which client has produced to topic.
//
// franz-go 1.22 sends the first records of a topic before it stores the topic's partitions. In between, EndTransaction
// finds no partition to commit, and reports success although the records are lost. So EndTransaction waits for the partitions.
// Source: storePartitionsUpdate.
func EndTransaction(ctx context.Context, client *kgo.Client, topic string, end kgo.TransactionEndTry) error {
	wait, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	for !loaded(client, topic) {
		if err := program.Sleep(wait, time.Millisecond); err != nil {
			return fmt.Errorf("wait for the partitions of %s: %w", topic, err)
		}
	}
	return client.EndTransaction(ctx, end)
}

func loaded(client *kgo.Client, topic string) bool {
	leader, _, err := client.PartitionLeader(topic, 0)
	return leader >= 0 || err != nil
}
