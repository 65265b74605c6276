// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// DemoCmd is `tiergate demo`. The simulated cluster is in the load test, so that the proxy does not link it.
type DemoCmd struct {
	Flags []string `arg:"" optional:"" help:"\"tiergate demo --help\" lists them."`
}

// Help returns the text for `tiergate help demo`. The load test prints that for --help.
func (c *DemoCmd) Help() string {
	return `Simulates a Kafka 4.1 cluster with tiered storage, runs tiergate in front of it, and requests -6 from both. ` +
		`Then it finds a stuck upload with tiergate offsets. ` +
		`It needs the program tiergate-loadtest, in the same directory or in PATH.

Examples:

    tiergate demo
    tiergate demo --keep --port 9192`
}

// Run replaces this process with the load test program. It looks for the program beside this binary first, and then in
// PATH.
func (c *DemoCmd) Run() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	path, err := exec.LookPath(filepath.Join(filepath.Dir(self), "tiergate-loadtest"))
	if err != nil {
		path, err = exec.LookPath("tiergate-loadtest")
	}
	if err != nil {
		return fmt.Errorf("the demo is a part of tiergate-loadtest, which is neither beside %s nor in PATH: install it", self)
	}
	err = syscall.Exec(path, append([]string{path, "demo", "--tiergate", self}, c.Flags...), os.Environ()) //nolint:gosec // the user's own command line
	return fmt.Errorf("%s: %w", path, err)
}
