// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Reassign starts to move partitions to other replicas. Any error of a partition is an error of the call.
func Reassign(ctx context.Context, admin *kadm.Client, order kadm.AlterPartitionAssignmentsReq) error {
	resp, err := admin.AlterPartitionAssignments(ctx, order)
	return cmp.Or(err, resp.Error())
}

// SetBrokerConfig sets a dynamic config of some nodes. Without nodes, it sets the default of the cluster.
func SetBrokerConfig(ctx context.Context, admin *kadm.Client, name, value string, nodes ...int32) error {
	results, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, nodes...)
	for _, r := range results {
		if r.Err != nil {
			return fmt.Errorf("set %s: %w: %s", name, r.Err, r.ErrMessage)
		}
	}
	return err
}
