// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// withHosts runs $PROGRAM in a mount namespace in which $HOSTS_FILE covers /etc/hosts.
const withHosts = `#!/bin/sh
exec unshare --map-root-user --mount sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$HOSTS_FILE" "$PROGRAM" "$@"
`

// hosts resolves the names of a run for all its programs. The machine's own files and DNS stay as they are.
type hosts struct {
	// file and script are empty if the run uses no names, and so needs no namespace.
	file, script string

	mutex sync.Mutex
	ips   map[string]string
}

func newHosts(ctx context.Context, dir string) (*hosts, error) {
	h := &hosts{file: filepath.Join(dir, "hosts"), script: filepath.Join(dir, "with-hosts"), ips: map[string]string{}}
	if err := os.WriteFile(h.script, []byte(withHosts), 0o700); err != nil {
		return nil, err
	}
	machine, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	for _, name := range sniNames() {
		h.ips[name] = "127.0.0.1"
	}
	// Java looks up the name of the machine.
	if err := h.set(map[string]string{"localhost": "127.0.0.1", machine: "127.0.0.1"}); err != nil {
		return nil, err
	}
	output, err := h.wrap(exec.CommandContext(ctx, "true")).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("the listener sni and events with host names need a mount namespace, and unshare failed (%w): %s"+
			"select others with --listener and --event", err, output)
	}
	return h, nil
}

// fork returns hosts with their own file in dir, which the first call of set writes.
func (h *hosts) fork(dir string) *hosts {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	return &hosts{file: filepath.Join(dir, "hosts"), script: h.script, ips: maps.Clone(h.ips)}
}

// set gives names their IP addresses.
func (h *hosts) set(ips map[string]string) error {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	maps.Copy(h.ips, ips)
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(h.ips)) {
		fmt.Fprintf(&text, "%-15s %s\n", h.ips[name], name)
	}
	// A bind mount would keep showing a file that was replaced, and a lookup in a truncated file would go on to DNS.
	// So the file is overwritten, and the padding above keeps it from getting shorter.
	file, err := os.OpenFile(h.file, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text.String())
	return errors.Join(err, file.Close())
}

// program returns what to execute, and with which additional environment, so that the program at path sees the names.
func (h *hosts) program(path string) (executable string, env []string) {
	if h.script == "" {
		return path, nil
	}
	return h.script, []string{"HOSTS_FILE=" + h.file, "PROGRAM=" + path}
}

// wrap makes a command see the names, and returns it.
func (h *hosts) wrap(cmd *exec.Cmd) *exec.Cmd {
	executable, env := h.program(cmd.Path)
	cmd.Path = executable
	cmd.Env = append(cmd.Environ(), env...)
	return cmd
}

// resolve replaces the name in an address, for the clients in this process.
func (h *hosts) resolve(address string) string {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	host, port, _ := net.SplitHostPort(address) // The dial reports an invalid address.
	if ip, found := h.ips[host]; found {
		return net.JoinHostPort(ip, port)
	}
	return address
}
