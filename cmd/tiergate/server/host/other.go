// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package host

import (
	"io"
	"os"
)

// SlowSysmon does nothing: only Linux has timer slack.
func SlowSysmon() {}

func restoreSysmon(error) {}
func prepareThreads(int)  {}

// SplitStderr returns standard error: only Linux can reopen a pipe.
func SplitStderr() io.Writer { return os.Stderr }
