// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"tiergate/internal/program"
)

// VersionCmd is `tiergate-loadtest version`.
type VersionCmd struct{}

// Run prints the version.
func (c *VersionCmd) Run(env *Env) error {
	_, err := fmt.Fprintln(env.Out, "tiergate-loadtest", env.Version, runtime.Version(), runtime.GOOS+"/"+runtime.GOARCH)
	return err
}

// build names this program in a report. It includes the commit, because builds without a tag share one version.
func (e *Env) build() string {
	info, _ := debug.ReadBuildInfo()
	if commit := program.Commit(info); commit != "" {
		return fmt.Sprintf("%s (%.7s)", e.Version, commit)
	}
	return e.Version
}
