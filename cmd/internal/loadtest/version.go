// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package loadtest

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
)

// VersionCmd is `tiergate-loadtest version`.
type VersionCmd struct{}

// Run prints the version.
func (c *VersionCmd) Run(env *Env) error {
	_, err := fmt.Fprintln(env.Out, "tiergate-loadtest", env.Version, runtime.Version(), runtime.GOOS+"/"+runtime.GOARCH)
	return err
}

// version is the linked version, or else the one that the Go tool has recorded.
func version(linked string) string {
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main.Version
	}
	return cmp.Or(linked, module, "unknown")
}
