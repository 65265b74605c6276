// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package loginconfig

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/config"
	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/program"
)

// Forwards is the flag for upstream.connect_to.
type Forwards struct {
	ConnectTo []string `placeholder:"FROM=TO" help:"Dial a broker at another address than it advertises, as for a port forward: kafka-0:9092=127.0.0.1:19092. May be repeated."`
}

// Mapping parses the flag. Its error has the exit code of an invalid command line.
func (f Forwards) Mapping() (config.ConnectTo, error) {
	mapping := config.ConnectTo{}
	for _, entry := range f.ConnectTo {
		var from, to config.HostPort
		advertised, dialed, _ := strings.Cut(entry, "=")
		var fromErr, toErr error
		from.Host, from.Port, fromErr = parse.Address(advertised)
		to.Host, to.Port, toErr = parse.Address(dialed)
		if fromErr != nil || toErr != nil {
			err := fmt.Errorf("invalid --connect-to %q: want HOST:PORT=HOST:PORT, the advertised address first", entry)
			return nil, &program.Exit{Code: program.ExitUsage, Err: err}
		}
		if mapping.Lookup(advertised) != advertised {
			err := fmt.Errorf("invalid --connect-to %q: %v is given twice", entry, from)
			return nil, &program.Exit{Code: program.ExitUsage, Err: err}
		}
		mapping[from] = to
	}
	return mapping, nil
}

// ConnectToKeys returns the lines of a configuration file, or "".
func ConnectToKeys(mapping config.ConnectTo) string {
	if len(mapping) == 0 {
		return ""
	}

	var lines []string
	for from, to := range mapping {
		lines = append(lines, fmt.Sprintf("    %s: %s\n", strictyaml.Quote(from.String()), strictyaml.Quote(to.String())))
	}
	slices.Sort(lines)
	return "  connect_to:\n" + strings.Join(lines, "")
}
