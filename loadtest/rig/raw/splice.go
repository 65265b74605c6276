// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package raw

import "os/exec"

// Splice is a bare relay: one thread that calls epoll and splice, without TLS, limits or timeouts. It shows how much of
// a proxy's CPU time for large frames is the kernel's. It runs only on Linux.
type Splice struct {
	// Listen and Broker are host:port.
	Listen, Broker string
}

// Command returns the command that runs the relay as a process of its own; see Main.
func (s Splice) Command() (*exec.Cmd, error) { return child("splice", s.Listen, s.Broker) }
