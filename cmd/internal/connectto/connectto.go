// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package connectto has the flag --connect-to, which is the key upstream.connect_to on a command line.
package connectto

import (
	"fmt"
	"strings"

	"tiergate/config"
	"tiergate/internal/input/parse"
	"tiergate/internal/program"
)

// Flag is embedded in a command.
type Flag struct {
	ConnectTo []string `placeholder:"FROM=TO" help:"Dial a broker at another address than it advertises, as for a port forward: kafka-0:9092=127.0.0.1:19092. May be repeated."`
}

// Mapping parses the flag. Its error has the exit code of an invalid command line.
func (f Flag) Mapping() (config.ConnectTo, error) {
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
