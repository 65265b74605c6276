// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package raw

import (
	"encoding/binary"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/codec"
)

const (
	// pieceSize is the most that one system call sends, and what one read of small frames
	// may bring.
	pieceSize = 1 << 20
	readSize  = 64 << 10
	// smallFrame: frames up to this size are put together before they are sent.
	smallFrame = 4 << 10
)

// peer is one end of a connection that exchanges prepared frames: the server's or a client's.
type peer struct {
	side
	*format
	fd     int
	events uint32    // that epoll waits for; 0: fd is new
	now    time.Time // of the latest event

	// head is the start of a frame; left bytes are to come of a frame whose head was there.
	head []byte
	left int
	// bulk: the latest frame was a large one, so of the next only the head is read.
	bulk bool

	// The frames of out from first on are unsent, and at bytes of that one are sent.
	out       []frame
	first, at int
	// since is when frame id was sent, at id modulo its length; nil: nobody wants to know.
	since []time.Time
}

// side is what the two ends do with the frames that they receive.
type side interface {
	// begin takes the head of a frame; left is the length of the rest.
	begin(head []byte) error
	// body takes the next n of the left bytes. They are nil if the kernel dropped them.
	body(n int, bytes []byte) error
}

// format is what an end sends and receives, and its buffers.
type format struct {
	poll    *poller
	pattern *pattern
	in, buf []byte
	// headSize is how many bytes of a received frame say something, if it is as long.
	headSize int
	// idAt is where a sent frame has its correlation id.
	idAt int
	// compare: all bytes are read, and nothing is dropped.
	compare bool
}

// frame is a frame to send.
type frame struct {
	id     int32
	length int
	// start is its first bytes, but for the correlation id. The pattern follows.
	start []byte
}

func newFormat(headSize, idAt int) (*format, error) {
	poll, err := newPoller()
	return &format{
		poll: poll, pattern: newPattern(), in: make([]byte, 4*pieceSize), buf: make([]byte, 0, 2*readSize), headSize: headSize, idAt: idAt,
	}, err
}

// event receives and sends. Any error ends the connection.
func (p *peer) event(events uint32) error {
	if events&^unix.EPOLLOUT != 0 {
		if err := p.receive(); err != nil && !errors.Is(err, errBlocked) {
			return err
		}
	}
	return p.flush()
}

// receive takes one piece of what has arrived. What is large is dropped in the kernel, except for
// heads.
func (p *peer) receive() error {
	drop := p.bulk && !p.compare
	if !drop || p.left <= smallFrame {
		limit := readSize
		switch {
		case p.compare:
			limit = pieceSize / 4
		case drop: // the end of one frame and the head of the next
			limit = p.left + p.headSize - len(p.head)
		}
		n, err := receive(p.fd, p.in[:limit])
		if err == nil {
			err = p.take(p.in[:n])
		}
		if err != nil || !drop || p.left <= smallFrame {
			return err
		}
	}
	n, err := discard(p.fd, p.in[:min(p.left, len(p.in))])
	if err != nil {
		return err
	}
	return p.rest(n, nil)
}

// take looks at what was read.
func (p *peer) take(in []byte) error {
	for len(in) > 0 {
		var err error
		n := min(len(in), p.left)
		if p.left > 0 {
			err = p.rest(n, in[:n])
		} else {
			n = min(len(in), p.missing())
			p.head = append(p.head, in[:n]...)
			err = p.headed()
		}
		if err != nil {
			return err
		}
		in = in[n:]
	}
	return nil
}

// missing is how many bytes of a head are to come, as far as that is known.
func (p *peer) missing() int {
	if len(p.head) < codec.SizeLen {
		return codec.SizeLen - len(p.head)
	}
	return min(frameLength(p.head), p.headSize) - len(p.head)
}

func frameLength(head []byte) int { return codec.SizeLen + int(codec.Size(head)) }

// headed begins a frame once its head is whole.
func (p *peer) headed() error {
	if p.missing() > 0 {
		return nil
	}
	length, head := frameLength(p.head), p.head
	p.left = length - len(head)
	p.bulk = length > readSize
	p.head = head[:0]
	return p.begin(head)
}

// rest takes n bytes after a head.
func (p *peer) rest(n int, bytes []byte) error {
	err := p.body(n, bytes)
	p.left -= n
	return err
}

// flush sends what is unsent as far as it goes.
func (p *peer) flush() error {
	for p.first < len(p.out) {
		small, body := p.gather()
		n, err := send(p.fd, small, body)
		if err != nil && !errors.Is(err, errBlocked) {
			return err
		}
		p.advance(n)
		if n < len(small)+len(body) {
			return p.await(unix.EPOLLIN | unix.EPOLLOUT)
		}
	}
	return p.await(unix.EPOLLIN)
}

// await sets what epoll waits for.
func (p *peer) await(events uint32) error {
	if p.events == events {
		return nil
	}
	op := unix.EPOLL_CTL_MOD
	if p.events == 0 {
		op = unix.EPOLL_CTL_ADD
	}
	p.events = events
	return p.poll.watch(op, p.fd, events)
}

// gather puts small frames, or the start of a large one, together in the buffer, and points at the
// next piece of the large one.
func (p *peer) gather() (small, body []byte) {
	small = p.buf[:0]
	at := p.at
	for _, f := range p.out[p.first:] {
		if at < len(f.start) {
			begin := len(small)
			small = append(small, f.start...)
			binary.BigEndian.PutUint32(small[begin+p.idAt:], uint32(f.id))
			small = append(small[:begin], small[begin+at:]...) // without what was sent
			at = len(f.start)
		}
		body = p.pattern.at(f.id, int64(at), min(f.length-at, pieceSize))
		if f.length-at > smallFrame {
			return small, body
		}
		small = append(small, body...)
		if len(small) > readSize {
			break
		}
		at = 0
	}
	return small, nil
}

// advance notes n sent bytes. A frame counts as sent from its first byte on.
func (p *peer) advance(n int) {
	for n > 0 {
		f := p.out[p.first]
		if p.at == 0 && p.since != nil {
			p.since[int(f.id)%len(p.since)] = p.now
		}
		m := min(n, f.length-p.at)
		n -= m
		if p.at += m; p.at == f.length {
			p.at = 0
			p.first++
		}
	}
	if p.first == len(p.out) {
		p.out, p.first = p.out[:0], 0
	}
}
