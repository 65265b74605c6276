// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream/lookup"
)

// losses are the replicas that a stopped broker has no directory for, and that no other broker can send it. Kafka lets
// it lead them with an empty log, and then deletes their remote segments.
type losses map[lookup.Partition]lossState

type lossState uint8

const (
	// lossExpected: the broker would lose the partition if it started now.
	lossExpected lossState = iota + 1
	// lossConfirmed: the broker has started, and leads the partition with an empty log.
	lossConfirmed
)

// noteLosses updates them with a view. While the broker is down, its partitions can still be restored.
func (r *run) noteLosses(v *placement.View, down func() bool) {
	if down() {
		found := losses{}
		for _, a := range v.Replicas {
			if a.Alone && !hasPartitionDir(r.broker.LogDirs, a.Partition) {
				found[a.Partition] = lossExpected
			}
		}
		if down() { // else it may have made the directories just now
			maps.DeleteFunc(r.lost, func(_ lookup.Partition, s lossState) bool { return s == lossExpected })
			maps.Copy(r.lost, found)
		}
	}
	var names []string
	for _, a := range v.Replicas {
		if a.Leader >= 0 && a.Leader != r.broker.ID && r.lost[a.Partition] == lossExpected {
			delete(r.lost, a.Partition) // another replica has come back
		}
		if r.lost[a.Partition] == lossExpected {
			names = append(names, a.String())
		}
	}
	if len(names) > 0 && down() {
		r.display.noteOnce(fmt.Sprintf("WARNING: do not start node %d yet. It has no log of %s, "+
			"and no other replica is in sync. It would lead with an empty log, "+
			"and Kafka would then delete the remote segments. \"tiergate prepare --restore\" keeps what is uploaded.",
			r.broker.ID, output.Listed(names)))
	}
}

// hasPartitionDir reports whether any log directory has the partition. It also returns true if that is not known.
func hasPartitionDir(logDirs []string, p lookup.Partition) bool {
	return slices.ContainsFunc(logDirs, func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, p.String()))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// dropRestored forgets the losses of which the broker, now their leader, has a log after all: it begins above 0. Only the first
// reading counts, since an empty log gets there too.
func (r *run) dropRestored(ctx context.Context, v *placement.View) {
	var unread []lookup.Partition
	for _, a := range v.Replicas {
		if r.lost[a.Partition] == lossExpected && a.Leader == r.broker.ID {
			unread = append(unread, a.Partition)
		}
	}
	if len(unread) == 0 {
		return
	}
	for p, start := range r.cluster.Offsets(ctx, r.broker.ID, unread, codec.EarliestLocalTimestamp) {
		if start > 0 {
			delete(r.lost, p)
		} else {
			r.lost[p] = lossConfirmed
		}
	}
}

func (l losses) has(p lookup.Partition) bool { _, ok := l[p]; return ok }
