// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import "strings"

// abridged cuts the long lists of partitions out of a text for the log.
func abridged(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i, line := range lines {
		if len(line) > 400 {
			lines[i] = line[:250] + " ... " + line[len(line)-150:]
		}
	}
	if len(lines) > 40 {
		return strings.Join(lines[:15], "\n") + "\n...\n" + strings.Join(lines[len(lines)-25:], "\n")
	}
	return strings.Join(lines, "\n")
}
