// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import "errors"

// Remover is a Poller that can stop watching a socket which stays open. Connections can only leave a
// loop that has one.
type Remover interface {
	// Remove undoes Add.
	Remove(fd int) error
}

// CanMove reports whether connections can leave the loop. Safe for any goroutine.
func (l *Loop) CanMove() bool {
	_, ok := l.poller.(Remover)
	return ok
}

// Leave takes a started connection off its loop, with its unsent bytes and their pipe. Nothing may use
// it until Join. After an error it stays on its loop, and its owner closes it.
func (c *Conn) Leave() error {
	remover, ok := c.loop.poller.(Remover)
	if !ok {
		return errors.ErrUnsupported
	}
	if err := remover.Remove(c.fd); err != nil {
		return err
	}
	delete(c.loop.conns, c.fd)
	c.loop.pipes.own(c.piped, -1)
	return nil
}

// Join puts a connection that has left its loop on l, and is for l's goroutine. Start and Watch follow:
// the poller then reports what has happened in between.
func (c *Conn) Join(l *Loop) {
	c.loop = l
	l.pipes.own(c.piped, 1)
}
