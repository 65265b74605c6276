// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"syscall"

	"tiergate/loadtest/rig/kafka"
)

// Together calls action for all elements at the same time, and returns all errors.
func Together[T any](all []T, action func(T) error) error { return kafka.Together(all, action) }

// Kill kills nodes one after the other.
func Kill(nodes ...*kafka.Node) {
	for _, n := range nodes {
		n.Kill()
	}
}

// Signal sends a signal to running nodes. A node that has ended has the process id 0, with which kill(2) would signal
// the caller's own process group.
func Signal(signal syscall.Signal, nodes ...*kafka.Node) error {
	for _, n := range nodes {
		pid := n.PID()
		if pid == 0 {
			return fmt.Errorf("node %d has ended:\n%s", n.NodeID(), n.LogTail())
		}
		if err := syscall.Kill(pid, signal); err != nil {
			return fmt.Errorf("signal node %d: %w", n.NodeID(), err)
		}
	}
	return nil
}
