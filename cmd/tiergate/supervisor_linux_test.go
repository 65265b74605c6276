// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"tiergate/internal/testkit/fixture"
)

func TestNoUpgradeUnderSupervisord(t *testing.T) {
	prepared := newServing(t)
	prepared.cmd.Env = append(os.Environ(), "SUPERVISOR_ENABLED=1")
	startReplaceable(t, prepared).wantNoUpgrade(t, "tiergate runs under supervisord, which cannot supervise a new process")
}

// Other supervisors set no variable. A shell under runit's name plays one.
func TestNoUpgradeUnderRunit(t *testing.T) {
	s, runsv := newServing(t), filepath.Join(t.TempDir(), "runsv")
	self := filepath.Join(filepath.Dir(runsv), "tiergate")
	for link, to := range map[string]string{runsv: "/bin/sh", self: s.cmd.Path} {
		if err := os.Symlink(to, link); err != nil {
			t.Fatal(err)
		}
	}
	parent := exec.Command(runsv, "-c", `"$0" serve --config "$1"; exit`, self, s.file())
	parent.Args[0], parent.SysProcAttr = "sh", &syscall.SysProcAttr{Setpgid: true}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Kill(-parent.Process.Pid, syscall.SIGKILL); _ = parent.Wait() })
	fixture.Await(t, "readiness", func() bool { return s.get(t, "/readyz") == "200 ready\n" })
	out, code := s.command(t, "upgrade")
	if want := "tiergate runs under runsv, which"; code != 1 || !strings.Contains(out, want) {
		t.Errorf("exit code %d, %s\nwant 1 and %q", code, out, want)
	}
}
