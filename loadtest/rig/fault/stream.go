// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package fault

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

// A stream buffers up to queueLength pieces of up to readSize bytes.
const (
	readSize    = 32 << 10
	queueLength = 128
)

// stream is one direction of a pair: a reader, a queue and a writer.
type stream struct {
	pair      *pair
	direction direction
	from, to  *net.TCPConn
	queue     chan chunk
	luck      *rand.Rand // the writer's
}

// chunk is bytes that arrived together. A chunk without bytes is FIN.
type chunk struct {
	bytes   []byte
	arrived time.Time
}

// read puts bytes into the queue, and discards them if the pair is not passing.
func (s *stream) read() {
	buffer := make([]byte, readSize)
	for {
		n, err := s.from.Read(buffer)
		now := time.Now()
		if n > 0 && !s.put(chunk{slices.Clone(buffer[:n]), now}) {
			break
		}
		if errors.Is(err, io.EOF) {
			if s.put(chunk{arrived: now}) {
				return
			}
			break
		}
		if err != nil {
			s.broken()
			break
		}
	}
	s.pair.discard(s.from)
}

// put waits for room in the queue. It returns false if the pair is not passing.
func (s *stream) put(c chunk) bool {
	select {
	case s.queue <- c:
		return true
	case <-s.pair.left:
		return false
	}
}

// write sends the chunks of the queue when they are due. It ends after FIN, or when the pair stops passing.
func (s *stream) write() {
	for {
		select {
		case <-s.pair.left:
			return
		case c := <-s.queue:
			if !s.delay(c.arrived) {
				return
			}
			if c.bytes == nil {
				_ = s.to.CloseWrite()
				return
			}
			if !s.send(c.bytes) {
				return
			}
		}
	}
}

// delay waits until bytes that arrived at a time are due under the current condition. It returns
// false if the pair stops passing.
func (s *stream) delay(arrived time.Time) bool {
	luck := 2*s.luck.Float64() - 1
	for {
		l := s.pair.relay.link.Load()
		if ok, again := s.wait(time.Until(arrived.Add(l.delay(luck))), l); !again {
			return ok
		}
	}
}

// send writes bytes at the current rate.
func (s *stream) send(b []byte) bool {
	for len(b) > 0 {
		n, l := len(b), s.pair.relay.link.Load()
		if limiter := l.limits[s.direction]; limiter != nil {
			n = min(n, limiter.Burst())
			reserved := limiter.ReserveN(time.Now(), n)
			ok, again := s.wait(reserved.Delay(), l)
			if again {
				reserved.Cancel()
				continue
			}
			if !ok {
				return false
			}
		}
		if _, err := s.to.Write(b[:n]); err != nil {
			s.broken()
			return false
		}
		b = b[n:]
	}
	return true
}

// wait waits for d. ok is false if the wait was cut short, and again is true if the cause was a change of the
// condition.
func (s *stream) wait(d time.Duration, under *link) (ok, again bool) {
	if d <= 0 {
		return true, false
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true, false
	case <-under.changed:
		return false, true
	case <-s.pair.left:
		return false, false
	}
}

// broken forwards the reset of one side to the other, unless the pair is silent.
func (s *stream) broken() {
	if s.pair.is(passing) {
		s.pair.reset()
	}
}
