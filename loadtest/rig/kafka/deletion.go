// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// DeleteRecords deletes the records before the offsets, and waits for the followers to do so. The error is that of the
// request, or of any partition.
//
// It repeats a request that has timed out once. A leader misses a follower's new log start if that arrives just before
// the request is counted as waiting (Kafka's Partition.updateFollowerFetchState), and then never looks again.
func DeleteRecords(ctx context.Context, admin *kadm.Client, before kadm.Offsets) (kadm.DeleteRecordsResponses, error) {
	deleted, err := admin.DeleteRecords(ctx, before)
	if errors.Is(deleted.Error(), kerr.RequestTimedOut) {
		deleted, err = admin.DeleteRecords(ctx, before)
	}
	return deleted, cmp.Or(err, deleted.Error())
}
