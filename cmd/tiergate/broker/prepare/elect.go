// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
)

// elect makes the longest running replica the leader of each partition, and returns those that have got one.
//
// An unclean election takes the first running replica of the assignment. So the longest replica is put first for the
// election, which moves no data. kafka-reassign-partitions.sh refuses that while one of the brokers is down.
func (w *writer) elect(ctx context.Context, all judgments) ([]outcome.Name, error) {
	// A signal or --timeout should not leave the replicas in another order.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), placement.RequestTimeout)
	defer cancel()

	moving, err := w.reassignments(ctx)
	if err != nil {
		return nil, err
	}
	misordered := all.where(func(j *judgment) bool { return j.Nodes[0] != j.facts.Others[0].Node })
	for _, j := range misordered {
		if moving[j.Partition] != nil {
			return nil, fmt.Errorf("%s is being reassigned, so the order of its replicas cannot be changed", j.Partition)
		}
	}

	var elected []outcome.Name
	err = w.reorder(ctx, misordered, (*judgment).longestFirst)
	if err == nil {
		elected, err = w.electUncleanly(ctx, all)
	}
	return elected, cmp.Or(err, w.reorder(ctx, misordered, func(j *judgment) []int32 { return j.replicas }))
}

func (j *judgment) longestFirst() []int32 {
	i := slices.Index(j.replicas, j.Nodes[0])
	return slices.Concat(j.replicas[i:], j.replicas[:i])
}

func (w *writer) reorder(ctx context.Context, all judgments, order func(*judgment) []int32) error {
	if len(all) == 0 {
		return nil
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	for _, j := range all {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != j.Topic {
			req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: j.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		row := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: j.Index, Replicas: order(j)}
		t.Partitions = append(t.Partitions, row)
	}

	resp, err := req.RequestWith(ctx, w.cluster.Client)
	if err != nil {
		return err
	}
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return w.electionError(code)
}

func (w *writer) electUncleanly(ctx context.Context, all judgments) (elected []outcome.Name, err error) {
	const unclean = 1
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType = unclean
	for _, j := range all {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != j.Topic {
			req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: j.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, j.Index)
	}

	resp, err := req.RequestWith(ctx, w.cluster.Client)
	if err != nil {
		return nil, err
	}
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				elected = append(elected, outcome.Name{Topic: t.Topic, Partition: p.Partition})
			} else if p.ErrorCode != kerr.ElectionNotNeeded.Code {
				code = cmp.Or(code, p.ErrorCode)
			}
		}
	}
	return elected, w.electionError(code)
}

func (w *writer) electionError(code int16) error {
	if code == kerr.ClusterAuthorizationFailed.Code {
		return w.cluster.Lacks("ALTER on the cluster")
	}
	return kerr.ErrorForCode(code)
}
