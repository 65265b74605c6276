// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/input/textfile"
)

//go:embed scenarios/*.yaml
var builtin embed.FS // only read

// Scenarios returns the built-in scenarios, sorted by name.
func Scenarios() ([]*Scenario, error) {
	files, err := fs.Glob(builtin, "scenarios/*.yaml")
	if err != nil {
		return nil, err
	}
	var list []*Scenario
	for _, file := range files {
		text, err := builtin.ReadFile(file)
		if err != nil {
			return nil, err
		}
		s, err := Parse(path.Base(file), text)
		if err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b *Scenario) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// Open reads the scenario in a file. If there is no such file, it returns the built-in scenario of that name.
func Open(name string) (*Scenario, error) {
	text, err := textfile.Read(name, strictyaml.MaxSize)
	if err == nil {
		return Parse(name, text)
	}
	if !errors.Is(err, fs.ErrNotExist) || strings.ContainsAny(name, `/\`) || strings.HasSuffix(name, ".yaml") {
		return nil, err
	}
	return openBuiltin(name)
}

func openBuiltin(name string) (*Scenario, error) {
	text, err := builtin.ReadFile("scenarios/" + name + ".yaml")
	if err != nil {
		return nil, fmt.Errorf("unknown scenario %q: want a file, or a name that \"tiergate-loadtest scenarios\" lists", name)
	}
	s, err := Parse(name+".yaml", text)
	if err == nil && name == "quick" { // Its topics need uploads within a second, which only simulated brokers do.
		s.onBrokers = "quick-cluster"
		s.onGateway = "quick-gateway"
	}
	return s, err
}

// splitAddresses parses host:port,host:port.
func splitAddresses(s string) ([]string, error) {
	for _, a := range parse.List(s) {
		if _, _, err := parse.Address(a); err != nil { // the port is required, or a misspelt "sim" would be a host
			return nil, fmt.Errorf(`invalid cluster %q: want "real", "sim", or addresses host:port,host:port`, a)
		}
	}
	return parse.Brokers(s)
}
