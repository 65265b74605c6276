// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"tiergate/internal/program"
)

// persistPause is the time between two rounds of persist. Most rounds send nothing: see healthTable.guard.
const persistPause = 200 * time.Millisecond

// persist repeats the dial of a session until ctx's deadline, for as long as an address lets it time out. A broker that
// pauses, or whose accept queue is full, drops packets and then recovers. A refusal ends the dial at once.
//
// Several short attempts are better than a long one. Each resolves the name again, and the kernel would wait ever longer
// before it repeats a SYN.
func persist(ctx context.Context, dial func() (net.Conn, error)) (net.Conn, error) {
	_, bounded := ctx.Deadline()
	conn, err := dial()
	for bounded && timedOut(err) {
		if program.Sleep(ctx, persistPause) != nil {
			return nil, err
		}
		conn, err = dial()
	}
	return conn, err
}

// timedOut reports whether any attempt of a dial got no response. Package net has two errors for that.
func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}
