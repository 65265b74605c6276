// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/prepare/render"
	"tiergate/upstream/lookup"
)

// removalsPerCheck bounds the time from the controller's response to the removal of a directory.
const removalsPerCheck = 100

// removeLeftovers removes what a killed run has left. At a running broker an unused directory is not harmless: a later
// topic of that name could not use it, and its replica would stay out of sync.
func (r *run) removeLeftovers(ctx context.Context) error {
	if r.options.DryRun {
		return nil
	}
	r.dirs.RemoveStaged()
	// A broker that is starting opens every directory, so none may vanish. A stopped broker sets aside, at its start,
	// the directories that are not its replicas.
	if !r.dirs.Running || !r.metadata.lists(r.broker.ID) {
		return nil
	}
	var partitionDirs []*logdir.PartitionDir
	for pd := range r.dirs.PartitionDirs() {
		if !r.metadata.partitions[pd.Partition].isOn(r.broker.ID) && pd.Unused() {
			partitionDirs = append(partitionDirs, pd)
		}
	}
	err := r.remove(ctx, partitionDirs)
	if n := len(r.result.Removed); n > 0 {
		r.display.note(fmt.Sprintf("Removed %s that an earlier run had left unused.", render.CountDirectories(n, "")))
	}
	return err
}

// remove removes the directories that the running broker has not opened, and is not about to.
func (r *run) remove(ctx context.Context, partitionDirs []*logdir.PartitionDir) error {
	slices.SortFunc(partitionDirs, func(a, b *logdir.PartitionDir) int { return a.Compare(b.Partition) })
	for some := range slices.Chunk(partitionDirs, removalsPerCheck) {
		partitions := make([]*partition, len(some))
		for i, pd := range some {
			partitions[i] = &partition{Partition: pd.Partition}
		}
		coming, err := r.assigned(ctx, partitions)
		if err != nil {
			return fmt.Errorf("unused directories such as %s are left, since %w\nRun tiergate prepare again to remove them", some[0], err)
		}
		for _, pd := range some {
			if coming[pd.Partition] {
				continue
			}
			removed, err := pd.Remove()
			if err != nil {
				return err
			}
			if removed {
				r.dirs.Forget(pd)
				r.result.Removed = append(r.result.Removed, outcome.NameOf(pd.Partition))
			}
		}
	}
	return nil
}

// assigned returns the partitions that the broker has, or gets by a reassignment. It requests the controller's view
// last, since the broker acts on that within milliseconds.
func (s *site) assigned(ctx context.Context, partitions []*partition) (map[lookup.Partition]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	m, err := describe(ctx, s.cluster.Client, topicsOf(partitions))
	if err != nil {
		return nil, err
	}
	found := map[lookup.Partition]bool{}
	for _, p := range partitions {
		found[p.Partition] = m.partitions[p.Partition].isOn(s.broker.ID)
	}
	moving, err := s.reassignments(ctx)
	for p, replicas := range moving {
		found[p] = found[p] || slices.Contains(replicas, s.broker.ID)
	}
	return found, err
}

// reassignments returns the replicas of the partitions that are being reassigned.
func (s *site) reassignments(ctx context.Context) (map[lookup.Partition][]int32, error) {
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, s.cluster.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("the controller does not list its reassignments: %w", err)
	}

	found := map[lookup.Partition][]int32{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			found[lookup.Partition{Topic: t.Topic, Index: p.Partition}] = p.Replicas
		}
	}
	return found, nil
}
