// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"time"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// PrepareResult is the result of `tiergate prepare --json`. It does not use the command's own types, so that tests
// notice if a JSON key changes.
type PrepareResult struct {
	End                         string
	Seconds                     float64
	Prepared, Restored, Removed []PrepareRow
	NotPrepared                 []PrepareRow `json:"not_prepared"`
	NotRestored                 []PrepareRow `json:"not_restored"`
	Groups                      []PrepareRow `json:"groups_ahead"`
	Doubts                      []PrepareRow `json:"in_doubt"`
	RemoteRead                  bool         `json:"remote_read"`
	HeldBack                    bool         `json:"held_back"`
	GroupsComplete              bool         `json:"groups_complete"`
	Next                        []Step
	Undo                        *Step
}

// PrepareRow is an element of any list of partitions in a PrepareResult.
type PrepareRow struct {
	Topic, Reason, Group, State, Type string
	Partition                         int32
	Start, End                        int64
	Replaced                          bool
	MayLead                           bool       `json:"may_lead"`
	Newest                            *time.Time `json:"newest_record"`
	Others                            []int32    `json:"other_replicas"`
	MayHaveMore                       []int32    `json:"may_have_more"`
	HaveMore                          []int32    `json:"have_more"`
}

// Prepare runs `tiergate prepare` for a node, with another node as the bootstrap server. Any exit code is a result.
func (l *Lab) Prepare(node, bootstrap int32, flags ...string) kafka.Result {
	l.T.Helper()
	args := []string{"prepare", l.Node(node).PropertiesPath(), "-b", l.Node(bootstrap).Address()}
	return l.Tiergate(append(args, flags...)...)
}

// DecodeResult decodes the result in the output of a broker tool that ran with --json.
func (b *Base) DecodeResult(output string, into any) {
	b.T.Helper()
	b.Must(cluster.DecodeResult(output, into))
}
