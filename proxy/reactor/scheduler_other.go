// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package reactor

import "runtime"

// scheduler lets a loop share its processor with other goroutines. It makes the runtime poll their sockets
// only on Linux.
type scheduler struct{}

func openScheduler() (*scheduler, error) { return &scheduler{}, nil }

func (*scheduler) runtimePoller() (fd int, found bool) { return 0, false }

func (*scheduler) yield() { runtime.Gosched() }

func (*scheduler) close() {}
