// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package strictyaml reads configurations and scenarios: YAML into tagged structs. An unknown key,
// a duplicate key and an invalid value are faults. All faults of a file are collected, each with
// its position; yaml.Unmarshal would stop at the first.
//
// The type of a field decides how a value is read, not its quotes: "1000" is a number and 42 is
// a name. Values can have variables. Anchors, aliases and merge keys work.
package strictyaml

import (
	"reflect"

	"go.yaml.in/yaml/v4"

	"tiergate/internal/input/textfile"
)

// MaxSize bounds the bytes of a file. Like the limits below, it also applies to what aliases stand for.
const MaxSize textfile.MiB = 4

// A configuration with 10,000 nodes has about 1 MiB and 80,000 values, at a depth of 7.
const (
	maxValues = 500_000
	maxDepth  = 64
	// maxFaults bounds the faults that are listed.
	maxFaults = 100
)

// Node is a value in a file.
type Node = yaml.Node

// Schema is what a kind of file adds to the tags of its structs. Only Empty and Scalar are
// required. A target is a pointer to a field. A field with the tag expand:"no" has no variables.
type Schema struct {
	// Empty is what an empty file lacks, as it follows "want ".
	Empty string
	// Scalar returns how a target is read from text. It returns nil if the target's Go kind is enough to decide that.
	Scalar func(target any) *Scalar
	// Synonym returns the text that a word stands for at a path, or else that word.
	Synonym func(path, text string) string
	// Custom reads a value of a special form, such as a mapping whose keys the user chooses, and reports whether it did.
	Custom func(path string, n *Node, target any) bool
	// Wanted returns the accepted form of a list or a mapping. It returns "" if the target's Go kind is enough to
	// describe it.
	Wanted func(target any) string
	// Defaults sets the defaults of an element of a list, or of a block that is optional.
	Defaults func(block reflect.Value)
	// Check is called for each struct that was read.
	Check func(path string, block reflect.Value)
	// Secret reports whether faults must not quote the value at a path.
	Secret func(path string) bool
	// Successors has the key that replaces each removed key, where the nearest spelling would be another key.
	Successors map[string]string
	// Keys returns the paths of all keys, to suggest the place of a key that is in the wrong block.
	Keys func() []string
}

// Decoder reads one file, and has its faults and its paths.
type Decoder struct {
	// Places is the position of each path in the file.
	Places map[string]Place
	// Faulty are the paths of invalid values. They are reported already, and faults that
	// follow from them are not reported.
	Faulty map[string]bool
	// Off are the paths of optional blocks that the file switches off with false. Otherwise they count as missing.
	Off map[string]bool
	// Texts is the text of each scalar value, by path, with its variables replaced.
	Texts map[string]string

	schema Schema
	file   string
	source string
	// switches are the paths of the blocks that are on if the file has them.
	switches map[string]bool
	// literal is set while a field without variables is read.
	literal bool
	// expanded are the values that have variables, by path, and expandedBytes their size.
	expanded      map[string]expansion
	expandedBytes int64
	splitItems    int // values between commas
	faults, notes []Fault
	dropped       int // faults beyond maxFaults
}

// NewDecoder returns a decoder whose faults begin with the name of the file.
func NewDecoder(file string, schema Schema) *Decoder {
	return &Decoder{
		Places: map[string]Place{}, Faulty: map[string]bool{}, Off: map[string]bool{}, Texts: map[string]string{},
		schema: schema, file: file, expanded: map[string]expansion{}, switches: map[string]bool{},
	}
}

// Source returns the text that was decoded: in UTF-8, with LF, and with variables as the file has them.
func (d *Decoder) Source() string { return d.source }

// Decode fills the struct that into points to. It returns false if the file as a whole is invalid,
// so that further checks make no sense. Err has the faults.
func (d *Decoder) Decode(content []byte, into any) bool {
	if root := d.document(content); root != nil {
		d.Value("", root, into)
		return !d.Faulty[""]
	}
	return false
}
