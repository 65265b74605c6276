// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"tiergate/internal/input/textfile"
)

// The budget of a krb5.conf, with all that it includes.
const (
	maxFileSize  = textfile.MiB(4)
	maxFiles     = 100
	maxRelations = 50_000
)

// node is a section, a subsection or a relation. Those of one name are merged.
type node struct {
	values   []string
	children map[string]*node
	// finalIn is the number of the file that has marked it with a star, or 0. Later files cannot add to it.
	finalIn int
}

// at returns the node below n that a path names, or an empty one.
func (n *node) at(path ...string) *node {
	for _, name := range path {
		if n = n.children[name]; n == nil {
			return &node{}
		}
	}
	return n
}

// first returns the value that counts for a relation, or "".
func (n *node) first(path ...string) string {
	if values := n.at(path...).values; len(values) > 0 {
		return values[0]
	}
	return ""
}

// profile reads the syntax of krb5.conf: what MIT Kerberos or Java accepts. Sources: krb5.conf(5),
// and sun.security.krb5.Config.
type profile struct {
	root node
	// file counts the files of KRB5_CONFIG. An included file has the number of its parent.
	file             int
	files, relations int
	size             int64
}

// includedName matches the names of the files that are read from an included directory.
var includedName = regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)

// read adds a file, or the files of a directory.
func (p *profile) read(name string) error {
	p.files++
	if p.files > maxFiles {
		return fmt.Errorf("more than %d files are included", maxFiles)
	}
	if stat, err := os.Stat(name); err == nil && stat.IsDir() {
		entries, err := os.ReadDir(name)
		for _, entry := range entries {
			if err == nil && !entry.IsDir() && includedName.MatchString(entry.Name()) {
				err = p.read(filepath.Join(name, entry.Name()))
			}
		}
		return err
	}
	content, err := textfile.ReadRegular(name, maxFileSize)
	if err != nil {
		return err
	}
	p.size += int64(len(content))
	if maxFileSize.Check(p.size) != nil {
		return fmt.Errorf("with %s, its files have more than %d MiB together", name, maxFileSize)
	}
	return p.parse(name, string(textfile.Lines(content)))
}

// cursor is a place in one file.
type cursor struct {
	section string
	// open are the section and the subsections around the place; none in front of the first section.
	open []*node
	// last is the tag of the relation before, whose brace can be on the next line.
	last string
}

func (p *profile) parse(name, text string) error {
	var c cursor
	number := 0
	for line := range strings.Lines(text) {
		number++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		p.relations++
		if p.relations > maxRelations {
			return fmt.Errorf("with %s, its files have more than %d settings together", name, maxRelations)
		}
		if path, ok := included(line); ok {
			if err := p.read(path); err != nil {
				return err
			}
		} else if err := p.line(&c, line); err != nil {
			return fmt.Errorf("%s, line %d: %w", name, number, err)
		}
	}
	return nil
}

// included returns the path of an include or includedir.
func included(line string) (path string, ok bool) {
	end := strings.IndexAny(line, " \t")
	if end < 0 || line[:end] != "include" && line[:end] != "includedir" {
		return "", false
	}
	path = strings.TrimSpace(line[end:])
	return path, path[0] != '='
}

func (p *profile) line(c *cursor, line string) error {
	tag, value, isRelation := strings.Cut(line, "=")
	switch innermost := len(c.open) - 1; {
	case line[0] == '[':
		name, rest, closed := strings.Cut(line[1:], "]")
		if !closed {
			return errors.New("invalid section: want [NAME]")
		}
		c.section = strings.TrimSpace(name)
		c.open = []*node{p.child(&p.root, c.section)}
		p.mark(c.open[0], rest)
	case innermost < 0 && strings.HasPrefix(line, "module "):
		return errors.New("a loadable module is not supported: want a file with [libdefaults] and [realms]")
	case innermost < 0: // text in front of the first section is a comment
	case line[0] == '{':
		c.open = append(c.open, p.child(c.open[innermost], c.last))
		if rest := strings.TrimSpace(line[1:]); strings.Contains(uncommented(rest), "=") && rest[0] != '{' {
			return p.line(c, rest)
		}
	case line[0] == '}' && innermost > 0:
		p.mark(c.open[innermost], line[1:])
		c.open = c.open[:innermost]
	case isRelation:
		c.last = strings.TrimSpace(tag)
		n := p.child(c.open[innermost], c.last)
		if value = strings.TrimSpace(value); uncommented(value) == "{" {
			c.open = append(c.open, n)
		} else if value != "" {
			n.values = append(n.values, unquoted(value))
		}
	case c.section == "realms" || c.section == "domain_realm": // a fault elsewhere does not concern a login
		return errors.New("invalid line: want NAME = VALUE, NAME = {, or the } that closes one")
	}
	return nil
}

// child returns the node of a tag, which may end in a star. What is added to a final one is dropped.
func (p *profile) child(parent *node, tag string) *node {
	name := strings.TrimSpace(strings.TrimSuffix(tag, "*"))
	n := parent.children[name]
	switch {
	case n == nil && parent.children == nil:
		n = &node{}
		parent.children = map[string]*node{name: n}
	case n == nil:
		n = &node{}
		parent.children[name] = n
	case n.finalIn != 0 && n.finalIn < p.file:
		return &node{}
	}
	p.mark(n, strings.TrimSpace(tag[len(name):]))
	return n
}

// mark makes a node final if a star follows it.
func (p *profile) mark(n *node, following string) {
	if strings.HasPrefix(following, "*") {
		n.finalIn = p.file
	}
}

func uncommented(text string) string {
	if end := strings.IndexAny(text, "#;"); end >= 0 {
		text = text[:end]
	}
	return strings.TrimSpace(text)
}

// unquoted returns a value without its quotes, or else without a comment at its end.
func unquoted(value string) string {
	quote := value[0]
	if quote != '"' && quote != '\'' {
		return uncommented(value)
	}
	var text strings.Builder
	for i := 1; i < len(value) && value[i] != quote; i++ {
		c := value[i]
		if c == '\\' && i+1 < len(value) {
			i++
			c = value[i]
			if control := strings.IndexByte("ntb", c); control >= 0 {
				c = "\n\t\b"[control]
			}
		}
		text.WriteByte(c)
	}
	return text.String()
}
