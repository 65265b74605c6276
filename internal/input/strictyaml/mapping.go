// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Entry is one key of a mapping with its value.
type Entry struct {
	Key string
	At  Place
	// KeyNode is for a key that is a value itself, such as an address.
	KeyNode, Value *Node
}

// Entries returns the keys of a mapping in order, each once, followed by those that its merge keys
// add. pathOf names the path of a key.
func (d *Decoder) Entries(path string, mapping *Node, pathOf func(path, key string) string) []Entry {
	var list []Entry
	var merged []*Node
	lines := map[string]int{}
	for pair := range slices.Chunk(resolve(mapping).Content, 2) {
		key, value := resolve(pair[0]), pair[1]
		e := Entry{Key: textOf(key), At: PlaceOf(pair[0]), KeyNode: pair[0], Value: value}
		switch line, duplicate := lines[e.Key]; {
		case key.Kind != yaml.ScalarNode:
			d.FaultAt(e.At, path, "invalid key: want plain text")
		case key.Tag == "!!merge" && resolve(value).Kind == yaml.SequenceNode:
			merged = append(merged, resolve(value).Content...)
		case key.Tag == "!!merge":
			merged = append(merged, value)
		case duplicate:
			d.FaultAt(e.At, pathOf(path, e.Key), "duplicate key, first on line %d: remove one of them", line)
		default:
			list = append(list, e)
			lines[e.Key] = e.At.Line
		}
	}
	for _, other := range merged {
		if !IsMapping(other) {
			d.FaultAt(PlaceOf(other), path, "invalid value of <<: want a mapping or a list of mappings, e.g. *defaults")
			continue
		}
		for _, e := range d.Entries(path, other, pathOf) {
			if _, overridden := lines[e.Key]; !overridden {
				list = append(list, e)
				lines[e.Key] = e.At.Line
			}
		}
	}
	return list
}

// block reads a mapping into a struct.
func (d *Decoder) block(path string, n *Node, into reflect.Value) {
	fields := FieldsOf(into.Type())
	names := Names(fields)
	var unknown []Entry
	for _, e := range d.Entries(path, n, Join) {
		if i := slices.Index(names, e.Key); i >= 0 {
			index := fields[i].Index
			d.literal = into.Type().FieldByIndex(index).Tag.Get("expand") == "no"
			d.Value(Join(path, e.Key), e.Value, into.FieldByIndex(index).Addr().Interface())
			d.literal = false
		} else if path != "" || !strings.HasPrefix(e.Key, "x-") { // a place for anchors, as in Compose files
			unknown = append(unknown, e)
		}
	}
	for _, e := range unknown {
		d.unknown(path, e, names)
	}
	if d.schema.Check != nil {
		d.schema.Check(path, into)
	}
}

// unknown reports a key that is not known at path, with a suggestion. A key that was misspelt does
// not count as missing.
func (d *Decoder) unknown(path string, e Entry, known []string) {
	key := Join(path, e.Key)
	if len(d.faults) == maxFaults { // the search for a suggestion would be in vain
		d.dropped++
		return
	}
	if strings.ContainsAny(e.Key, " =") && d.includesValue(e.Key) {
		d.FaultAt(e.At, path, "%v", errSeparator)
		return
	}
	if successor := d.schema.Successors[e.Key]; slices.Contains(known, successor) {
		d.FaultAt(e.At, key, "this key was renamed: write %q instead", successor)
		return
	}
	if meant := Nearest(e.Key, known); meant != "" {
		if d.Missing(Join(path, meant)) {
			d.Faulty[Join(path, meant)] = true
		}
		d.FaultAt(e.At, key, "unknown key: did you mean %q?", meant)
		return
	}
	switch elsewhere := d.elsewhere(e.Key); {
	case d.switches[path] && (e.Key == "enabled" || e.Key == "enable"):
		d.FaultAt(e.At, key, "unknown key: the block itself turns this on; remove the key, or remove the whole block to turn it off")
	case strings.Contains(e.Key, ".") && slices.Contains(elsewhere, strconv.Quote(key)):
		d.FaultAt(e.At, key, "a key has no dots: want a block for each part, %s: ...%s",
			strings.ReplaceAll(e.Key, ".", ": {"), strings.Repeat("}", strings.Count(e.Key, ".")))
	case slices.Contains(elsewhere, strconv.Quote(e.Key)):
		others := slices.DeleteFunc(elsewhere, func(path string) bool { return path == strconv.Quote(e.Key) })
		d.FaultAt(e.At, key, "unknown key here: did you mean %s?",
			strings.Join(append([]string{fmt.Sprintf("%q at the top level, without indentation", e.Key)}, others...), ", or "))
	case len(elsewhere) > 0:
		d.FaultAt(e.At, key, "unknown key here: did you mean %s?", strings.Join(elsewhere, " or "))
	case path == "" && e.Value.Anchor != "":
		d.FaultAt(e.At, key, "unknown key: a key that only defines an anchor must begin with x-")
	default:
		d.FaultAt(e.At, key, "unknown key: want one of %s", strings.Join(known, ", "))
	}
}

// firstWord is the word at the start of a text that may be a mistyped key with its value.
var firstWord = regexp.MustCompile(`^-? *(\w+)[ \t:=]`)

// includesValue reports whether a text is a known key and its value, which can be a secret that no fault may quote.
func (d *Decoder) includesValue(text string) bool {
	m := firstWord.FindStringSubmatch(text)
	return m != nil && (strings.Contains(text, "=") || len(d.elsewhere(m[1])) > 0)
}

// elsewhere returns the quoted paths of the keys and blocks of a name.
func (d *Decoder) elsewhere(name string) []string {
	if d.schema.Keys == nil {
		return nil
	}
	var paths []string
	for _, known := range d.schema.Keys() {
		if i := strings.Index("."+known+".", "."+name+"."); i >= 0 {
			paths = append(paths, strconv.Quote(known[:i+len(name)]))
		}
	}
	return slices.Compact(paths)
}
