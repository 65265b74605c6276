// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"path"
	"slices"
)

// Matches reports whether a topic matches any of the patterns, which are those of path.Match. Topic names have no
// slash, so * stands for any text. An invalid pattern matches nothing.
func Matches[P ~string](topic string, patterns ...P) bool {
	return slices.ContainsFunc(patterns, func(pattern P) bool {
		matched, _ := path.Match(string(pattern), topic)
		return matched
	})
}
