// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/shell"
	"tiergate/config"
	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// Source is where a command gets its configuration: from a file, or from the cluster.
type Source struct {
	// File may be "-", for Stdin.
	File  string
	Stdin io.Reader
	Flags
	Ports
	Features
	// KeptPorts has the port that the previous process gave to each node id, if there is no File.
	KeptPorts map[int32]int
}

// NewSource returns the source of a command line, which has a file as flag or as argument, or brokers.
func NewSource(flag, argument string, cluster Flags, at Ports, features Features) (Source, error) {
	s := Source{File: cmp.Or(flag, argument), Stdin: os.Stdin, Flags: cluster, Ports: at, Features: features}
	switch {
	case flag != "" && argument != "":
		return s, fmt.Errorf("two configurations, %q and %q: want one", flag, argument)
	case s.File == "" && len(s.BootstrapServers) == 0:
		return s, errors.New("want a configuration (--config FILE) or brokers (--bootstrap-servers HOST:PORT)")
	case s.File != "" && s.ShareIdentity:
		return s, errors.New("--share-identity works only with --bootstrap-servers: in a configuration file, set upstream.tls.share_identity: true")
	case s.File != "" && (len(s.BootstrapServers) > 0 || len(s.ConnectTo) > 0 || cluster.Flags != login.Flags{} || at != Ports{}):
		return s, errors.New("a configuration file already sets the brokers, TLS, SASL and ports: use either the file or the flags")
	case s.File != "" && s.NoMonitor:
		return s, errors.New("--no-monitor works only with --bootstrap-servers: in a configuration file, remove the key monitor")
	case s.File != "" && s.WithoutRead:
		return s, errors.New("--without-read works only with --bootstrap-servers: in a configuration file, set monitor.without_read: true")
	case s.File != "" && s.AnyListOffsetsVersion:
		return s, errors.New("--any-list-offsets-version works only with --bootstrap-servers: in a configuration file, any_list_offsets_version is true by default")
	}
	return s, nil
}

// Loaded is the configuration of a source.
type Loaded struct {
	*config.Config
	// Login is set only if the configuration cannot express the login.
	Login login.Login
	// Names are the names of the login flags, for errors. They are empty if the source is a file.
	Names login.Names
	// Again returns the configuration for a reload. It does not discover the cluster again, because ports must not move
	// to other brokers.
	Again func() (*config.Config, error)
	// NodePorts has the port of each node id. It is nil for a file.
	NodePorts map[int32]int
	// cluster is nil for a file.
	cluster *Cluster
}

// Load reads the file, or discovers the cluster. Notes on the flags are written to notes.
func (s Source) Load(ctx context.Context, software string, notes io.Writer) (l Loaded, err error) {
	switch s.File {
	case "":
		cluster, err := Discover(ctx, s.Flags, s.Features, software, notes)
		if err != nil {
			return l, err
		}
		cluster.keptPorts = s.KeptPorts
		l.cluster = cluster
		l.Names = s.Names()
		if l.NodePorts, err = cluster.nodePorts(s.Ports); err != nil {
			return l, err
		}
		l.Config, l.Login, err = cluster.Config(s.Ports)
		l.Again = func() (*config.Config, error) { return cluster.config(s.Ports, l.Login) }
		return l, err
	case "-":
		l.Again = func() (*config.Config, error) { return nil, ErrStdin }
		l.Config, err = program.Read(ctx, func() (*config.Config, error) { return read(s.Stdin) })
		return l, err
	}
	l.Again = func() (*config.Config, error) { return config.Load(s.File) }
	l.Config, err = program.Read(ctx, l.Again)
	if errors.Is(err, fs.ErrNotExist) && IsBrokers(s.File) {
		err = fmt.Errorf("%w\n%s", err, BrokersHint(s.File))
	}
	return l, err
}

// IsBrokers reports whether an argument looks like the value of -b.
func IsBrokers(argument string) bool {
	_, err := parse.Brokers(argument)
	return err == nil && strings.Contains(argument, ":") && !strings.HasPrefix(argument, "-")
}

// BrokersHint is for brokers that were given without their flag.
func BrokersHint(argument string) string {
	return "To name brokers, put -b in front of them: -b " + shell.Line(argument)
}

// LoadForCheck is Load for a command that opens no port. A configuration that is generated from flags then has no
// monitor and no ports, so the brokers may be at any address, for example that of another tiergate.
func (s Source) LoadForCheck(ctx context.Context, software string, notes io.Writer) (l Loaded, err error) {
	if s.File != "" {
		return s.Load(ctx, software, notes)
	}
	cluster, err := s.Discover(ctx, software, notes)
	if err != nil {
		return l, err
	}
	l.Names = s.Names()
	l.Config, l.Login, err = cluster.withoutPorts(s.Ports)
	return l, err
}

// ErrStdin refuses a reload or an upgrade.
var ErrStdin = errors.New("the configuration was read from standard input, so it cannot be read again: restart tiergate, with a file")

func read(stdin io.Reader) (*config.Config, error) {
	text, err := io.ReadAll(io.LimitReader(stdin, int64(strictyaml.MaxSize)<<20+1))
	if err = cmp.Or(err, strictyaml.MaxSize.Check(int64(len(text)))); err != nil {
		return nil, fmt.Errorf("cannot read the configuration: standard input: %w", err)
	}
	return config.Parse("standard input", text)
}

// Announce applies to a configuration that was generated from flags. It warns if the Login is insecure. It returns a
// writer for the map of addresses that also tells where clients connect.
func (l Loaded) Announce(out, warnings io.Writer) io.Writer {
	for _, text := range l.Insecure() {
		fmt.Fprintln(warnings, "INSECURE:", text)
	}
	return footed{out, fmt.Sprintf("\nClients connect to %v, until Ctrl-C.\nStatus: http://%v/status\n%s",
		l.Listeners[0].Bootstrap, l.Admin.Address, l.cluster.clientHelp(l.Listeners[0].Bootstrap.String()))}
}

// footed writes a text after each write.
type footed struct {
	to     io.Writer
	footer string
}

func (f footed) Write(text []byte) (int, error) {
	n, err := f.to.Write(append(slices.Clip(text), f.footer...))
	return min(n, len(text)), err
}
