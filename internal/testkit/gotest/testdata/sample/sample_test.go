// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package sample has tests that end in every way, for the tests of gotest.
package sample

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestPasses(t *testing.T) { t.Attr("result", "7 comparisons") }

func TestSkips(t *testing.T) { t.Skip("needs a privilege") }

func TestFails(t *testing.T) {
	t.Run("sub", func(t *testing.T) {
		t.Cleanup(func() { t.Log("log of a broker" + strings.Repeat("\nINFO", 100)) })
		fmt.Print(strings.Repeat("progress\n", 100))
		t.Fatal("got 1, want 2")
	})
}

func TestFailsOften(t *testing.T) {
	for i := range 30 {
		t.Run(fmt.Sprint(i), func(t *testing.T) { t.Error("wrong") })
	}
}

func TestPanics(*testing.T) { panic("out of range") }

func TestHangs(*testing.T) { select {} }

func TestExits(*testing.T) {
	fmt.Println("no java in PATH")
	os.Exit(1)
}
