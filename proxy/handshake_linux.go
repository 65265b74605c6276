// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import "golang.org/x/sys/unix"

// pollPeerClosed is the event of poll for a peer that has closed its direction.
const pollPeerClosed = unix.POLLRDHUP
