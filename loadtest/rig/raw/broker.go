// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package raw

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"tiergate/codec"
)

// broker responds to Fetch requests with as many bytes as they request, and to Produce requests
// with a short frame. It is one thread.
type broker struct {
	*format
	listener int
	address  string
	stop     int
	conns    map[int32]*brokerConn
	// fixed are the responses that are the same every time.
	fixed map[int16][]byte
	// heads are the heads of other responses, by their length.
	heads map[int][]byte
}

// serve prints where the server listens, and serves until ctx ends.
func serve(ctx context.Context) error {
	s, err := newBroker()
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, s.address)
	context.AfterFunc(ctx, s.Stop)
	return s.Serve()
}

// newBroker listens on a free port of 127.0.0.1.
func newBroker() (*broker, error) {
	f, err := newFormat(fetchHead, codec.SizeLen)
	if err != nil {
		return nil, err
	}
	b := &broker{format: f, conns: map[int32]*brokerConn{}, fixed: map[int16][]byte{}, heads: map[int][]byte{}}
	if b.listener, b.address, err = listen(); err != nil {
		return nil, err
	}
	at, err := loopback(b.address)
	if err != nil {
		return nil, err
	}
	for _, key := range []int16{codec.KeyListOffsets, codec.KeyMetadata} {
		b.fixed[key] = fixedResponse(key, int32(at.Port))
	}
	if b.stop, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK); err != nil {
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	return b, errors.Join(b.poll.watch(unix.EPOLL_CTL_ADD, b.listener, unix.EPOLLIN), b.poll.watch(unix.EPOLL_CTL_ADD, b.stop, unix.EPOLLIN))
}

// Stop ends Serve. It may be called from any goroutine.
func (b *broker) Stop() {
	_, _ = unix.Write(b.stop, binary.NativeEndian.AppendUint64(nil, 1))
}

// Serve responds until Stop, then closes everything. A connection that fails, or that
// sends what no generator sends, is closed.
func (b *broker) Serve() error {
	defer b.close()
	for {
		events, err := b.poll.wait(-1)
		if err != nil {
			return err
		}
		for _, e := range events {
			switch int(e.Fd) {
			case b.stop:
				return nil
			case b.listener:
				if err = b.accept(); err != nil {
					return err
				}
			default:
				if c := b.conns[e.Fd]; c != nil && c.event(e.Events) != nil {
					delete(b.conns, e.Fd)
					_ = unix.Close(c.fd)
				}
			}
		}
	}
}

func (b *broker) close() {
	for _, c := range b.conns {
		_ = unix.Close(c.fd)
	}
	_ = unix.Close(b.listener)
	_ = unix.Close(b.stop)
	_ = unix.Close(b.poll.fd)
}

// accept takes all connections that wait.
func (b *broker) accept() error {
	for {
		fd, _, err := unix.Accept4(b.listener, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
		switch {
		case errors.Is(err, unix.EAGAIN):
			return nil
		case errors.Is(err, unix.ECONNABORTED), errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return fmt.Errorf("accept: %w", err)
		}
		// A peer that is gone already shows when it is read.
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
		c := &brokerConn{broker: b}
		c.peer = peer{side: c, format: b.format, fd: fd}
		b.conns[int32(fd)] = c
		if err = c.await(unix.EPOLLIN); err != nil {
			return fmt.Errorf("epoll: %w", err)
		}
	}
}

// brokerConn is the server's end of a connection.
type brokerConn struct {
	peer
	broker   *broker
	response frame // to the request that arrives
}

// begin prepares the response.
func (c *brokerConn) begin(head []byte) error {
	if len(head) < codec.RequestFixedLen {
		return fmt.Errorf("unexpected request: %x", head)
	}
	c.response = frame{id: codec.RequestCorrelationID(head)}
	key := codec.RequestKey(head)
	fixed := c.broker.fixed[key]
	switch {
	case key == codec.KeyProduce:
		c.response.length = ackSize
	case key == codec.KeyFetch && len(head) == fetchHead:
		c.response.length = int(binary.BigEndian.Uint32(head[fetchHead-4:]))
	case key == codec.KeyApiVersions:
		fixed = versionsResponse(codec.RequestVersion(head))
	case fixed == nil:
		return fmt.Errorf("unexpected request: %x", head)
	}
	c.response.start = fixed
	if fixed == nil {
		c.response.start = c.broker.responseHead(c.response.length)
	} else {
		c.response.length = len(fixed)
	}
	return c.body(0, nil)
}

// body responds when the request is whole.
func (c *brokerConn) body(n int, _ []byte) error {
	if n == c.left {
		c.out = append(c.out, c.response)
	}
	return nil
}

// responseHead returns the head of a response of that length, which is the same every time.
func (b *broker) responseHead(length int) []byte {
	if b.heads[length] == nil {
		b.heads[length] = binary.BigEndian.AppendUint32(make([]byte, 0, codec.ResponseFixedLen), uint32(length-codec.SizeLen))[:codec.ResponseFixedLen]
	}
	return b.heads[length]
}
