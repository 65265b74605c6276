// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package raw

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// ticker makes requests due at Load.Rate, on one connection after the other. It is a timerfd, because
// epoll's timeout is in milliseconds, which would send requests in bursts.
type ticker struct {
	fd    int
	conns []*clientConn
	next  int
}

// newTicker returns a ticker that runs, and that p watches.
func newTicker(p *poller, rate float64) (*ticker, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("timerfd: %w", err)
	}
	gap := unix.NsecToTimespec(int64(min(max(float64(time.Second)/rate, float64(time.Microsecond)), float64(24*time.Hour))))
	err = errors.Join(unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Interval: gap, Value: gap}, nil), p.watch(unix.EPOLL_CTL_ADD, fd, unix.EPOLLIN))
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("timerfd: %w", err)
	}
	return &ticker{fd: fd}, nil
}

// tick sends the requests that are due. On a connection with a full pipeline they follow its responses.
func (t *ticker) tick(now time.Time) error {
	var due [8]byte
	if _, err := unix.Read(t.fd, due[:]); err != nil {
		return fmt.Errorf("read timerfd: %w", err)
	}
	for range binary.NativeEndian.Uint64(due[:]) {
		c := t.conns[t.next]
		t.next = (t.next + 1) % len(t.conns)
		c.quota++
		if int(c.sent-c.received) == c.generator.Pipeline {
			continue
		}
		c.now = now
		c.request()
		if err := c.flush(); err != nil {
			return fmt.Errorf("send: %w", err)
		}
	}
	return nil
}
