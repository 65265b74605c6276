// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// The handover of the listening sockets to a new process, the successor. The old process starts
// it with its own command line. The successor inherits these descriptors:
//
//	3        a pipe: the successor writes handoverReady, or why it cannot serve
//	4        the socket of the admin port
//	5, 6, …  the sockets of the listeners
//
// Both processes accept from the same queues, until the old one closes its descriptors. So no
// connection is refused, and none is lost in a queue.
const (
	// handoverEnv has fields: the number of sockets, admin port included; admin.address;
	// handoverList and its name for each cluster whose broker list the old process can read;
	// handoverUploads and its name for each one whose __remote_log_metadata it has read; and true if
	// it can read the broker lists of all its clusters, else false. Older versions know no names.
	handoverEnv     = "TIERGATE_HANDOVER"
	handoverList    = "list/"
	handoverUploads = "uploads/"
	handoverPipe    = 3
	handoverReady   = "ready"
	// handoverTime is how long a successor may take until it serves.
	handoverTime = time.Minute
)

// predecessor is the process that this one takes over from. The zero value is none.
type predecessor struct {
	pipe         *os.File
	admin        net.Listener
	adminAddress string
	listeners    []net.Listener
	// clusters are the fields of handoverEnv about clusters.
	clusters []string
}

// findPredecessor returns the process that hands its sockets over to this one, if there is one.
func findPredecessor() (p predecessor, err error) {
	text := os.Getenv(handoverEnv)
	if text == "" {
		return p, nil
	}
	if err = os.Unsetenv(handoverEnv); err != nil {
		return p, err
	}
	var count int
	if _, err = fmt.Sscan(text, &count, &p.adminAddress); err != nil || count < 1 {
		return p, fmt.Errorf("invalid %s %q: want the number of inherited sockets and the admin address", handoverEnv, text)
	}
	p.clusters = strings.Fields(text)[2:]
	p.pipe = os.NewFile(handoverPipe, "handover")
	for fd := range count {
		file := os.NewFile(uintptr(handoverPipe+1+fd), "socket")
		ln, err := net.FileListener(file) // a duplicate, closed on exec
		_ = file.Close()
		if err != nil {
			p.reply(err.Error())
			return p, fmt.Errorf("inherited socket %d: %w", fd, err)
		}
		p.listeners = append(p.listeners, ln)
	}
	p.admin, p.listeners = p.listeners[0], p.listeners[1:]
	return p, nil
}

// there reports whether there is a predecessor.
func (p *predecessor) there() bool { return p.admin != nil }

// lists reports whether the predecessor can read the broker list of a cluster. One of an older
// version says it of all in one word, or not at all.
func (p *predecessor) lists(of *cluster) bool {
	return slices.Contains(p.clusters, handoverList+string(of.Name)) || slices.Equal(p.clusters, []string{"true"})
}

// listenAdmin returns the socket of the admin port: that of the predecessor, if the address is
// the same.
func (p *predecessor) listenAdmin(address string) (net.Listener, error) {
	if p.there() && address == p.adminAddress {
		return p.admin, nil
	}
	if p.there() {
		_ = p.admin.Close()
	}
	bound, err := net.Listen("tcp", address)
	if err != nil {
		return nil, explainListen(fmt.Errorf("admin.address: %w", err))
	}
	return bound, nil
}

// reply sends the result of this process. Only the first call counts.
func (p *predecessor) reply(text string) {
	if p.pipe != nil {
		_, _ = p.pipe.WriteString(text) // a predecessor that has ended needs no reply
		_ = p.pipe.Close()
		p.pipe = nil
	}
}

// launch is how this process was started.
type launch struct {
	// parent is the parent process at the start; 0 is one outside the container.
	pid, parent int
	// systemd: process 1 is systemd.
	systemd bool
	// execPID is what systemd says is the process of its service (SYSTEMD_EXEC_PID, since 248);
	// invocation is set in each of its services (INVOCATION_ID), and inherited.
	execPID, invocation, notifySocket string
}

// startedBy is the parent process when this one began.
var startedBy = os.Getppid()

// ends returns an error if a successor would end with this process, since what started this one is a
// container, or a service of systemd without notifications.
func (l launch) ends() error {
	orphan := l.parent == 1 && l.execPID == ""
	service := l.execPID == strconv.Itoa(l.pid) || orphan && l.invocation != ""
	if l.pid == 1 || l.parent == 0 || orphan && !l.systemd || service && l.notifySocket == "" {
		return errors.New("tiergate is the main process of a container or of a service without notifications (systemd: Type=notify), " +
			"so a new process would end with it: replace the container, or restart the service")
	}
	return nil
}

// supervisor returns the name of a supervisor that knows a service only as its own child, or "". It
// would lose a successor, and start tiergate again beside it.
func supervisor() string {
	if os.Getenv("SUPERVISOR_ENABLED") != "" {
		return "supervisord"
	}
	comm, _ := os.ReadFile("/proc/" + strconv.Itoa(os.Getppid()) + "/comm") // 15 characters at most
	switch name := strings.TrimSpace(string(comm)); name {
	case "runsv", "s6-supervise", "supervise", "supervise-daemo": // runit, s6, daemontools, OpenRC
		return name
	}
	return ""
}

// startSuccessor starts this command again, with the sockets, and waits until it serves. It
// returns its process id. If there is an error, the successor has ended.
func startSuccessor(ctx context.Context, adminAddress string, clusters []string, sockets []net.Listener) (pid int, err error) {
	_, noSystemd := os.Stat("/run/systemd/system") // see sd_booted(3)
	this := launch{os.Getpid(), startedBy, noSystemd == nil, os.Getenv("SYSTEMD_EXEC_PID"), os.Getenv("INVOCATION_ID"), os.Getenv("NOTIFY_SOCKET")}
	if err := this.ends(); err != nil {
		return 0, err
	}
	if name := supervisor(); name != "" {
		return 0, fmt.Errorf("tiergate runs under %s, which cannot supervise a new process: restart the service, or use \"tiergate reload\" for a new configuration", name)
	}
	read, write, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer func() { _ = read.Close() }()
	cmd, err := successor(write, adminAddress, clusters, sockets)
	if err == nil {
		err = cmd.Start()
	}
	_ = write.Close()
	if cmd != nil {
		for _, f := range cmd.ExtraFiles[1:] {
			_ = f.Close()
		}
	}
	if err != nil {
		return 0, err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	replied := make(chan string, 1)
	go func() {
		text, _ := io.ReadAll(read)
		replied <- string(text)
	}()
	ctx, cancel := context.WithTimeout(ctx, handoverTime)
	defer cancel()
	text := ""
	select {
	case text = <-replied:
		if text == handoverReady {
			return cmd.Process.Pid, nil
		}
	case <-ctx.Done():
		text = fmt.Sprintf("it did not serve in time: %v", ctx.Err())
	}
	_ = cmd.Process.Kill()
	if err := <-ended; text == "" {
		text = fmt.Sprint(err)
	}
	return 0, fmt.Errorf("the new process failed: %s", text)
}

// startedAs is the path by which this process was started, with its links unresolved. It is empty
// if the command line has a bare name that PATH did not lead to.
var startedAs = func() string {
	if strings.Contains(os.Args[0], "/") {
		return os.Args[0]
	}
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		return ""
	}
	return path
}()

// successorPath returns what the name in the command line leads to now: a new version, if that has been
// installed. If the path of the start is broken, the installation has failed, and no other program may
// be started in its place.
func successorPath() (string, error) {
	if startedAs == "" {
		return os.Executable()
	}
	if _, err := exec.LookPath(startedAs); err != nil {
		return "", fmt.Errorf("the program cannot be started again: %w", err)
	}
	return exec.LookPath(os.Args[0])
}

// successor is the command of a successor.
func successor(pipe *os.File, adminAddress string, clusters []string, sockets []net.Listener) (*exec.Cmd, error) {
	path, err := successorPath()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(path) //nolint:gosec // its own path; it outlives this process
	cmd.Args = os.Args
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.ExtraFiles = []*os.File{pipe}
	for _, ln := range sockets {
		file, err := duplicate(ln)
		if err != nil {
			return cmd, err
		}
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	// The watchdog's process id is that of this process. Without it the variables are for any.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WATCHDOG_PID=") })
	cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d %s %s", handoverEnv, len(sockets), adminAddress, strings.Join(clusters, " ")))
	return cmd, nil
}

// duplicate returns a second descriptor of a socket. The socket stays non-blocking, which it
// would not with net.TCPListener.File: os/exec calls Fd.
func duplicate(ln net.Listener) (*os.File, error) {
	conn, ok := ln.(syscall.Conn)
	if !ok {
		return nil, fmt.Errorf("a listener of type %T has no descriptor", ln)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	var second int
	var dupErr error
	err = raw.Control(func(fd uintptr) {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		if second, dupErr = syscall.Dup(int(fd)); dupErr == nil {
			syscall.CloseOnExec(second)
		}
	})
	if err = errors.Join(err, dupErr); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(second), "socket"), nil
}
