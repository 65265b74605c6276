// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package rebuild

import (
	"errors"
	"os"
	"syscall"
)

var errLinux = errors.New("only --dry-run works on this system: the redirect needs Linux")

var exempt func(string, string, syscall.RawConn) error

func (*run) openPath() (replicationPath, error) { return nil, errLinux }

func openProc() (*os.Root, error) { return nil, nil } //nolint:nilnil // nothing here reads it
