// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"tiergate/loadtest/rig/kafka"
)

// BinaryEnv names the environment variable with which the Makefile passes one binary to all tests.
const BinaryEnv = "TIERGATE_TEST_BINARY"

// Binary returns the path of tiergate. It tries, in this order: the file that BinaryEnv names, the tiergate beside this
// program, a build of the repository that contains the working directory, and the tiergate in PATH. A build is written
// to the directory folder. If flags for go build are given, such as -race, the build comes first.
func Binary(ctx context.Context, folder string, flags ...string) (string, error) {
	path, root := prebuilt(), buildRoot()
	if root != "" && (path == "" || len(flags) > 0) {
		return build(ctx, root, folder, flags)
	}
	if path != "" {
		return filepath.Abs(path)
	}
	path, err := exec.LookPath("tiergate")
	if err != nil {
		return "", errors.New("tiergate is not beside this program, not in PATH, and this is not its repository with Go installed: " +
			"install it, or name it (--tiergate FILE, or the key binary of a scenario's target)")
	}
	return path, nil
}

// Builds reports whether Binary, without flags, builds tiergate.
func Builds() bool { return prebuilt() == "" && buildRoot() != "" }

// Given returns the file that BinaryEnv names, or "".
func Given() string {
	path := os.Getenv(BinaryEnv)
	// Go's cache of results now knows that the test depends on this file, even if only a shell starts it.
	_, _ = os.Stat(path)
	return path
}

// prebuilt returns the file that BinaryEnv names, or the tiergate beside this program, or "".
func prebuilt() string {
	if path := Given(); path != "" {
		return path
	}
	self, err := os.Executable()
	if err != nil {
		return ""
	}
	beside := filepath.Join(filepath.Dir(self), "tiergate")
	if info, err := os.Stat(beside); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	return beside
}

// buildRoot returns the repository that the working directory is in, or "" without one or without Go.
func buildRoot() string {
	if _, err := exec.LookPath("go"); err != nil {
		return ""
	}
	root, _ := kafka.Repository() // "" outside of it
	return root
}

// build builds without cgo, like a release: with cgo, tiergate cannot set the timer slack of its
// threads and uses more CPU. Only the race detector needs cgo.
func build(ctx context.Context, root, folder string, flags []string) (string, error) {
	path, err := filepath.Abs(filepath.Join(folder, "tiergate"))
	if err != nil {
		return "", err
	}
	cgo := "CGO_ENABLED=0"
	if slices.Contains(flags, "-race") {
		cgo = "CGO_ENABLED=1"
	}
	cmd := exec.CommandContext(ctx, "go", slices.Concat([]string{"build", "-o", path}, flags, []string{"./cmd/tiergate"})...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), cgo)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build ./cmd/tiergate: %w\n%s", err, out)
	}
	return path, nil
}
