// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tiergate/internal/program"
)

// maxListed is how many names one line has.
const maxListed = 4

// Listed returns the first names, and the number of the others.
func Listed(names []string) string {
	text := strings.Join(names[:min(len(names), maxListed)], ", ")
	if len(names) > maxListed {
		text += fmt.Sprintf(" and %d more", len(names)-maxListed)
	}
	return text
}

// Groups collects names under the sentence that applies to them.
type Groups map[string][]string

// Add notes that a sentence is true of a name.
func (g *Groups) Add(sentence, name string) {
	if *g == nil {
		*g = Groups{}
	}
	(*g)[sentence] = append((*g)[sentence], name)
}

// String has an indented line for each sentence.
func (g Groups) String() string {
	var out strings.Builder
	for _, sentence := range slices.Sorted(maps.Keys(g)) {
		fmt.Fprintf(&out, "  %s: %s\n", program.Printable(Listed(g[sentence])), sentence)
	}
	return out.String()
}
