// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package redirect

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

var (
	// ErrOtherPIDNamespace means that the process is not visible from this PID namespace.
	ErrOtherPIDNamespace = errors.New("the process is in another PID namespace")
	// ErrOtherNetwork means that the process is in another network namespace, where no table of this process sees its
	// connections.
	ErrOtherNetwork = errors.New("the process is in another network namespace")
)

// maxKnownSockets bounds what a Process remembers.
const maxKnownSockets = 4096

// Process is another process of this machine. Its methods are safe for concurrent use.
type Process struct {
	PID int
	// UID is the user of its sockets.
	UID uint32

	proc *os.Root
	mu   sync.Mutex
	// known caches, by inode, whether a socket belongs to the process. A broker can have 100,000 descriptors to search.
	known map[uint32]bool
}

// LockHolder returns the id of the process that has a write lock on a file, or 0. Only a process
// that may write the file can have one.
func LockHolder(file string) (int, error) {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_RDLCK} // conflicts with write locks only
	switch err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock); {
	case err != nil:
		return 0, fmt.Errorf("lock of %s: %w", file, err)
	case lock.Type == unix.F_UNLCK:
		return 0, nil
	case lock.Pid <= 0:
		return 0, ErrOtherPIDNamespace
	}
	return int(lock.Pid), nil
}

// FindProcess returns a process of this network namespace. proc is /proc. For a process of another
// user it needs CAP_SYS_PTRACE.
func FindProcess(proc *os.Root, pid int) (*Process, error) {
	dir := strconv.Itoa(pid)
	own, err := proc.Readlink("thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	network, err := proc.Readlink(dir + "/ns/net")
	if err != nil {
		return nil, err
	}
	if network != own {
		return nil, ErrOtherNetwork
	}
	status, err := proc.ReadFile(dir + "/status")
	if err != nil {
		return nil, err
	}
	p := &Process{PID: pid, proc: proc, known: map[uint32]bool{}}
	_, users, _ := strings.Cut(string(status), "\nUid:")
	var other uint32
	if _, err := fmt.Sscan(users, &other, &other, &other, &p.UID); err != nil { // sockets get the last id, the file system UID
		return nil, fmt.Errorf("user of process %d: %w", pid, err)
	}
	_, err = p.sockets()
	return p, err
}

// Owned returns those of the given sockets that belong to the process.
func (p *Process) Owned(sockets ...Socket) ([]Socket, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.known) > maxKnownSockets {
		clear(p.known)
	}
	var owned []Socket
	var open map[uint32]bool
	for _, s := range sockets {
		if s.UID != p.UID {
			continue
		}
		if _, ok := p.known[s.Inode]; !ok {
			if open == nil {
				var err error
				if open, err = p.sockets(); err != nil {
					return nil, err
				}
			}
			p.known[s.Inode] = open[s.Inode]
		}
		if p.known[s.Inode] {
			owned = append(owned, s)
		}
	}
	return owned, nil
}

// sockets returns the inodes of the process's sockets.
func (p *Process) sockets() (map[uint32]bool, error) {
	dir, err := p.proc.Open(strconv.Itoa(p.PID) + "/fd")
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	open, link := map[uint32]bool{}, make([]byte, 32)
	for _, name := range names {
		n, err := unix.Readlinkat(int(dir.Fd()), name, link)
		if errors.Is(err, unix.ENOENT) {
			continue // closed meanwhile
		}
		if err != nil {
			return nil, fmt.Errorf("descriptors of process %d: %w", p.PID, err)
		}
		if text, ok := strings.CutPrefix(string(link[:n]), "socket:["); ok {
			if inode, err := strconv.ParseUint(strings.TrimSuffix(text, "]"), 10, 32); err == nil {
				open[uint32(inode)] = true
			}
		}
	}
	return open, err
}
