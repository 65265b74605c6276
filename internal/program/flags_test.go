// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package program

import (
	"fmt"
	"testing"
	"time"

	"github.com/alecthomas/kong"
)

func TestDurationFlags(t *testing.T) {
	for arg, want := range map[string]string{
		"--every=1d":   "24h0m0s",
		"--every=30 s": "30s",
		"--every=5000": `--every: invalid duration "5000": missing unit; want a value with a unit, e.g. 500ms, 10s or 5m`,
	} {
		var flags struct {
			Every time.Duration `default:"1s"`
		}
		_, err := kong.Must(&flags, flagTypes()).Parse([]string{arg})
		got := fmt.Sprint(err)
		if err == nil {
			got = flags.Every.String()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", arg, got, want)
		}
	}
}
