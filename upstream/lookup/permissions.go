// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Permissions returns the topics that the principal may describe, by name, with the operations that it is allowed
// (KIP-430). Brokers log no denial for this request.
func Permissions(ctx context.Context, client kmsg.Requestor) (map[string]kmsg.MetadataResponseTopic, error) {
	req := MetadataRequest(nil)
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	topics := map[string]kmsg.MetadataResponseTopic{}
	for _, t := range resp.Topics {
		if t.Topic != nil {
			topics[*t.Topic] = t
		}
	}
	return topics, nil
}

// Denies reports whether a topic of Permissions is known to lack an operation.
func Denies(topic kmsg.MetadataResponseTopic, operation kmsg.ACLOperation) bool {
	const unreported = math.MinInt32
	return topic.AuthorizedOperations != unreported && topic.AuthorizedOperations&(1<<operation) == 0
}
