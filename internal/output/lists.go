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
func Listed(names []string) string { return First(names, maxListed, ", ") }

// First joins at most limit texts, and counts the others: "a, b and 3 more".
func First(texts []string, limit int, separator string) string {
	if len(texts) <= limit {
		return strings.Join(texts, separator)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(texts[:limit], separator), len(texts)-limit)
}

// Texts returns the text of each item.
func Texts[T any](items []T, text func(T) string) []string {
	var texts []string
	for _, item := range items {
		texts = append(texts, text(item))
	}
	return texts
}

// Join returns the texts of items with a separator between them.
func Join[T any](items []T, separator string, text func(T) string) string {
	return strings.Join(Texts(items, text), separator)
}

// Tally returns counts in the order of their names: "2 closed, 1 refused".
func Tally[K ~string](counts map[K]int) string {
	return Join(slices.Sorted(maps.Keys(counts)), ", ", func(name K) string { return fmt.Sprintf("%d %s", counts[name], name) })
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
