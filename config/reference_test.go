// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"flag"
	"fmt"
	"go/ast"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tiergate/internal/input/strictyaml"
)

var update = flag.Bool("update", false, "write docs/configuration.md and docs/tiergate.example.yaml")

const (
	referencePage = "../docs/configuration.md"
	exampleFile   = "../docs/tiergate.example.yaml"
)

// documentedKey is a key or a block of keys, as the manual shows it.
type documentedKey struct {
	// block is the path of the enclosing block, such as listeners[].tls.
	block, name string
	// doc is the field's comment. It is empty for a block that every configuration has, and for the repeated use of a type.
	doc                   string
	defaultValue, example string
	isBlock               bool
}

func (k documentedKey) path() string { return strictyaml.Join(k.block, k.name) }

// sourceFields returns the fields of this package's structs, by "Type.Field".
func sourceFields(t *testing.T) map[string]*ast.Field {
	t.Helper()
	names, _ := filepath.Glob("*.go")
	fields := map[string]*ast.Field{}
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		var typeName string
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.TypeSpec:
				typeName = node.Name.Name
			case *ast.Field:
				if node.Tag != nil {
					fields[typeName+"."+node.Names[0].Name] = node
				}
			}
		}
	}
	return fields
}

// withoutSubject turns "Bind is the address" into "The address", and "Hosts maps names" into "Maps names".
func withoutSubject(doc string) string {
	doc = regexp.MustCompile(`^\w+ (is |are |has )?`).ReplaceAllString(doc, "")
	return strings.ToUpper(doc[:min(1, len(doc))]) + doc[min(1, len(doc)):]
}

// withoutZeroUnits turns 15m0s into 15m, and 1h0m0s into 1h.
func withoutZeroUnits(value string) string {
	return regexp.MustCompile(`(\d[hm])(0m)?0s$`).ReplaceAllString(value, "$1")
}

// documentedKeys returns all keys in the order of the types, each block before its keys.
func documentedKeys(t *testing.T) []documentedKey {
	t.Helper()
	source, seen := sourceFields(t), map[*ast.Field]bool{}
	var keys []documentedKey
	var visit func(block string, defaults reflect.Value)
	visit = func(block string, defaults reflect.Value) {
		for _, f := range strictyaml.FieldsOf(defaults.Type()) {
			owner := defaults.FieldByIndex(f.Index[:len(f.Index)-1]).Type() // The field can be that of an embedded type.
			field := source[owner.Name()+"."+defaults.Type().FieldByIndex(f.Index).Name]
			value := defaults.FieldByIndex(f.Index)
			key := documentedKey{block: block, name: f.Key, example: strings.TrimSpace(strings.TrimPrefix(field.Comment.Text(), "e.g."))}
			if !seen[field] {
				key.doc = withoutSubject(field.Doc.Text())
			}
			seen[field] = true

			inner := key.path()
			switch {
			case key.example != "" && value.IsZero():
			case value.Type() == reflect.TypeFor[[]Listener]():
				inner += "[]"
				fallthrough
			case value.Kind() == reflect.Pointer:
				value = defaultsOf(value.Type().Elem())
				fallthrough
			case value.Kind() == reflect.Struct && !isScalar(value.Type()):
				key.isBlock = true
			default:
				key.defaultValue = withoutZeroUnits(fmt.Sprint(value.Interface()))
			}
			if !key.isBlock {
				checkComment(t, key, field.Doc.Text(), value)
			}
			keys = append(keys, key)
			if key.isBlock {
				visit(inner, value)
			}
		}
	}
	defaults := Defaults()
	visit("", reflect.ValueOf(&defaults).Elem())
	return keys
}

// checkComment requires a description that names all values of an option, and a default or an example.
func checkComment(t *testing.T, key documentedKey, doc string, value reflect.Value) {
	t.Helper()
	if doc == "" || key.defaultValue+key.example == "" {
		t.Errorf("%s: its field needs a comment, and a default or an example", key.path())
	}
	if values, ok := scalarOf(reflect.New(value.Type()).Interface()).(option); ok {
		for _, name := range regexp.MustCompile(`, | or `).Split(values.wanted(), -1) {
			if !strings.Contains(doc, "`"+name+"`") {
				t.Errorf("%s: its comment lacks the value `%s`", key.path(), name)
			}
		}
	}
}

// keyTable finds a mark that lists blocks, and the table after it. A dot stands for the top level.
var keyTable = regexp.MustCompile(`(?m)^<!-- keys: (.+) -->\n(\|.*\n)*`)

// withKeyTables writes the table after each mark of a page.
func withKeyTables(t *testing.T, page string, keys []documentedKey) string {
	t.Helper()
	rows := map[string]int{}
	page = keyTable.ReplaceAllStringFunc(page, func(old string) string {
		blocks := keyTable.FindStringSubmatch(old)[1]
		var table strings.Builder
		fmt.Fprintf(&table, "<!-- keys: %s -->\n| Key | Default | Meaning |\n|---|---|---|\n", blocks)
		for block := range strings.FieldsSeq(blocks) {
			for _, key := range keys {
				if key.doc == "" || key.block != strings.Trim(block, ".") {
					continue
				}
				rows[key.path()]++
				summary, _, _ := strings.Cut(key.doc, "\n\n")
				value := ""
				if key.defaultValue != "" {
					value = "`" + key.defaultValue + "` "
				}
				fmt.Fprintf(&table, "| `%s` | %s| %s |\n", key.path(), value, strings.Join(strings.Fields(summary), " "))
			}
		}
		return table.String()
	})
	for _, key := range keys {
		if key.doc != "" && rows[key.path()] != 1 {
			t.Errorf("%s has %d rows for %s: want one mark that lists %q", referencePage, rows[key.path()], key.path(), key.block)
		}
	}
	return page
}

const exampleHeader = `# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0
#
# All keys of tiergate. To set a key, remove the # in front of it, and in front of its blocks.
# A key shows its default, unless it is marked as an example. docs/configuration.md has an overview.
#
#     tiergate serve FILE --dry-run     # checks the file
#     tiergate check FILE               # also connects to the brokers
`

// exampleText returns a configuration with all keys. Those that a small configuration does not need are commented out.
func exampleText(keys []documentedKey) string {
	active := []string{
		"upstream", "upstream.bootstrap_servers", "listeners", "listeners[].name", "listeners[].bootstrap", "listeners[].nodes",
		"listeners[].advertised_host", "tiering", "limits", "log", "admin", "runtime",
	}
	var text strings.Builder
	text.WriteString(exampleHeader)
	for _, key := range keys {
		indent := strings.Repeat("  ", strings.Count(key.path(), ".")+strings.Count(key.path(), "[]"))
		if key.doc != "" || key.block == "" {
			text.WriteString("\n")
		}
		printer := comment.Printer{TextPrefix: indent + "# ", TextWidth: 108 - len(indent)}
		text.Write(printer.Text(new(comment.Parser).Parse(strings.ReplaceAll(key.doc, "`", ""))))

		line := strings.TrimSpace(key.name + ": " + key.defaultValue + key.example)
		switch {
		case key.path() == "listeners[].name":
			line = "  - " + line
		case slices.Contains(active, key.path()):
			line = indent + line
		case key.example != "":
			line = indent + "#" + line + "  # example"
		default:
			line = indent + "#" + line
		}
		text.WriteString(line + "\n")
	}
	return text.String()
}

// The tables of the manual and the example file are those of the fields' comments and the real defaults.
func TestReference(t *testing.T) {
	keys := documentedKeys(t)
	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{referencePage: withKeyTables(t, string(page), keys), exampleFile: exampleText(keys)} {
		if *update {
			if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(name); err != nil || string(got) != want {
			t.Errorf("%s is out of date (%v): run go test ./config -run TestReference -update", name, err)
		}
	}
}

func TestExampleFile(t *testing.T) {
	plain, err := Load(exampleFile)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(exampleFile)
	if err != nil {
		t.Fatal(err)
	}

	// Setting a key to its default changes nothing in the blocks that every configuration has.
	withDefaults := string(text)
	for _, key := range documentedKeys(t) {
		if key.defaultValue != "" && slices.Contains([]string{"", "upstream", "tiering", "limits", "log", "admin", "runtime"}, key.block) {
			withDefaults = strings.Replace(withDefaults, "#"+key.name+":", key.name+":", 1)
		}
	}
	if got, err := Parse(exampleFile, []byte(withDefaults)); err != nil || !reflect.DeepEqual(got, plain) {
		t.Errorf("with its defaults set, the file means %+v (%v), want %+v", got, err, plain)
	}

	// Some keys exclude each other, and the files do not exist, so only the form of each value is checked.
	d, all := newDecoder(exampleFile, ""), Defaults()
	d.Decode(regexp.MustCompile(`(?m)^( *)#(\w)`).ReplaceAll(text, []byte("$1$2")), &all)
	if err := d.Err(); err != nil || all.Monitor == nil {
		t.Errorf("with all keys set, the monitor is %v: %v", all.Monitor, err)
	}
}
