// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package netns

import (
	"errors"
	"os"
)

func unshare() (*os.File, error) { return nil, errors.ErrUnsupported }

// Do is not supported here.
func (*Namespace) Do(func()) error { return errors.ErrUnsupported }
