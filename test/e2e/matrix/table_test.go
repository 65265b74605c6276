// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package matrix

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tiergate/loadtest/load"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/clients"
	"tiergate/test/kit/stand"
)

// cell is what a client and a version of the broker showed.
type cell struct {
	Shape     string
	Pending   bool     // the client got the right response to -6
	Different []string // calls with another outcome than at the broker
	Failing   []string // calls that fail at the broker as well
}

// results are the matrix, and the rows that it has.
type results struct {
	clients []clients.Client
	cells   map[string]cell // by place
}

func place(c clients.Client, version string) string {
	return fmt.Sprintf("%s %s, broker %s", c.Name, c.Version, version)
}

// text is Markdown: a table of the clients, and a line for each result that is not simply a success.
func (r *results) text(brokers []string) string {
	table := heading("client", "release", "-6")
	var notes []string
	for _, client := range r.clients {
		pending := "no"
		if with, _ := r.pending(client); with != nil {
			pending = "yes"
		}
		table += row(client.Name, client.Version, pending)

		for _, version := range brokers {
			if note := r.note(client, version); note != "" {
				notes = append(notes, fmt.Sprintf("- %s: %s.\n", place(client, version), note))
			}
		}
	}

	text := fmt.Sprintf("The brokers run Kafka %s.\n\n%s", strings.Join(brokers, ", "), table)
	if notes == nil {
		return text
	}
	return text + "\n" + strings.Join(notes, "")
}

// note is empty if all calls of a client succeeded with a broker version, both ways.
func (r *results) note(c clients.Client, version string) string {
	switch found, ok := r.cells[place(c, version)]; {
	case !ok:
		return "not run"
	case len(found.Different) > 0:
		return fmt.Sprintf("**differs** (%s) in %s", found.Shape, strings.Join(found.Different, ", "))
	case len(found.Failing) > 0:
		return "fails without tiergate too, in " + strings.Join(found.Failing, ", ")
	}
	return ""
}

func heading(columns ...string) string {
	return row(columns...) + "|" + strings.Repeat("---|", len(columns)) + "\n"
}

func row(columns ...string) string { return "| " + strings.Join(columns, " | ") + " |\n" }

// pending returns the broker versions that the client got -6 from, and the others that ran.
func (r *results) pending(c clients.Client) (with, without []string) {
	for _, version := range versions() {
		switch found, ok := r.cells[place(c, version)]; {
		case ok && found.Pending:
			with = append(with, version)
		case ok:
			without = append(without, version)
		}
	}
	return with, without
}

// recall reads the cells of earlier runs, so that a run of a part completes them.
func recall(file string, cells any) error {
	if *doc == "" || flag.Lookup("test.run").Value.String() == "" {
		return nil
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(text, cells)
}

// save writes the cells to a file, and the text between the marks of the document, if there is one.
func save(file string, cells any, mark, text string) error {
	if *doc == "" {
		return nil
	}
	saved, err := json.MarshalIndent(cells, "", "\t")
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, saved, 0o644), writeSection(*doc, mark, text))
}

// writeSection puts text between the marks of a document. It adds the file and the marks if they are missing.
func writeSection(file, mark, text string) error {
	document, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if begin := "<!-- loadtest " + mark + ": begin -->"; !bytes.Contains(document, []byte(begin)) {
		document = fmt.Appendf(document, "%s\n<!-- loadtest %s: end -->\n\n", begin, mark)
	}
	if document, err = load.Insert(document, mark, text); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, document, 0o644))
}

func TestDocumentIsCreated(t *testing.T) {
	stand.Tier(t, stand.CI)
	file := filepath.Join(t.TempDir(), "bin", "clients.md")
	must(t, writeSection(file, "matrix", "first"))
	must(t, writeSection(file, "faults", "other"))
	must(t, writeSection(file, "matrix", "second"))
	got, err := os.ReadFile(file)
	must(t, err)
	const want = "<!-- loadtest matrix: begin -->\nsecond\n<!-- loadtest matrix: end -->\n\n" +
		"<!-- loadtest faults: begin -->\nother\n<!-- loadtest faults: end -->\n\n"
	if string(got) != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestText(t *testing.T) {
	stand.Tier(t, stand.CI)
	one, two := clients.Client{Name: "one", Version: "1.0"}, clients.Client{Name: "two", Version: "2.0"}
	r := results{clients: []clients.Client{one, two}, cells: map[string]cell{
		place(one, kafka.Kafka39): {Shape: "direct, TLS", Pending: true},
		place(one, kafka.Kafka42): {Shape: "SNI, TLS", Pending: true},
		place(two, kafka.Kafka39): {Shape: "direct, plain", Failing: []string{"a: Bad", "b: Worse"}},
		place(two, kafka.Kafka41): {Shape: "direct, plain", Different: []string{"a"}},
	}}
	want := `The brokers run Kafka 3.9.1, 4.1.1.

| client | release | -6 |
|---|---|---|
| one | 1.0 | yes |
| two | 2.0 | no |

- one 1.0, broker 4.1.1: not run.
- two 2.0, broker 3.9.1: fails without tiergate too, in a: Bad, b: Worse.
- two 2.0, broker 4.1.1: **differs** (direct, plain) in a.
`
	if got := r.text([]string{kafka.Kafka39, kafka.Kafka41}); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if with, without := r.pending(one); !slices.Equal(with, []string{kafka.Kafka39, kafka.Kafka42}) || without != nil {
		t.Errorf("-6 from %v, not from %v", with, without)
	}
}
