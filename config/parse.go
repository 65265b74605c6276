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
func Load(path string) (*Config, error) {
	path = textfile.Resolve("", path)
	data, err := textfile.Read(path, strictyaml.MaxSize)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	return Parse(path, data)
}

// Parse checks data and the files that it names, and returns the configuration with every default filled in. Each fault
// begins with the name in file. File names in data are relative to the directory of that file. The error is an *Error.
func Parse(file string, data []byte) (*Config, error) {
	d := newDecoder(file, filepath.Dir(file))
	c := Defaults()
	if d.Decode(data, &c) {
		d.validate(&c)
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
