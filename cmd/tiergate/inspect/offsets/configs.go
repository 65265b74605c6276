// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"errors"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/monitor"
	"tiergate/upstream/monitor/overdue"
)

// configs reads from one broker whether topics are tiered, once for each topic. One goroutine at a time may use it.
type configs struct {
	broker kmsg.Requestor
	topics map[string]overdue.Topic
}

func newConfigs(broker kmsg.Requestor) configs { return configs{broker, map[string]overdue.Topic{}} }

func (c configs) read(ctx context.Context, topics []string) {
	var wanted []string
	for _, topic := range topics {
		if codec.NeverTiered(topic) {
			c.topics[topic] = overdue.Topic{RemoteStorage: codec.RemoteStorageDisabled}
		}
		if _, known := c.topics[topic]; !known {
			wanted = append(wanted, topic)
		}
	}
	maps.Copy(c.topics, monitor.ReadTopics(ctx, c.broker, wanted))
}

// explain fills in the configs of the rows whose offsets do not show whether they are tiered.
func (c configs) explain(ctx context.Context, rows []*partitionRow) {
	for _, r := range rows {
		denied := c.topics[r.Topic].RemoteStorage == codec.RemoteStorageUnknown
		// If the end has an offset, the error is not that of the broker, but that of the missing status.
		if denied && errors.Is(r.cells[columnPendingUpload].err, kerr.UnknownServerError) && r.cells[columnEnd].state == cellReturned &&
			r.cells[columnLatestTiered] == (cell{state: cellReturned, offset: -1}) {
			r.cells[columnPendingUpload] = cell{state: cellUnknown, offset: -1}
		}
	}
	rows = rowsWith(rows, func(r *partitionRow) bool {
		o, ok := r.offsets()
		return ok && o.NeedsTopic()
	})
	c.read(ctx, topicsOf(rows))
	for _, r := range rows {
		r.config = c.topics[r.Topic]
	}
}

// ResolveRemoteStorage implements monitor.RemoteStorage.
func (c configs) ResolveRemoteStorage(ctx context.Context, topics []string) map[string]codec.RemoteStorage {
	c.read(ctx, topics)
	statuses := make(map[string]codec.RemoteStorage, len(topics))
	for _, topic := range topics {
		statuses[topic] = c.topics[topic].RemoteStorage
	}
	return statuses
}

// ObserveRemoteStorage implements monitor.RemoteStorage. Nothing is kept for a later table.
func (configs) ObserveRemoteStorage([]string) {}
