// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package abuse

import (
	"fmt"
	"strings"

	"tiergate/loadtest/report"
)

// row is what one attack did to one proxy.
type row struct {
	attack
	target  string
	usage   usage
	clients *tally
	// connections counts the connections that the attack opened. responses counts the large responses that it read to
	// the end, and refused the large requests whose connection was closed instead.
	connections, responses, refused int64
	// faults are sentences that say what did not hold.
	faults []string
	// busy is set when control clients without a proxy were not served in time either.
	busy string
}

// tables returns the results, a description of each attack, and what did not hold for tiergate.
func tables(text string, rows []row) (t []report.Table, faults []string) {
	results := report.Table{Title: "Attacks", Text: text, Head: []string{"attack", "proxy", "peak MiB", "bound MiB", "CPU, cores", "served", ""}}
	each := report.Table{Title: "What each attack does"}
	for _, r := range rows {
		bound, held := "–", "–"
		if r.target == TargetTiergate {
			bound, held = fmt.Sprint(r.bound()/mib), "held"
			each.Items = append(each.Items, r.explain())
			for _, fault := range r.faults {
				held = "not held"
				faults = append(faults, r.name+": "+fault)
			}
		}
		if r.busy != "" {
			held += ", machine busy"
			results.Missing = append(results.Missing, fmt.Sprintf("%s, %s: the machine was busy, so the row is no valid measurement", r.name, r.target))
		}
		results.Rows = append(results.Rows, []string{
			r.name, r.target, fmt.Sprint(r.usage.peak / mib), bound, fmt.Sprintf("%.2f", r.usage.cores), r.clients.served(), held,
		})
	}
	return []report.Table{results, each}, faults
}

// explain says what an attack does, and what it did to tiergate.
func (r row) explain() string {
	parts := []string{fmt.Sprintf("%s: %s. %d connections", r.name, r.words, r.connections)}
	parts = append(parts, fmt.Sprintf("%d of %d exchanges of the clients in time, the slowest %.0f ms",
		r.clients.exchanges-r.clients.missed, r.clients.exchanges, 1000*r.clients.slowest.Seconds()))
	if all := r.responses + r.refused; all > 0 {
		parts = append(parts, fmt.Sprintf("%d of %d large responses arrived", r.responses, all))
	}
	if r.busy != "" {
		parts = append(parts, "the machine was busy: "+r.busy)
	}
	return strings.Join(parts, "; ") + "."
}
