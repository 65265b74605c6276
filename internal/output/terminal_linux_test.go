// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSizeOf(t *testing.T) {
	f := func(name string, window *unix.Winsize, want Size) {
		t.Helper()
		file, err := os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if window != nil {
			if err := unix.IoctlSetWinsize(int(file.Fd()), unix.TIOCSWINSZ, window); err != nil {
				t.Fatal(err)
			}
		}
		if got := SizeOf(file); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
	f("/dev/ptmx", &unix.Winsize{Col: 100, Row: 30}, Size{100, 30})
	f("/dev/ptmx", nil, Size{80, 24})
	f(os.DevNull, nil, Size{})
}
