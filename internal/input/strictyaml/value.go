// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"tiergate/internal/input/parse"
)

// Value reads a node into what target points to.
func (d *Decoder) Value(path string, n *Node, target any) {
	d.Places[path] = PlaceOf(n)
	n = resolve(n)
	into := reflect.ValueOf(target).Elem()
	switch scalar := d.scalarOf(target); {
	case into.Kind() == reflect.Pointer:
		d.optional(path, n, into)
	case isNull(n):
		if into.Kind() != reflect.Struct || scalar != nil || path == "" { // else a section whose keys are all commented out
			d.Fault(path, "missing value: want %s, or remove the key", d.wanted(target))
		}
	case n.Style&yaml.TaggedStyle != 0 && !slices.Contains([]string{"!!str", "!!int", "!!float", "!!bool", "!!seq", "!!map"}, n.Tag):
		d.Fault(path, "tags are not supported, and text that begins with ! needs quotes: want %s", d.wanted(target))
	case scalar != nil && n.Kind == yaml.ScalarNode:
		if text, ok := d.expand(path, n); ok {
			d.set(path, text, scalar)
		}
	case d.schema.Custom != nil && d.schema.Custom(path, n, target):
	case scalar != nil:
		d.Mismatch(path, n, target)
	case into.Kind() == reflect.Slice:
		d.list(path, n, into)
	case n.Kind != yaml.MappingNode:
		d.Mismatch(path, n, target)
	case into.Kind() == reflect.Map:
		d.properties(path, n, into)
	default:
		d.block(path, n, into)
	}
}

// optional reads a value whose presence has a meaning, even if it is empty ({}). A block whose
// keys are all commented out is a fault: "tls:" must not result in plaintext. A block can also
// be true, which is {}, or false, which is no block.
func (d *Decoder) optional(path string, n *Node, into reflect.Value) {
	target := d.newValue(into.Type().Elem())
	if target.Elem().Kind() == reflect.Struct {
		d.switches[path] = true
		if isNull(n) {
			d.Fault(path, "missing keys: want %s, {} for all defaults, or remove the key", d.wanted(target.Interface()))
			return
		}
		// 0 and 1 may be meant as numbers.
		if on, err := parse.Bool(n.Value); err == nil && len(strings.TrimSpace(n.Value)) > 1 {
			if !on {
				delete(d.Places, path)
				d.Off[path] = true
				return
			}
			n = &Node{Kind: yaml.MappingNode, Line: n.Line, Column: n.Column}
		}
	}
	d.Value(path, n, target.Interface())
	if !d.Faulty[path] {
		into.Set(target)
	}
}

// newValue returns a pointer to a value with its defaults.
func (d *Decoder) newValue(t reflect.Type) reflect.Value {
	target := reflect.New(t)
	if d.schema.Defaults != nil && t.Kind() == reflect.Struct {
		d.schema.Defaults(target.Elem())
	}
	return target
}

// list reads a list. One scalar stands for a list of one.
func (d *Decoder) list(path string, n *Node, into reflect.Value) {
	scalar := d.scalarOf(reflect.New(into.Type().Elem()).Interface())
	items := n.Content
	switch {
	case n.Kind == yaml.ScalarNode && scalar != nil:
		items = []*Node{n}
	case n.Kind != yaml.SequenceNode:
		d.Mismatch(path, n, into.Addr().Interface())
		return
	}
	into.Set(reflect.MakeSlice(into.Type(), 0, len(items)))
	for _, item := range items {
		if value := resolve(item); scalar != nil && scalar.Commas && value.Tag == "!!str" {
			d.split(path, item, into)
			continue
		}
		d.Value(itemPath(path, into), item, d.grow(into))
	}
}

// split appends the items of a text with commas to a list.
func (d *Decoder) split(path string, n *Node, into reflect.Value) {
	first := itemPath(path, into)
	d.Places[first] = PlaceOf(n)
	text, ok := d.expand(first, resolve(n))
	if !ok {
		d.grow(into)
		return
	}
	texts := parse.List(text)
	if len(texts) == 0 {
		texts = []string{text} // invalid, and not an empty list, which can mean all topics
	}
	if d.splitItems += len(texts); d.splitItems > maxValues {
		d.Fault(first, "more than %d values", maxValues)
		d.grow(into)
		return
	}
	e, expanded := d.expanded[first]
	for _, text := range texts {
		item := itemPath(path, into)
		d.Places[item] = PlaceOf(n)
		if expanded {
			d.expanded[item] = expansion{e.spelling, []string{text}}
		}
		d.set(item, text, d.scalarOf(d.grow(into)))
	}
}

// itemPath is the path of the next item of a list.
func itemPath(path string, list reflect.Value) string { return fmt.Sprintf("%s[%d]", path, list.Len()) }

// grow appends an item to a list, and returns a pointer to it.
func (d *Decoder) grow(list reflect.Value) any {
	list.Set(reflect.Append(list, d.newValue(list.Type().Elem()).Elem()))
	return list.Index(list.Len() - 1).Addr().Interface()
}

// properties reads a mapping into a map whose keys are text.
func (d *Decoder) properties(path string, n *Node, into reflect.Value) {
	into.Set(reflect.MakeMap(into.Type()))
	for _, e := range d.Entries(path, n, Join) {
		value := d.newValue(into.Type().Elem())
		d.Value(Join(path, e.Key), e.Value, value.Interface())
		into.SetMapIndex(reflect.ValueOf(e.Key), value.Elem())
	}
}

// Mismatch reports a node of a kind that target does not take.
func (d *Decoder) Mismatch(path string, n *Node, target any) {
	found := " (a mapping)"
	switch n = resolve(n); {
	case n.Kind == yaml.ScalarNode && n.Style == 0 && strings.ContainsAny(n.Value, ":=") && d.includesValue(n.Value):
		d.Fault(path, "%v", errSeparator)
		return
	case n.Kind == yaml.ScalarNode && path == "": // a file of another kind, such as a key
		found = " (text)"
	case n.Kind == yaml.ScalarNode:
		found = d.shown(path, textOf(n))
	case n.Kind == yaml.SequenceNode:
		found = " (a list)"
	case len(n.Content) == 0:
		found = " (an empty mapping)"
	}
	d.Fault(path, "invalid value%s: want %s", found, d.wanted(target))
}

// wanted is the accepted form of a target, as it follows "want ".
func (d *Decoder) wanted(target any) string {
	if s := d.scalarOf(target); s != nil {
		return s.Want
	}
	if d.schema.Wanted != nil {
		if want := d.schema.Wanted(target); want != "" {
			return want
		}
	}
	t := reflect.TypeOf(target).Elem()
	if t.Kind() == reflect.Struct {
		return "a mapping with the keys " + strings.Join(Names(FieldsOf(t)), ", ")
	}
	if t.Kind() == reflect.Slice {
		return "a list"
	}
	return "a mapping"
}
