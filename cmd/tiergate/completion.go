// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"embed"
	"strings"
	"text/template"

	"github.com/alecthomas/kong"
)

//go:embed completion
var scripts embed.FS

// completedCommand is what the templates see of a command.
type completedCommand struct {
	Name, Help string
	Flags      []completedFlag
	// Words are the values of its argument, if only some are valid.
	Words []string
}

type completedFlag struct {
	Name, Help string
	// Value is what the flag is followed by, such as FILE; empty for a switch.
	Value string
}

// completionScript returns the script that completes commands and flags in a shell: bash, zsh or
// fish. Values of flags are completed as file names.
func completionScript(app *kong.Application, shell string) (string, error) {
	quote := strings.NewReplacer("'", "", "[", "(", "]", ")", ":", " -")
	scripts, err := template.New("").Funcs(template.FuncMap{"quote": quote.Replace, "join": strings.Join}).ParseFS(scripts, "completion/*")
	if err != nil {
		return "", err
	}
	var commands []completedCommand
	for _, node := range app.Leaves(true) {
		c := completedCommand{Name: node.Name, Help: node.Help}
		for _, group := range node.AllFlags(true) {
			for _, f := range group {
				o := completedFlag{Name: f.Name, Help: f.Help}
				if !f.IsBool() {
					o.Value = f.FormatPlaceHolder()
				}
				c.Flags = append(c.Flags, o)
			}
		}
		for _, p := range node.Positional {
			c.Words = append(c.Words, p.EnumSlice()...)
		}
		commands = append(commands, c)
	}
	var script strings.Builder
	err = scripts.ExecuteTemplate(&script, shell, struct {
		Name     string
		Commands []completedCommand
	}{app.Name, commands})
	return script.String(), err
}
