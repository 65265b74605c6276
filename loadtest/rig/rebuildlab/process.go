// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuildlab

import (
	"slices"

	"tiergate/loadtest/rig/cluster"
)

// Result is the last line of `tiergate rebuild --json`.
type Result struct {
	End, Cause string
	Replicas   int
	InSync     int   `json:"in_sync"`
	SavedBytes int64 `json:"estimated_saved_bytes"`
	Skipped    []Partition
	NotSkipped []Partition `json:"not_skipped"`
	InDoubt    []Partition `json:"in_doubt"`
}

// Partition is an element of a list of Result.
type Partition struct {
	Topic         string
	Partition     int32
	Start         int64
	Reason, State string
}

// Rebuild starts `tiergate rebuild` for a node, with its file, the lab's Flags and more.
func (l *Lab) Rebuild(node int32, flags ...string) (*cluster.Command, error) {
	return l.Tiergate(node, slices.Concat([]string{"rebuild", l.Node(node).PropertiesPath()}, l.Flags, flags)...)
}

// Tiergate starts tiergate in the namespace of a node. The caller must wait for it, or kill it.
func (l *Lab) Tiergate(node int32, args ...string) (*cluster.Command, error) {
	return l.Start(node, append([]string{l.options.Binary}, args...)...)
}

// Start is Tiergate for any command line.
func (l *Lab) Start(node int32, words ...string) (*cluster.Command, error) {
	return cluster.StartCommand(l.hosts[node].Command(words...), l.dir)
}
