// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package handover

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

	"golang.org/x/sys/unix"
)

// launch is how this process was started.
type launch struct {
	// parent is the id of the parent process at the start. It is 0 if the parent is outside the container.
	pid, parent int
	// systemd is true if process 1 is systemd.
	systemd bool
	// execPID is the process that systemd regards as the service (SYSTEMD_EXEC_PID, since systemd 248). invocation
	// comes from INVOCATION_ID, which systemd sets in every service and which child processes inherit.
	execPID, invocation, notifySocket string
}

// startedBy is the parent process when this one began.
var startedBy = os.Getppid()

// ends returns an error if a successor would be ended together with this process. That happens in a container, and in a
// systemd service without notifications.
func (l launch) ends() error {
	orphan := l.parent == 1 && l.execPID == ""
	service := l.execPID == strconv.Itoa(l.pid) || orphan && l.invocation != ""
	if l.pid == 1 || l.parent == 0 || orphan && !l.systemd || service && l.notifySocket == "" {
		return errors.New("tiergate is the main process of a container or of a service without notifications (systemd: Type=notify), " +
			"so a new process would end with it: replace the container, or restart the service")
	}
	return nil
}

// StartSuccessor starts this command again, with the sockets, and waits until it serves. It
// returns its process id. If there is an error, the successor has ended.
func StartSuccessor(
	ctx context.Context, adminAddress string, ports NodePorts, clusters []Cluster, sockets []net.Listener, state State,
) (pid int, err error) {
	_, noSystemd := os.Stat("/run/systemd/system") // see sd_booted(3)
	this := launch{
		os.Getpid(), startedBy, noSystemd == nil, os.Getenv("SYSTEMD_EXEC_PID"),
		os.Getenv("INVOCATION_ID"), os.Getenv("NOTIFY_SOCKET"),
	}
	if err := this.ends(); err != nil {
		return 0, err
	}
	if name := supervisor(); name != "" {
		return 0, fmt.Errorf("tiergate runs under %s, which cannot supervise a new process: restart the service, or use \"tiergate reload\" for a new configuration",
			name)
	}
	read, write, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer func() { _ = read.Close() }()
	cmd, err := start(write, adminAddress, encodePorts(ports)+encode(clusters), sockets, state)
	_ = write.Close()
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
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	text := ""
	select {
	case text = <-replied:
		if text == Ready {
			return cmd.Process.Pid, nil
		}
	case <-ctx.Done():
		text = fmt.Sprintf("it did not start serving in time: %v", ctx.Err())
	}
	_ = cmd.Process.Kill()
	exitErr := <-ended
	if text == "" {
		text = fmt.Sprint(exitErr)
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

// successorPath returns the file that the name in the command line leads to now, which is the new version if one was
// installed. If the path by which this process was started is broken, the installation has failed, and no other program
// may be started in its place.
func successorPath() (string, error) {
	if startedAs == "" {
		return os.Executable()
	}
	if _, err := exec.LookPath(startedAs); err != nil {
		return "", fmt.Errorf("the program cannot be started again: %w", err)
	}
	return exec.LookPath(os.Args[0])
}

// start starts a successor. fields are those of env between the admin address and the state.
func start(pipe *os.File, adminAddress, fields string, sockets []net.Listener, state State) (*exec.Cmd, error) {
	path, err := successorPath()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(path) //nolint:gosec // its own path; it outlives this process
	cmd.Args = os.Args
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = []*os.File{pipe}
	for _, ln := range sockets {
		file, err := duplicate(ln)
		if err != nil {
			return nil, err
		}
		defer func() { _ = file.Close() }()
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	if len(state) > 0 {
		file, err := sendState(state)
		if err != nil {
			return nil, err
		}
		defer func() { _ = file.Close() }()
		fields += " " + statePrefix + strconv.Itoa(pipeFD+len(cmd.ExtraFiles))
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	// WATCHDOG_PID names this process. Without it, the watchdog's variables apply to any process.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WATCHDOG_PID=") })
	cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d %s %s", env, len(sockets), adminAddress, fields))
	return cmd, cmd.Start()
}

// duplicate returns a second descriptor of a socket, and leaves the socket non-blocking. With net.TCPListener.File the
// socket would become blocking, because os/exec calls Fd.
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
	err = raw.Control(func(fd uintptr) { second, dupErr = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err = errors.Join(err, dupErr); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(second), "socket"), nil
}
