// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
)

func TestEOFIsExcusedOnlyWhileABrokerStops(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	_ = far.Close()

	conn := retriable{near, new(atomic.Bool)}
	for stopping, want := range map[bool]error{false: io.EOF, true: syscall.ECONNRESET} {
		conn.stopping.Store(stopping)
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("stopping is %v: got %v, want %v", stopping, err, want)
		}
	}
}
