// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"fmt"
	"strconv"
	"strings"
)

// Quote returns a YAML string in which no variable is expanded.
func Quote(text string) string { return strconv.Quote(variable.ReplaceAllString(text, "$$$0")) }

// Flow returns a value as one line of YAML, for another file. Its variables and aliases are replaced.
func (d *Decoder) Flow(path string, n *Node) string {
	var items []string
	switch {
	case IsMapping(n):
		for _, e := range d.Entries(path, n, Join) {
			items = append(items, strconv.Quote(e.Key)+": "+d.Flow(Join(path, e.Key), e.Value))
		}
		return "{" + strings.Join(items, ", ") + "}"
	case IsList(n):
		for i, item := range resolve(n).Content {
			items = append(items, d.Flow(fmt.Sprintf("%s[%d]", path, i), item))
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	var text string
	d.Value(path, n, &text)
	return Quote(text)
}
