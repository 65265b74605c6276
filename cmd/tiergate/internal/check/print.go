// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"io"
	"strings"

	"tiergate/cmd/tiergate/internal/listeners"
	"tiergate/cmd/tiergate/output"
	"tiergate/internal/program"
)

// Print writes the report for people.
func (f Report) Print(w io.Writer) error {
	what := "the cluster"
	if len(f.Clusters) > 1 {
		what = "the clusters"
	}
	fmt.Fprintf(w, "Where clients reach %s:\n\n", what)
	var rows []listeners.Row
	lines := [][]string{{"CLUSTER", "NODE", "BROKER", "ADVERTISED AS", "KAFKA", "LISTOFFSETS", "TIERED STORAGE", "-6", "WHY"}}
	for _, c := range f.Clusters {
		rows = append(rows, listeners.Map(c.NamedCluster, c.known())...)
		for _, b := range c.Brokers() {
			if b.Support == Unsupported || b.Support == Unreachable {
				b.Why = "see below"
			}
			lines = append(lines, []string{string(c.Name), b.Node, b.Address, b.AdvertisedAs, b.Kafka, b.ListOffsets, b.TieredStorage, string(b.Support), b.Why})
		}
	}
	if err := listeners.PrintMap(w, rows); err != nil {
		return err
	}
	fmt.Fprintf(w, "\nReplication (docs/follower.md):\n\n%s\n\nSupport for EARLIEST_PENDING_UPLOAD (-6):\n\n", strings.Join(f.each(Cluster.replicaLines), "\n"))
	if err := output.Table(w, lines); err != nil {
		return err
	}
	problems, warnings, notes := f.Problems(), f.warnings(), f.notes()
	if len(problems)+len(warnings)+len(notes) > 0 {
		fmt.Fprintln(w)
	}
	for _, p := range problems {
		fmt.Fprintln(w, "PROBLEM:", program.Printable(p))
	}
	for _, text := range warnings {
		fmt.Fprintln(w, "INSECURE:", text)
	}
	for _, n := range notes {
		fmt.Fprintln(w, "note:", program.Printable(n))
	}
	_, err := fmt.Fprintf(w, "\n%s\n", conclusion(problems, warnings, notes))
	return err
}

func conclusion(problems, warnings, notes []string) string {
	switch {
	case len(problems) > 0:
		return program.Count(len(problems), "problem") + " found."
	case len(warnings) > 0:
		return "OK, but INSECURE: see above."
	case len(notes) > 0:
		return "OK, see notes."
	}
	return "OK."
}
