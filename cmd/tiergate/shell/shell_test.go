// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package shell

import (
	"os/exec"
	"strings"
	"testing"
)

func TestAShellGetsTheSameWords(t *testing.T) {
	words := []string{"plain", "", "it's; true", "$(echo x)", "*", "~", "[::1]:9092", "a b", "#", "{a,b}"}
	out, err := exec.Command("sh", "-c", "printf '%s|' "+Line(words...)).Output()
	if want := strings.Join(words, "|") + "|"; err != nil || string(out) != want {
		t.Errorf("got %q, %v; want %q", out, err, want)
	}
}

func TestControlCharactersAreNotPrinted(t *testing.T) {
	if got := Line("a\x1b", "b\n"); strings.ContainsAny(got, "\x1b\n") {
		t.Errorf("got %q", got)
	}
}
