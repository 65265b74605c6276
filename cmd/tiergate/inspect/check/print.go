// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/server/findings"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/cmd/tiergate/shell"
	"tiergate/config"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// Print writes the report for people: all of it, or what fits if w is a terminal.
func (f Report) Print(w io.Writer) error {
	_, err := io.WriteString(w, f.text(output.SizeOf(w)))
	return err
}

func (f Report) text(size output.Size) string {
	if len(f.Clusters) == 0 {
		return size.Wrap(strings.TrimPrefix(f.verdict(), "\n"))
	}
	var tables strings.Builder
	what := "the cluster"
	if len(f.Clusters) > 1 {
		what = "the clusters"
	}
	if len(f.addresses()) > 0 {
		fmt.Fprintf(&tables, "Where clients reach %s:\n\n", what)
		_ = listeners.PrintMap(&tables, f.addresses()) // writing to a builder cannot fail
		fmt.Fprintf(&tables, "\nReplication:\n\n%s\n\n", strings.Join(f.each(Cluster.replicaLines), "\n"))
	}
	table, _ := output.Size{}.Fit(f.brokerTable(f.brokers()))
	tables.WriteString(heading + "\n" + table)
	if !size.Fits(tables.String()) {
		return f.summary(size)
	}
	return tables.String() + size.Wrap(f.verdict()) + f.next(size)
}

const (
	heading = "Support for EARLIEST_PENDING_UPLOAD (-6):\n"
	// minBrokers is the number of brokers that are shown however long the rest of the report is.
	minBrokers = 3
)

// summary is for a small terminal. It leaves out columns and healthy brokers, never a problem or a note.
func (f Report) summary(size output.Size) string {
	var above, below string
	for _, r := range f.addresses() {
		if r.Serves == "bootstrap" {
			above += fmt.Sprintf("Clients of listener %s connect to %s.\n", r.Listener, r.Listens)
		}
	}
	if slices.ContainsFunc(f.Clusters, func(c Cluster) bool { return len(c.replicas) > 0 }) {
		above += strings.Join(f.each(Cluster.replicaLines), "\n") + "\n"
	}
	if above != "" {
		above += "\n"
	}
	brokers := f.brokers()
	for _, b := range brokers {
		if line := fmt.Sprintf("%s: %s\n", b.Support, b.Why); !b.faulty() && !strings.Contains(below, line) {
			below += line
		}
	}
	above = size.Wrap(above + heading)
	below = size.Wrap(below+"For all details, use --json or a pipe.\n"+f.verdict()) + f.next(size)
	if room := max(size.Room(above+below)-1, minBrokers+1); len(brokers) > room {
		slices.SortStableFunc(brokers, func(a, b namedBroker) int { return cmp.Compare(a.rank(), b.rank()) })
		below = size.Wrap(more(brokers[room-1:])) + below
		brokers = brokers[:room-1]
	}
	table := f.brokerTable(brokers)
	without := slices.Index(table.Lines[0], "WHY")
	for i := range table.Lines {
		table.Lines[i] = table.Lines[i][:without]
	}
	table.Name = slices.Index(table.Lines[0], "BROKER")
	for _, name := range []string{"LISTOFFSETS", "ADVERTISED AS", "KAFKA"} {
		if i := slices.Index(table.Lines[0], name); i >= 0 {
			table.Spare = append(table.Spare, i)
		}
	}
	text, _ := size.Fit(table)
	return above + text + below
}

// more counts the brokers that are left out.
func more(brokers []namedBroker) string {
	counts := map[findings.Support]int{}
	for _, b := range brokers {
		counts[b.Support]++
	}
	return fmt.Sprintf("and %d more: %s\n", len(brokers), output.Tally(counts))
}

type namedBroker struct {
	cluster config.Name
	findings.Broker
}

// faulty reports whether the broker has a fault. The report explains each fault among its problems.
func (b namedBroker) faulty() bool {
	return b.Support == findings.Unsupported || b.Support == findings.Unreachable
}

func (b namedBroker) rank() int {
	if b.faulty() {
		return 0
	}
	return 1
}

func (f Report) brokers() []namedBroker {
	var all []namedBroker
	for _, c := range f.Clusters {
		for _, b := range c.Brokers() {
			all = append(all, namedBroker{c.Name, b})
		}
	}
	return all
}

func (f Report) brokerTable(brokers []namedBroker) output.Table {
	lines := [][]string{{"CLUSTER", "NODE", "BROKER", "ADVERTISED AS", "KAFKA", "LISTOFFSETS", "TIERED STORAGE", "-6", "WHY"}}
	for _, b := range brokers {
		if b.faulty() {
			b.Why = "see below"
		}
		lines = append(lines, []string{
			string(b.cluster), b.Node, b.Address, b.AdvertisedAs,
			b.Kafka, b.ListOffsets, b.TieredStorage, string(b.Support), b.Why,
		})
	}
	for i := range lines {
		if f.bare {
			lines[i] = slices.Delete(lines[i], 3, 4) // nothing is advertised
		}
		if f.Clusters[0].Name == "" {
			lines[i] = lines[i][1:]
		}
	}
	return output.Table{Lines: lines}
}

func (f Report) addresses() []listeners.Row {
	var rows []listeners.Row
	for _, c := range f.Clusters {
		rows = append(rows, listeners.Map(c.NamedCluster, c.Known())...)
	}
	return rows
}

// verdict returns the end of the report: the problems, warnings and notes, and the conclusion.
func (f Report) verdict() string {
	problems := f.Problems()
	notes := f.notes()
	text := labelled("PROBLEM", problems) + labelled("WARNING", f.risks()) + labelled("note", notes)
	if text != "" {
		text = "\n" + text
	}
	if f.isGateway() && len(problems) == 0 {
		return text + "\nThis is a gateway, and its offsets were not checked.\n"
	}
	return text + "\n" + conclusion(problems, f.risks(), notes) + "\n"
}

// next returns what to do after the verdict. Its commands are never wrapped.
func (f Report) next(size output.Size) string {
	var steps []shell.Step
	for _, c := range f.Clusters {
		steps = append(steps, c.grantSteps()...)
		if c.hostACLs.next != "" {
			steps = append(steps, c.step(shell.Fix, c.hostACLs.next))
		}
	}
	switch {
	case len(steps) > 0:
		return "\n" + shell.Printer{Size: size}.Text(append(steps, shell.Step{Do: shell.Again, Text: "Run this check again."}))
	case f.bare && len(f.Problems()) == 0 && !f.isGateway():
		return size.Wrap("Next: \"tiergate serve\" or \"tiergate init\", with the same flags.\n")
	}
	return ""
}

func labelled(label string, lines []string) (text string) {
	for _, line := range lines {
		text += label + ": " + program.Printable(line) + "\n"
	}
	return text
}

// DryRun prints what is known about a valid configuration without connecting. file is empty if the configuration was
// generated from flags.
func DryRun(w io.Writer, cfg *config.Config, file string) error {
	var rows []listeners.Row
	for _, of := range cfg.All() {
		rows = append(rows, listeners.Map(of, nil)...)
	}
	if err := listeners.PrintMap(w, rows); err != nil {
		return err
	}
	result := fmt.Sprintf("%s is valid; no port was opened. Next: tiergate check --config %[1]s", file)
	if file == "" || file == "-" {
		result = "The configuration is valid; no port was opened."
	}
	_, err := fmt.Fprintf(w, "\n%s%s\n", labelled("note", cfg.Notes()), result)
	return err
}

func conclusion(problems, risks, notes []string) string {
	switch {
	case len(problems) > 0:
		return program.Count(len(problems), "problem") + " found."
	case len(risks) > 0:
		return "OK, but see the warnings."
	case len(notes) > 0:
		return "OK, see notes."
	}
	return "OK."
}

// andMore returns the first of the texts, and counts the others.
func andMore(texts []string) string {
	if len(texts) == 1 {
		return texts[0]
	}
	return fmt.Sprintf("%s (and %d more)", texts[0], len(texts)-1)
}
