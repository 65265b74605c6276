// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"tiergate/upstream/login"
)

// reader has what stays the same when the files are read again.
type reader struct {
	Source
	flags     login.Login
	overrides properties
	// process is the broker's, or the one that Kafka's scripts would start here.
	process process
	note    func(string)
}

func (r *reader) readFlags() error {
	flags, text, err := r.Login.Login()
	if text != "" {
		r.note(text)
	}
	r.flags = flags
	return err
}

// Again reads the files again, as for a key store that was renewed. It prints no notes.
func (b *Broker) Again() (*Broker, error) {
	r := *b.reader
	r.note = func(string) {}
	if r.BrokerPID == 0 { // otherwise the files of the flags are out of reach
		if err := r.readFlags(); err != nil {
			return nil, err
		}
	}
	return r.read()
}

func (r *reader) read() (*Broker, error) {
	b := &Broker{ID: -1, File: r.origin(), TLS: r.flags.TLS, Client: r.flags, Names: r.Login.Names(), reader: r}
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
	if !r.hasSettings() {
		return b, b.readLogDirs()
	}
	config, err := r.readConfiguration()
	if err != nil {
		return nil, r.hinted(err)
	}
	if err := r.take(b, config); err != nil {
		return nil, fmt.Errorf("%s: %w", b.File, err)
	}
	return b, nil
}

func (r *reader) readConfiguration() (configuration, error) {
	if r.Image != "" {
		return images[r.Image](container{variables: environment(), file: r.File, root: r.imageRoot})
	}
	written, err := login.ReadUnresolved(r.File)
	return configuration{properties: written}, err
}

// take fills in a broker from its configuration.
func (r *reader) take(b *Broker, config configuration) error {
	if r.BrokerPID == 0 {
		if err := r.findProcess(config.properties, b.LogDirs); err != nil {
			return err
		}
	}
	s, err := r.settings(config)
	if err != nil {
		return err
	}
	b.Properties = s.properties
	b.settings = s
	b.configuredCluster = config.clusterID
	if err := b.take(s); err != nil {
		return err
	}
	if len(b.LogDirs) == 0 {
		b.LogDirs, err = r.logDirs(s)
		if err != nil {
			return err
		}
	}
	if err := r.takeNodeID(b); err != nil {
		return err
	}
	return r.takeLogin(b, s)
}

// settings applies the overrides to a configuration, and replaces its placeholders.
func (r *reader) settings(config configuration) (settings, error) {
	s, err := r.process.settings(config.properties, r.overrides)
	if err != nil {
		return settings{}, err
	}
	for key, fault := range config.faults {
		if s.properties[key] == config.properties[key] { // no override has replaced it
			s.faults[key] = fault
		}
	}
	s.jaasFile = config.jaasFile
	return s, s.replaceSecrets(r.SecretsDir)
}

// takeNodeID completes the node id from the log directories. It never derives one from a host name.
func (r *reader) takeNodeID(b *Broker) error {
	const advice = `If a shell command computes it from the pod's index, give --node-id with that index, ` +
		`and --node-id-offset with what the command adds`
	isGiven := b.ID >= 0
	if err := b.readLogDirs(); err != nil {
		return err
	}
	switch {
	case b.ID < 0 && r.Image != "":
		return errors.New("node.id is missing, and no log directory is formatted\n" + advice)
	case b.ID < 0:
		return errors.New("node.id is missing: is this the file of a broker? Otherwise give --node-id")
	case !isGiven && r.Image != "":
		r.note("Only meta.properties has the node id, so tiergate will not know it on a new volume. " + advice + ".")
	}
	return nil
}

// logDirs returns the log directories as absolute paths.
func (r *reader) logDirs(s settings) ([]string, error) {
	key := s.logDirsKey()
	if err := s.fault(key); err != nil {
		return nil, fmt.Errorf("%w\n--log-dir can replace it", err)
	}
	// Kafka's default is inside the broker's own container, unless a volume is mounted there. More likely, a shell
	// command sets the variable.
	if r.Image != "" && s.get(key) == "" {
		if _, err := os.Stat(defaultLogDir); err != nil {
			return nil, fmt.Errorf("log.dirs is missing, and Kafka's default %s does not exist here: give each log directory with --log-dir",
				defaultLogDir)
		}
	}
	var dirs []string
	for _, dir := range s.logDirs() {
		if !filepath.IsAbs(dir) && !r.ReadOnly {
			return nil, fmt.Errorf("%s has the relative path %q, and the broker's working directory is unknown: "+
				"give each log directory with --log-dir", key, dir)
		}
		path, err := filepath.Abs(dir)
		if err != nil {
			return nil, err
		}
		dirs = append(dirs, path)
	}
	return dirs, nil
}

// findProcess looks for the running broker: the process that has locked the log directories, or else one
// that was started with the file, and has other directories by its overrides or its working directory.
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
			running[pid] = p
			r.process = p
		}
	}
	if len(running) > 1 {
		return fmt.Errorf("the broker processes %v all use this file: choose one with --node-id or --log-dir",
			slices.Sorted(maps.Keys(running)))
	}
	return nil
}
