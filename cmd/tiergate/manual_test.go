// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"testing"

	"github.com/alecthomas/kong"
)

// sample has what the generators treat differently.
type sample struct {
	Run struct {
		Config string `required:"" placeholder:"FILE" help:"Where [and] what: 'all'."`
		DryRun bool   `help:"Do nothing."`
	} `cmd:"" help:"Run it."`
	Show struct {
		What string `arg:"" enum:"big,small"`
	} `cmd:"" help:"Show one."`
	Secret struct{} `cmd:"" hidden:""`
}

func TestPageAndScripts(t *testing.T) {
	parser, err := kong.New(&sample{}, kong.Name("tool"), kong.Description("Does much. And more.\n\n.dots \\ and\n\n    code -x\n    'more'"))
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{"page": manualPage(parser.Model, "v1")}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		if texts[shell], err = completionScript(parser.Model, shell); err != nil {
			t.Fatal(err)
		}
	}
	for name, got := range texts {
		file := "testdata/manual/" + name
		if *update {
			if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile(file); err != nil || got != string(want) {
			t.Errorf("%s: got\n%s\nwant\n%s (%v)", name, got, want, err)
		}
	}
}
