// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// crash starts a report of the runtime or the race detector.
	crash = regexp.MustCompile(`(?m)^(panic: |fatal error: |WARNING: DATA RACE)`)
	// message starts what a test passed to t.Log, t.Error or t.Fatal. Go does not tell them apart.
	message = regexp.MustCompile(`^ {4}\S+\.go:\d+: `)
	// framing is what go test writes around the output of a test or a package.
	framing = regexp.MustCompile(`^\s*(=== [A-Z]+ |--- (PASS|FAIL|SKIP): |FAIL$|FAIL\t|$)`)
)

const (
	causeLines = 16  // of one failure
	lineBytes  = 300 // of one line
)

// cause returns the lines of a test's output that most likely say why it failed: the start of a
// crash; else the test's own messages, each of them shortened; else any output. Of too many lines
// the first and the last stay: rapid and the compiler begin with the cause, and t.Fatal ends with it.
func cause(output string) []string {
	if at := crash.FindStringIndex(output); at != nil {
		lines := contentLines(output[at[0]:])
		return lines[:min(len(lines), causeLines)]
	}
	lines := contentLines(output)
	var messages []string
	for i, line := range lines {
		if !message.MatchString(line) {
			continue
		}
		end := i + 1
		for end < len(lines) && strings.HasPrefix(lines[end], "        ") {
			end++
		}
		messages = append(messages, shorten(lines[i:end], causeLines/2)...)
	}
	if len(messages) > 0 {
		lines = messages
	}
	return shorten(lines, causeLines)
}

// contentLines returns the lines without framing, each cut to lineBytes.
func contentLines(output string) []string {
	var lines []string
	for line := range strings.SplitSeq(output, "\n") {
		if framing.MatchString(line) {
			continue
		}
		if len(line) > lineBytes {
			line = strings.ToValidUTF8(line[:lineBytes], "") + " [...]"
		}
		lines = append(lines, line)
	}
	return lines
}

// shorten returns at most n lines: the first and the last ones.
func shorten(lines []string, n int) []string {
	if len(lines) <= n {
		return lines
	}
	head := (n - 1) / 2
	return slices.Concat(lines[:head], []string{"        [...]"}, lines[len(lines)-(n-1-head):])
}
