// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"slices"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	// pipeMin is the smallest capacity at which a pipe is better than copying.
	pipeMin = 128 << 10
	// pipeSize is the capacity of a pipe. The kernel's default of 64 KiB would
	// need eight times the system calls.
	pipeSize = 512 << 10
	// largePipeSize is Kafka's default for a batch and for one partition in a Fetch response, and Linux's default maximum
	// for a pipe. A frame that passes in one piece saves 20 fast producers a quarter of the CPU time.
	largePipeSize = 1 << 20
)

// CanSplice says whether the system can move bytes between sockets without copying them.
const CanSplice = true

// addPipes adds the calls that pipes need.
func (s *System) addPipes() {
	s.Splice = splice
	s.Pipe = unix.Pipe2
	s.ReadPipe = unix.Read
	s.Resize = func(fd, size int) (int, error) { return unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, size) }
}

// pipe carries bytes between two sockets inside the kernel.
type pipe struct {
	read, write int
	// size is the capacity in bytes.
	size int
	// filled is how many bytes are in it.
	filled int
	// shares is how often the pipe counts against the limit.
	shares int64
}

// pipes is a loop's pool of pipes.
type pipes struct {
	sys *System
	// idle has the large pipes at its end, so that they are used first and closed last.
	idle []*pipe
	open int
	// all counts the shares of the open pipes of all loops that have limit in common. An unprivileged user may have 64 MiB in pipes
	// (/proc/sys/fs/pipe-user-pages-soft).
	all   *atomic.Int64
	limit int
	// counted is the value of open at the last call of count. none is how often take has found no pipe since then.
	counted  int
	none     uint64
	refusals refusals
}

// take returns an empty pipe. It returns nil if the limit is reached or the system has no pipe left, and the caller
// then copies the bytes.
func (p *pipes) take() *pipe {
	if n := len(p.idle); n > 0 {
		taken := p.idle[n-1]
		p.idle = p.idle[:n-1]
		return taken
	}
	var made *pipe
	if p.all.Add(1) <= int64(p.limit) {
		made = p.make()
	}
	if made == nil {
		p.all.Add(-1)
		p.none++
	}
	return made
}

// make opens a pipe, or returns nil.
func (p *pipes) make() *pipe {
	var fds [2]int
	if err := p.sys.Pipe(fds[:], unix.O_NONBLOCK|unix.O_CLOEXEC); err != nil {
		if isRefusal(err) {
			p.disable("pipe2", err)
		}
		return nil
	}
	size, shares, err := p.resize(fds[1])
	if err != nil || size < pipeMin {
		// This user's soft limit is reached, and such a small pipe is worse than copying.
		_ = p.sys.Close(fds[0])
		_ = p.sys.Close(fds[1])
		if isRefusal(err) {
			// The soft limit also causes EPERM, but only for a while. So pipes stay enabled, and the next frame tries
			// again.
			p.refusals.report("fcntl F_SETPIPE_SZ", err)
		}
		return nil
	}
	p.open++
	p.all.Add(shares - 1) // take has added one.
	return &pipe{read: fds[0], write: fds[1], size: size, shares: shares}
}

// resize sets the capacity of a new pipe, and returns the capacity that it got. A loop's first pipe is always large, because it
// carries all traffic as long as no reader lags. Further large pipes count twice, and get only half of the limit, because a small
// pipe is still much cheaper than copying.
func (p *pipes) resize(fd int) (size int, shares int64, err error) {
	if p.open == 0 || p.all.Load() < int64(p.limit/2) {
		if size, err = p.sys.Resize(fd, largePipeSize); err == nil {
			return size, int64(min(1+p.open, largePipeSize/pipeSize)), nil
		}
	}
	size, err = p.sys.Resize(fd, pipeSize)
	return size, 1, err
}

// disable stops the use of pipes, because the system has refused a call.
func (p *pipes) disable(call string, err error) {
	p.limit = 0
	p.close()
	p.refusals.report(call, err)
}

// spliceRefused reports whether a splice has failed because the system refuses the call. A socket can
// have the same errors, such as EACCES after an ICMPv6 message. A splice without descriptors tells the
// two apart: if it is allowed, it fails with EBADF.
func (p *pipes) spliceRefused(err error) bool {
	if !isRefusal(err) {
		return false
	}
	_, err = p.sys.Splice(-1, -1, 1)
	return isRefusal(err)
}

// give returns a pipe to the pool. If the pipe still holds bytes, it is closed instead.
func (p *pipes) give(back *pipe) {
	switch {
	case back.filled > 0:
		p.drop(back)
	case back.size < largePipeSize:
		p.idle = slices.Insert(p.idle, 0, back)
	default:
		p.idle = append(p.idle, back)
	}
}

// drop closes a pipe.
func (p *pipes) drop(old *pipe) {
	_ = p.sys.Close(old.read)
	_ = p.sys.Close(old.write)
	p.open--
	p.all.Add(-old.shares)
}

// own adjusts the count of open pipes when a connection joins the loop (n is 1) or leaves it (n is -1). moved is the
// connection's pipe, or nil.
func (p *pipes) own(moved *pipe, n int) {
	if moved != nil {
		p.open += n
	}
}

// trim closes one idle pipe. It is called at each tick, so that a quiet loop gives its pipes back to the system.
func (p *pipes) trim() {
	if len(p.idle) > 0 {
		p.drop(p.idle[0])
		p.idle = slices.Delete(p.idle, 0, 1)
	}
}

// count adds what changed since the last call.
func (p *pipes) count(c *Counts) {
	c.Pipes += p.open - p.counted
	c.PipesMissed += p.none
	p.counted, p.none = p.open, 0
}

// close closes all idle pipes.
func (p *pipes) close() {
	for len(p.idle) > 0 {
		p.trim()
	}
}

// size returns how many pipes there are, and how many of them are idle.
func (p *pipes) size() (open, idle int) { return p.open, len(p.idle) }
