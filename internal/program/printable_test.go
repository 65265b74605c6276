// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package program

import (
	"errors"
	"strings"
	"testing"
)

// The error of a command keeps its lines and its ordinary text, and has no other control character.
func TestErrorsStayText(t *testing.T) {
	err := errors.New("dial k\x1b[2J\r\x9b\u009b: \"é\\\"\nsecond line")
	for _, err := range []error{err, &Exit{Code: ExitIncomplete, Err: err}} {
		var out strings.Builder
		Program{Name: "p"}.exitCode(err, &out)
		if want := `p: dial k\x1b[2J\r\x9b\u009b: "é\"` + "\nsecond line\n"; out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}
