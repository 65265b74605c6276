// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/upstream/login"
)

// mainClass is that of a broker.
const mainClass = "kafka.Kafka"

// defaultLogDir is Kafka's default of log.dir.
const defaultLogDir = "/tmp/kafka-logs"

// process is what a broker's process adds to its file.
type process struct {
	// pid is 0 if the broker does not run.
	pid       int
	java      login.Java
	overrides properties
}

// splitCommand returns the parts of a broker's command line. Source: kafka.Kafka.getPropsFromArgs.
func splitCommand(words []string) (options []string, file string, overrides properties) {
	options, overrides = words, properties{}
	if i := slices.Index(words, mainClass); i >= 0 && i+1 < len(words) {
		options, file = words[:i], words[i+1]
	}
	for i, word := range words {
		setting, ok := strings.CutPrefix(word, "--override=")
		if word == "--override" && i+1 < len(words) {
			setting, ok = words[i+1], true
		}
		key, value, _ := strings.Cut(setting, "=")
		if ok {
			overrides[key] = value
		}
	}
	return options, file, overrides
}

// settings are the properties that a process has.
type settings struct {
	properties
	// faults say why a key's variable has no value.
	faults map[string]error
	// dir is the working directory, or empty if that is unknown.
	dir string
	// jaasFile is the JAAS file that the broker's image passes to Java, or empty.
	jaasFile string
}

// settings returns those of a file, with the process's overrides, and then with more.
func (p process) settings(written, more properties) (s settings, err error) {
	all := maps.Clone(written)
	maps.Copy(all, p.overrides)
	maps.Copy(all, more)
	s.dir = p.java.Dir
	s.properties, s.faults, err = p.java.Resolve(all)
	return s, err
}

// fault returns that of the first key that has one.
func (s settings) fault(keys ...string) (err error) {
	for _, key := range keys {
		err = cmp.Or(err, s.faults[key])
	}
	return err
}

// listenerFault returns the first fault among the keys with a prefix, as they apply to a listener.
func (s settings) listenerFault(listener, prefix string) error {
	var keys []string
	for _, rest := range slices.Sorted(maps.Keys(s.forListener(listener).below(prefix))) {
		key := listenerPrefix(listener) + prefix + rest
		if _, isOwn := s.properties[key]; !isOwn {
			key = prefix + rest
		}
		keys = append(keys, key)
	}
	return s.fault(keys...)
}

func (s settings) logDirsKey() string {
	if s.get("log.dirs") == "" {
		return "log.dir"
	}
	return "log.dirs"
}

// logDirs are relative only if the working directory is unknown.
func (s settings) logDirs() []string {
	dirs := parse.List(cmp.Or(s.get(s.logDirsKey()), defaultLogDir))
	for i, dir := range dirs {
		if !filepath.IsAbs(dir) {
			dirs[i] = filepath.Join(s.dir, dir)
		}
	}
	return dirs
}

func (s settings) absoluteLogDirs() []string {
	return slices.DeleteFunc(s.logDirs(), func(dir string) bool { return !filepath.IsAbs(dir) })
}
