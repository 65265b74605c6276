// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
	"go.yaml.in/yaml/v4/plugin/loaderlimits"

	"tiergate/internal/input/textfile"
)

var (
	errTooDeep   = fmt.Errorf("nested more than %d levels deep", maxDepth)
	errNotUTF8   = errors.New("this text is not UTF-8: save the file as UTF-8")
	errSeparator = errors.New(`want a colon and a space after a key, as in "key: value"`)
)

// notUTF8 stands for bytes of another encoding, which the library would refuse even in a comment. It is a noncharacter.
const notUTF8 = "\uFDD3"

// document returns the content of the file's only document; nil after a fault.
func (d *Decoder) document(content []byte) *Node {
	err := MaxSize.Check(int64(len(content)))
	if err == nil {
		content, err = textfile.Decode(content)
	}
	if err != nil {
		d.Fault("", "the file %v", err)
		return nil
	}
	text := string(textfile.Lines(content))
	d.source = strings.ToValidUTF8(text, "\uFFFD")
	if strings.ContainsRune(d.source, 0) {
		d.Fault("", "the file is not text: want YAML")
		return nil
	}
	if strings.Count(d.source, "\n")+strings.Count(d.source, ",") > maxValues { // the library would take seconds to count them
		d.Fault("", "the file has more than %d lines and commas", maxValues)
		return nil
	}
	text = maskVariables(strings.Map(printable, strings.ToValidUTF8(text, notUTF8)))
	documents, err := load(text)
	switch {
	case err != nil:
		d.syntax(text, err)
		return nil
	case len(documents) == 0:
		d.Fault("", "empty file: want %s", d.schema.Empty)
		return nil
	case len(documents) > 1:
		d.FaultAt(PlaceOf(documents[1]), "", "a second YAML document begins here: want one document")
	}
	if _, at, err := (extents{}).measure(documents[0]); err != nil {
		d.FaultAt(at, "", "%v", err)
		return nil
	}
	return documents[0]
}

// printable replaces what the library would refuse, or mistake for a line end, even in a comment.
func printable(r rune) rune {
	if r != '\n' && r != '\t' && unicode.IsControl(r) || r == '\u2028' || r == '\u2029' || r == 0xFFFE || r == 0xFFFF {
		return utf8.RuneError
	}
	return r
}

// load returns the first two documents that are not empty.
func load(text string) ([]*Node, error) {
	depth := loaderlimits.DepthFunc(func(depth int, _ *yaml.DepthContext) error {
		if depth > maxDepth {
			return errTooDeep
		}
		return nil
	})
	loader, err := yaml.NewLoader(strings.NewReader(text), yaml.WithPlugin(loaderlimits.New(depth)))
	var documents []*Node
	for err == nil && len(documents) < 2 {
		var document Node
		if err = loader.Load(&document); err == nil && len(document.Content) > 0 {
			if root := document.Content[0]; !isNull(root) || root.Value != "" {
				documents = append(documents, root)
			}
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return documents, err
}

// extent is how large a node is, with its aliases replaced.
type extent struct {
	values, depth int
	bytes         int64
}

// extents caches the extent of each anchor, so that each is measured once. An anchor has no entry while it is being
// measured.
type extents map[*Node]extent

// measure returns the extent of a node, or where it exceeds a limit or would be misread.
func (known extents) measure(n *Node) (extent, Place, error) {
	if n.Kind == yaml.AliasNode {
		e, ok := known[n.Alias]
		if !ok {
			return e, PlaceOf(n), errors.New("the alias is inside its own anchor, or the anchor is in another document")
		}
		return e, Place{}, nil
	}
	e := extent{values: 1, bytes: int64(len(n.Value))}
	if strings.Contains(n.Value, notUTF8) {
		return e, PlaceOf(n), errNotUTF8
	}
	for i, child := range n.Content {
		if IsMapping(n) && InBrackets(n) && i%2 == 0 && lacksSpace(child, n.Content[i+1]) {
			return e, PlaceOf(child), errSeparator
		}
		of, at, err := known.measure(child)
		if err != nil {
			return e, at, err
		}
		e = extent{e.values + of.values, max(e.depth, of.depth+1), e.bytes + of.bytes}
		switch {
		case e.depth > maxDepth:
			return e, PlaceOf(child), errTooDeep
		case e.values > maxValues || MaxSize.Check(e.bytes) != nil:
			return e, PlaceOf(child), fmt.Errorf("more than %d values or %d MiB, counting what aliases stand for", maxValues, MaxSize)
		}
	}
	if n.Anchor != "" {
		known[n] = e
	}
	return e, Place{}, nil
}

// lacksSpace reports whether YAML has read a key and its value as one key: {level:debug}.
func lacksSpace(key, value *Node) bool {
	return key.Style == 0 && strings.Contains(key.Value, ":") && isNull(value) && value.Value == ""
}

// resolve returns what an alias stands for, or the node itself.
func resolve(n *Node) *Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// IsMapping reports whether a node is a mapping.
func IsMapping(n *Node) bool { return resolve(n).Kind == yaml.MappingNode }

// IsList reports whether a node is a list.
func IsList(n *Node) bool { return resolve(n).Kind == yaml.SequenceNode }

// Unquoted returns the pairs of adjacent list items that both lack quotes. The user may have meant such a pair as one
// text with a comma.
func Unquoted(n *Node) (pairs [][2]*Node) {
	n = resolve(n)
	isPlain := func(item *Node) bool { return item.Kind == yaml.ScalarNode && item.Style == 0 }
	for i := 1; IsList(n) && i < len(n.Content); i++ {
		if isPlain(n.Content[i-1]) && isPlain(n.Content[i]) {
			pairs = append(pairs, [2]*Node{n.Content[i-1], n.Content[i]})
		}
	}
	return pairs
}

// InBrackets reports whether a list is written as [a, b].
func InBrackets(n *Node) bool { return resolve(n).Style&yaml.FlowStyle != 0 }
