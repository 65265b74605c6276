// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/codec"
)

// This file is about partitions whose log ends below an earlier leader's uploads. Their replicas can all be intact.

func (r row) lacksUploads() bool { return r.of.Lost != nil }

func (r row) needsRestore() bool { return r.lacksUploads() && r.of.Lost.Restorable }

func (r row) needsRestarts() bool { return r.lacksUploads() && len(r.of.Lost.MayBeStale) > 0 }

// lostUploads returns a line for each such partition.
func (r report) lostUploads() (lines []string) {
	for _, p := range r.partitionsWith(row.lacksUploads) {
		prospect := "Their remote segments are deleted or replaced, so a restore cannot bring them back."
		if p.Lost.Restorable {
			prospect = "Remote storage still has segments with the old records."
		}
		lines = append(lines, fmt.Sprintf("PROBLEM: %s has lost at least the uploaded offsets %d to %d, because a replica has led without them. "+
			"This finding stays until new records have taken these offsets. %s", name(p), p.Lost.First, p.Lost.End-1, prospect))
	}
	return lines
}

// restoreSteps brings back the remote segments that a short leader hides.
func (r report) restoreSteps(size terminal.Size) string {
	var nodes []int32
	for _, p := range r.partitionsWith(row.needsRestore) {
		for _, replica := range p.Replicas {
			nodes = append(nodes, replica.Node)
		}
	}
	if len(nodes) == 0 {
		return ""
	}
	return size.Wrap(fmt.Sprintf("To bring the old records back, stop the producers, and then the brokers with these node ids: %s. "+
		"Run \"tiergate prepare\" with --restore on each, and do what it prints. "+
		"That needs the controllers' quorum, and a running broker that has %s.\n"+
		"If you give the records up instead, consumers that read from remote storage can get the rest of one old segment "+
		"IN PLACE OF THE FIRST NEW RECORDS.",
		nodeList(nodes), codec.RemoteLogMetadata)) + "\n"
}

// restartSteps makes truncated replicas forget the old end of the remote log. It must come after the other repairs,
// because a restart lets other replicas lead.
func (r report) restartSteps(size terminal.Size) string {
	var nodes []int32
	for _, p := range r.partitionsWith(row.needsRestarts) {
		nodes = append(nodes, p.Lost.MayBeStale...)
	}
	if len(nodes) == 0 {
		return ""
	}
	return size.Wrap(fmt.Sprintf("A replica that had the lost offsets still counts them as uploaded, and can delete new records before their upload. "+
		"After all other repairs, and before the producers start, restart the brokers with these node ids: %s. "+
		"That includes a leader that you have just elected. "+
		"Restart one at a time, wait until it is in sync, and run this command again at the end.\n"+
		"ONCE IS ENOUGH. Kafka does not show which replicas are affected, so this advice stays until new records are uploaded.",
		nodeList(nodes))) + "\n"
}

func nodeList(nodes []int32) string {
	var ids []string
	for _, node := range slices.Compact(slices.Sorted(slices.Values(nodes))) {
		ids = append(ids, fmt.Sprint(node))
	}
	return strings.Join(ids, ", ")
}
