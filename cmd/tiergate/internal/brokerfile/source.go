// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package brokerfile reads what the broker of this machine is from its own files: its id, its log folders, and how it
// connects to other brokers. The files mean what they mean to that broker: if it runs, its process has
// the working folder, the variables, the -D options and the overrides.
package brokerfile

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// Flags replace what the broker's file says.
type Flags struct {
	NodeID    *int32   `name:"node-id" placeholder:"ID" help:"The broker's node.id."`
	LogDir    []string `placeholder:"DIR" help:"Its log.dirs; may be repeated. The process that has locked one is the broker."`
	Override  []string `sep:"none" placeholder:"KEY=VALUE" help:"A property that the broker gets with --override; may be repeated. Default: those of the running broker."`
	JAASFile  string   `name:"jaas-file" placeholder:"FILE" help:"Its JAAS file with the section KafkaServer. Default: that of the running broker, or of KAFKA_OPTS."`
	BrokerPID int      `name:"broker-pid" placeholder:"PID" help:"Read the broker's files and variables as this process sees them, for a broker in another container."`
}

// Source is what a command line says of the broker.
type Source struct {
	// File is its server.properties, or empty.
	File string
	Flags
	Login login.Flags
	// ReadOnly says that the command writes nothing to the log folders. Only then may a relative
	// log.dirs of a stopped broker start in this process's working folder.
	ReadOnly bool
}

// reader has what stays the same when the files are read again.
type reader struct {
	Source
	flags     login.Login
	overrides properties
	// process is the broker's, or that which Kafka's scripts would start here.
	process process
	note    func(string)
}

// Read returns the broker. With BrokerPID it changes what paths mean to this process, so other files are
// read first. It can wait for a pipe or a file server: see program.Read.
func (o *Source) Read(note func(string)) (*Broker, error) {
	r := &reader{Source: *o, overrides: properties{}, process: process{java: login.JavaOfTools()}, note: note}
	for i, setting := range o.Override {
		key, value, ok := strings.Cut(setting, "=")
		switch {
		case !ok || key == "":
			return nil, usage(fmt.Errorf("invalid --override, number %d: want KEY=VALUE", i+1)) // it may be a secret
		case o.File == "":
			return nil, usage(errors.New("--override needs the broker's file"))
		}
		r.overrides[key] = value
	}
	if err := r.readFlags(); err != nil {
		return nil, err
	}
	if o.BrokerPID != 0 {
		if s := r.flags.SASL; s != nil && s.Password != nil {
			password, err := s.Password()
			s.Password = func() (string, error) { return password, err }
		}
		var err error
		if r.process, err = enter(o.BrokerPID); err != nil {
			return nil, err
		}
	}
	return r.read()
}

func usage(err error) error { return &program.Exit{Code: program.ExitUsage, Err: err} }

func (r *reader) readFlags() (err error) {
	var text string
	if r.flags, text, err = r.Login.Login(); text != "" {
		r.note(text)
	}
	return err
}

// Again reads the files again, as for a key store that was renewed. It prints no notes.
func (b *Broker) Again() (*Broker, error) {
	r := *b.reader
	r.note = func(string) {}
	if r.BrokerPID == 0 { // else the files of the flags are out of reach
		if err := r.readFlags(); err != nil {
			return nil, err
		}
	}
	return r.read()
}

func (r *reader) read() (*Broker, error) {
	b := &Broker{ID: -1, File: r.File, TLS: r.flags.TLS, Client: r.flags, Names: r.Login.Names(), reader: r}
	if r.NodeID != nil {
		b.ID = *r.NodeID
	}
	for _, dir := range r.LogDir {
		path, err := filepath.Abs(dir)
		if err != nil {
			return nil, fmt.Errorf("--log-dir: %w", err)
		}
		b.LogDirs = append(b.LogDirs, path)
	}
	if r.File == "" {
		return b, b.readLogDirs()
	}
	written, err := login.ReadUnresolved(r.File)
	if err != nil {
		return nil, r.hinted(err)
	}
	if err := r.take(b, written); err != nil {
		return nil, fmt.Errorf("%s: %w", r.File, err)
	}
	return b, nil
}

// take fills in a broker from the properties as they are written in its file.
func (r *reader) take(b *Broker, written properties) error {
	if r.BrokerPID == 0 {
		if err := r.findProcess(written, b.LogDirs); err != nil {
			return err
		}
	}
	s, err := r.process.settings(written, r.overrides)
	if err != nil {
		return err
	}
	b.Properties = s.properties
	if err := b.take(s); err != nil {
		return err
	}
	if len(b.LogDirs) == 0 {
		if b.LogDirs, err = r.logDirs(s); err != nil {
			return err
		}
	}
	if err := b.readLogDirs(); err != nil {
		return err
	}
	if b.ID < 0 {
		return errors.New("node.id is missing: is this the file of a broker? Otherwise give --node-id")
	}
	return r.takeLogin(b, s.properties)
}

// logDirs returns the log folders as absolute paths.
func (r *reader) logDirs(s settings) (dirs []string, err error) {
	if err := s.fault(s.logDirsKey()); err != nil {
		return nil, fmt.Errorf("%w\n--log-dir can replace it", err)
	}
	for _, dir := range s.logDirs() {
		if !filepath.IsAbs(dir) && !r.ReadOnly {
			return nil, fmt.Errorf("%s has the relative path %q, and the broker's working folder is unknown: give each log folder with --log-dir", s.logDirsKey(), dir)
		}
		if dir, err = filepath.Abs(dir); err != nil {
			return nil, err
		}
		dirs = append(dirs, dir)
	}
	return dirs, nil
}

// findProcess looks for the running broker: the process that has locked the log folders, or else one
// that was started with the file, and has other folders by its overrides or its working folder.
func (r *reader) findProcess(written properties, named []string) error {
	own, err := r.process.settings(written, r.overrides)
	if err != nil {
		return err
	}
	dirs := named
	if len(dirs) == 0 {
		dirs = own.absoluteLogDirs()
	}
	chosen := len(named) > 0 || r.overrides.get("log.dirs") != "" || r.overrides.get("log.dir") != ""
	wanted := r.overrides.nodeID()
	if r.NodeID != nil {
		wanted = strconv.Itoa(int(*r.NodeID))
	}
	if pid, _ := LockHolder(dirs); pid > 0 {
		if p, err := processOf(pid); err == nil { // else it has just ended
			r.process = p
			if s, _ := p.settings(written, nil); wanted == "" || s.nodeID() == "" || s.nodeID() == wanted {
				return nil
			}
		}
	}
	if chosen {
		return nil
	}
	running := map[int]process{}
	for _, p := range startedWith(r.File) {
		s, _ := p.settings(written, nil)
		if pid, _ := LockHolder(s.absoluteLogDirs()); pid == p.pid && (wanted == "" || s.nodeID() == wanted) {
			running[pid], r.process = p, p
		}
	}
	if len(running) > 1 {
		return fmt.Errorf("the processes %v are brokers with this file: choose one with --node-id or --log-dir", slices.Sorted(maps.Keys(running)))
	}
	return nil
}
