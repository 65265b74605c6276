// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package reactor

import "sync/atomic"

// CanSplice says whether the system can move bytes between sockets without copying them.
const CanSplice = false

// UnderGVisor is false, because gVisor runs only programs for Linux.
func UnderGVisor() bool { return false }

func (*System) addPipes()      {}
func (*System) addLowWater()   {}
func (*System) addBuffers()    {}
func (*System) addPeekQueued() {}

type pipe struct{}

type pipes struct {
	sys      *System
	limit    int
	all      *atomic.Int64
	refusals refusals
}

func (*pipes) trim()          {}
func (*pipes) count(*Counts)  {}
func (*pipes) own(*pipe, int) {}
func (*pipes) close()         {}

func (*pipes) size() (open, idle int) { return 0, 0 }

// Splice does nothing: CanSplice is false.
func (*Conn) Splice(*Conn, int64) (n int, ok bool, err error) { return 0, false, nil }

// Gather does nothing either.
func (*Conn) Gather(*Conn, int64) (n int, ok bool, err error) { return 0, false, nil }

func (*Conn) flushPipe() {}
func (*Conn) dropPipe()  {}
