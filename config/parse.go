// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"fmt"
	"path/filepath"
	"slices"

	"tiergate/internal/input/strictyaml"
	"tiergate/internal/input/textfile"
)

// Load reads and checks the file at path. Its error is an *Error if the file can be read but
// is invalid.
func Load(path string) (*Config, error) { return load(path, (*decoder).validate) }

// LoadUpstreams is Load for a command that only connects to the brokers. Its user may lack the keys of the listeners,
// so only the block upstream of each cluster is checked and returned, without client_identity.
func LoadUpstreams(path string) ([]NamedCluster, error) {
	c, err := load(path, (*decoder).upstreams)
	if err != nil {
		return nil, err
	}
	var all []NamedCluster
	for _, of := range c.All() {
		if t := of.Upstream.TLS; t != nil {
			t.ClientIdentity = nil
		}
		all = append(all, NamedCluster{Name: of.Name, Upstream: of.Upstream, Monitor: of.Monitor})
	}
	return all, nil
}

// LoadAdminAddress returns admin.address. It reads none of the files and secrets that the configuration names.
func LoadAdminAddress(path string) (HostPort, error) {
	c, err := load(path, func(*decoder, *Config) {})
	if err != nil {
		return HostPort{}, err
	}
	return c.Admin.Address, nil
}

func load(path string, validate func(*decoder, *Config)) (*Config, error) {
	path = textfile.Resolve("", path)
	data, err := textfile.Read(path, strictyaml.MaxSize)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	return decode(path, data, validate)
}

// Parse checks data and the files that it names, and returns the configuration with every default filled in. Each fault
// begins with the name in file. File names in data are relative to the directory of that file. The error is an *Error.
func Parse(file string, data []byte) (*Config, error) { return decode(file, data, (*decoder).validate) }

func decode(file string, data []byte, validate func(*decoder, *Config)) (*Config, error) {
	d := newDecoder(file, filepath.Dir(file))
	c := Defaults()
	if d.Decode(data, &c) {
		validate(d, &c)
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	c.notes = d.Notes()
	c.spellings = d.Spellings()
	c.plaintext = d.plaintextClusters(&c)
	return &c, nil
}

// Notes returns remarks on keys that work but should be changed, such as old spellings. Each has
// the form of a fault.
func (c *Config) Notes() []string { return slices.Clone(c.notes) }
