// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package rebuild

import (
	"errors"
	"os"
	"syscall"
)

func openPath(int32, *os.Root) (replicationPath, func(string, string, syscall.RawConn) error, error) {
	return nil, nil, notHereError{errors.New("only --dry-run works on this system: the redirect needs Linux"), "it needs Linux"}
}

func openProc() (*os.Root, error) { return nil, nil } //nolint:nilnil // nothing here reads it
