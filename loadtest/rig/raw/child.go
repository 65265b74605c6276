// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package raw

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"

	"tiergate/loadtest/rig/kafka"
)

// role is the environment variable that makes Main a child process: "server", or "copy" or "splice" with the
// arguments of Copy or Splice.
const role = "TIERGATE_LOADTEST_ROLE"

// Main must be called first in main, and in TestMain of tests that start a server, a Copy or a Splice: these
// are child processes of the same program. It does not return in such a child.
func Main() {
	args := strings.Fields(os.Getenv(role))
	if len(args) == 0 {
		return
	}
	ctx, done := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer done()
	err := fmt.Errorf("unknown role %q", args)
	switch {
	case args[0] == "server":
		err = serve(ctx)
	case args[0] == "copy" && len(args) >= 3:
		err = Copy{Listen: args[1], Broker: args[2], Certificate: strings.Join(args[3:], " ")}.serve(ctx)
	case args[0] == "splice" && len(args) == 3:
		err = Splice{Listen: args[1], Broker: args[2]}.serve(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, strings.Join(args, " ")+":", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// child returns the command of a child process.
func child(args ...string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), role+"="+strings.Join(args, " "))
	return cmd, nil
}

// StartServer starts the server on a free port of 127.0.0.1 and returns its address.
func StartServer(ctx context.Context) (*kafka.Process, string, error) {
	cmd, err := child("server")
	if err != nil {
		return nil, "", err
	}
	read, write, err := os.Pipe()
	if err != nil {
		return nil, "", err
	}
	defer read.Close()
	cmd.Stdout, cmd.Stderr = write, os.Stderr
	process, err := kafka.StartProcess(cmd)
	_ = write.Close()
	if err != nil {
		return nil, "", fmt.Errorf("start the server of frames: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = read.Close() })
	defer stop()
	var address string
	if _, err = fmt.Fscanln(read, &address); err != nil {
		process.Kill()
		return nil, "", fmt.Errorf("start the server of frames: no address on its standard output: %w", errors.Join(ctx.Err(), err))
	}
	return process, address, nil
}
