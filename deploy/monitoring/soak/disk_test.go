// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build soak

package soak

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// disk is a file system of 16 MB in memory, which the test can fill. It is mounted in a name
// space of its own, which needs no privileges (util-linux, unshare).
type disk struct {
	t *testing.T
	// dir is a way to it through /proc.
	dir string
}

func newDisk(t *testing.T) disk {
	t.Helper()
	mount := t.TempDir()
	holder := exec.Command("unshare", "--user", "--map-root-user", "--mount", "sh", "-c", `mount -t tmpfs -o size=16m soak "$0" && echo mounted && exec cat`, mount)
	stdin, err := holder.StdinPipe() // cat ends with it
	must(t, err)
	stdout, err := holder.StdoutPipe()
	must(t, err)
	holder.Stderr = os.Stderr
	must(t, holder.Start())
	t.Cleanup(func() {
		_ = stdin.Close()
		_ = holder.Wait()
	})
	if line, err := bufio.NewReader(stdout).ReadString('\n'); line != "mounted\n" {
		t.Fatalf("no file system for the log (a user name space must be able to mount tmpfs): %v", err)
	}
	return disk{t, filepath.Join("/proc", fmt.Sprint(holder.Process.Pid), "root", mount)}
}

func (d disk) path(name string) string { return filepath.Join(d.dir, name) }

// fill leaves no byte free.
func (d disk) fill() error {
	filler, err := os.Create(d.path("filler"))
	if err != nil {
		return err
	}
	defer filler.Close()
	for size := 1 << 20; size > 0; {
		if _, err := filler.Write(make([]byte, size)); errors.Is(err, syscall.ENOSPC) {
			size /= 2
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (d disk) free() error { return os.Remove(d.path("filler")) }

// ownDisk returns a file system in memory whose free space a broker sees, which it does not through
// /proc. For that the test runs again in a name space of its own; the first run gets "", and ends.
func ownDisk(t *testing.T, size string) string {
	t.Helper()
	const env = "TIERGATE_SOAK_DISK"
	if mount := os.Getenv(env); mount != "" {
		return mount
	}
	again := exec.CommandContext(t.Context(), "unshare", "--user", "--map-root-user", "--mount",
		"sh", "-c", `mount -t tmpfs -o size="$0" soak "$`+env+`" && exec "$@"`, size, os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	again.Env, again.Stdout, again.Stderr = append(os.Environ(), env+"="+t.TempDir()), t.Output(), t.Output()
	must(t, again.Run())
	return ""
}
