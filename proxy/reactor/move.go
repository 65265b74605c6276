// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import "errors"

// Remover is a Poller that can stop watching a socket without closing it. Connections can leave a loop only if its
// poller is a Remover.
type Remover interface {
	// Remove undoes Add.
	Remove(fd int) error
}

// CanMove reports whether connections can leave the loop. Safe for any goroutine.
func (l *Loop) CanMove() bool {
	_, ok := l.poller.(Remover)
	return ok
}

// Leave takes a started connection off its loop, together with its unsent bytes and their pipe. The connection must not
// be used until Join. If Leave fails, the connection stays on its loop, and its owner must close it.
func (c *Conn) Leave() error {
	remover, ok := c.loop.poller.(Remover)
	if !ok {
		return errors.ErrUnsupported
	}
	if err := remover.Remove(c.fd); err != nil {
		return err
	}
	c.loop.conns.remove(c)
	c.loop.pipes.own(c.piped, -1)
	return nil
}

// Join puts a connection on l after it has left another loop. It must be called on l's goroutine, and be followed by
// Start and Watch. The poller then reports what happened during the move.
func (c *Conn) Join(l *Loop) {
	c.loop = l
	l.pipes.own(c.piped, 1)
}
