// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"tiergate/cmd/tiergate/server/gateway"
	"tiergate/test/kit/fixture"
)

// A SIGHUP during the start causes a reload afterwards: the file may have changed since it was read.
// The configuration is a FIFO, so the signal arrives while the process reads it.
func TestReloadSignalDuringTheStart(t *testing.T) {
	s := newServing(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(s.file())
	must(err)
	must(os.Rename(s.file(), s.file()+".next"))
	must(syscall.Mkfifo(s.file(), 0o600))
	s.launch(t)
	var fifo *os.File
	fixture.Await(t, "a reader of the configuration", func() bool {
		fifo, err = os.OpenFile(s.file(), os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return err == nil
	})
	must(os.Rename(s.file()+".next", s.file()))
	must(s.cmd.Process.Signal(gateway.SignalReload))
	_, err = fifo.Write(text)
	must(err)
	must(fifo.Close())
	fixture.Await(t, "a reload", func() bool {
		select {
		case <-s.exited:
			t.Fatalf("the process has ended: %v", s.cmd.ProcessState)
		default:
		}
		return strings.Contains(s.log.String(), "the configuration was reloaded")
	})
	session(t, s.bootstrap)
}
