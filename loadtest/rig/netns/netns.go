// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package netns makes Linux network namespaces and connects them, for tests and the load test.
//
// A namespace has no name. It lasts as long as its descriptor and its processes, so a test that is
// killed leaves nothing. The namespace of the machine is never changed.
package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
)

// Namespace is a network namespace with loopback up.
type Namespace struct{ file *os.File }

// Check returns an error that names what this machine lacks for namespaces, and for more programs.
func Check(more ...string) error {
	for _, program := range append([]string{"ip", "tc", "nsenter"}, more...) {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s is missing: install iproute2, util-linux and nftables", program)
		}
	}
	n, err := New()
	if err == nil {
		n.Close()
	}
	return err
}

// New creates a namespace. The caller must Close it.
func New() (*Namespace, error) {
	file, err := unshare()
	if err != nil {
		return nil, fmt.Errorf("cannot create a network namespace, which needs Linux and root: %w", err)
	}
	n := &Namespace{file}
	if _, err := n.Run("ip link set lo up"); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

// Close releases the namespace.
func (n *Namespace) Close() { _ = n.file.Close() }

func (n *Namespace) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), n.file.Fd()) }

// Prefix is a command line that runs the words after it in the namespace, in the same process.
func (n *Namespace) Prefix() []string { return []string{"nsenter", "--net=" + n.path()} }

// Command returns a command that runs in the namespace.
func (n *Namespace) Command(words ...string) *exec.Cmd {
	all := append(n.Prefix(), words...)
	return exec.Command(all[0], all[1:]...)
}

// Run runs command lines, whose words have no spaces, and returns the output of the last one.
func (n *Namespace) Run(lines ...string) (string, error) {
	var out []byte
	for _, line := range lines {
		var err error
		if out, err = n.Command(strings.Fields(line)...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w: %s", line, err, out)
		}
	}
	return string(out), nil
}

// Dial connects from the namespace. The host must be an IP address.
func (n *Namespace) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	var dialErr error
	err = n.Do(func() { conn, dialErr = new(net.Dialer).DialContext(ctx, network, address) })
	return conn, errors.Join(err, dialErr)
}
