// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"testing"
	"time"
)

func TestFigures(t *testing.T) {
	f := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(Grouped(0), "0")
	f(Grouped(999), "999")
	f(Grouped(-1000), "-1,000")
	f(Grouped(-100), "-100")
	f(Grouped(1234567), "1,234,567")
	f(Count(1, "record"), "1 record")
	f(Count(1234, "record"), "1,234 records")
	f(First([]string{"a", "b", "c"}, 2, ", "), "a, b and 1 more")
	f(First([]string{"a", "b"}, 2, " "), "a b")
	f(Tally(map[string]int{"b": 1, "a": 2}), "2 a, 1 b")
	f(Bytes(uint64(1023)), "1023 B")
	f(Bytes(1536.0), "1.5 KiB")
	f(Bytes(512.0*1024*1024), "512 MiB")
	f(Duration(-time.Second), "0s")
	f(Duration(59*time.Second), "59s")
	f(Duration(61*time.Minute), "1h 1m")
	f(Duration(76*time.Hour), "3d 4h")
}
