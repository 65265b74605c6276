// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package proxy

import "golang.org/x/sys/unix"

// pollPeerClosed is the nearest event to Linux's POLLRDHUP. Some systems report it only for a reset.
const pollPeerClosed = unix.POLLHUP
