// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"slices"
	"testing"
)

// A block can be switched on and off, and a word can stand for "no limit".
func TestWordsForValues(t *testing.T) {
	sameAs(t, secured("  tls: {}\n", ""), secured("  tls: true\n", ""))
	sameAs(t, secured("", ""), secured("  tls: false\n  sasl: no\n", "    tls: off\n"))
	sameAs(t, readmeFile+"monitor: {}", readmeFile+"monitor: true")
	sameAs(t, readmeFile, readmeFile+"monitor: false")
	sameAs(t, readmeFile+"limits: {idle_timeout: 0}", readmeFile+"limits: {idle_timeout: never}")
	sameAs(t, readmeFile, readmeFile+"limits: {max_sessions: unlimited, max_sessions_per_client: None, accept_rate: off}")
	// TLS that cannot work does not become plaintext.
	if got, want := faultsOf(t, secured("", "    tls: true\n")), faultsOf(t, secured("", "    tls: {}\n")); got != want || got == "" {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The message names the slip, or the line at which the parser stopped because of it.
func TestMistypedFiles(t *testing.T) {
	const (
		separator   = `want a colon and a space after a key, as in "key: value"`
		misplaced   = "invalid YAML: mapping values are not allowed in this context"
		nearby      = "; check this line and the one before: " + separator
		indentation = "; check the indentation of this line and of the one before: keys of one block begin in the same column, after spaces, not tabs"
		encoding    = "this text is not UTF-8: save the file as UTF-8"
	)
	const straight = `found a typographic quotation mark: want straight ones, " or ', here and in the lines below`
	for _, c := range []struct{ from, to, want string }{
		{"name: clients", "name:clients", "f:5:14: " + misplaced + nearby},
		{"name: clients", "name:clients # a\n\n", "f:7:5: invalid YAML: did not find expected '-' indicator" + indentation},
		{"name: clients", "name = clients", "f:5:14: " + misplaced + nearby},
		{"name: clients", "name clients", "f:5:14: " + misplaced + indentation},
		{"- name", "-name", "f:5:14: " + misplaced + indentation},
		{"upstream:", "upstream", "f:2:20: " + misplaced + indentation},
		{"bootstrap: ", "bootstrap:", "f:5:5: invalid YAML: could not find expected ':'" + nearby},
		{"bootstrap_servers: ", "bootstrap_servers=", "f:2:3: upstream: " + separator},
		{`"127.0.0.1:9192"`, "“127.0.0.1:9192”", "f:5:16: " + straight},
		{`"127.0.0.1:29092"`, "\x93a:1, b:1\x94", "f:2:23: " + encoding},
		{"clients", "m\xfcller", "f:4:11: " + encoding},
	} {
		wantFaults(t, with(t, c.from, c.to), c.want)
	}
	for more, want := range map[string]string{
		"log: {level = debug}":           "f:11:7: log: " + separator,
		"log: {level:debug}":             "f:11:7: " + separator,
		"log: level:debug":               "f:11:6: log: " + separator,
		"log.level: debug":               "f:11:1: log.level: a key has no dots: want a block for each part, log: {level: ...}",
		"monitor: {enabled: true}":       "f:11:11: monitor.enabled: unknown key: the block itself turns this on; remove the key, or remove the whole block to turn it off",
		"monitor:\n  topics: *\n":        `f:12:12: invalid YAML: text that begins with * needs quotes, as in "*"`,
		"monitor: {topics: [*]}":         `f:11:21: invalid YAML: text that begins with * needs quotes, as in "*"`,
		"limits: {drain_timeout: never}": `f:11:25: limits.drain_timeout: invalid duration "never": this time cannot be turned off; want ` + wantDuration,
	} {
		wantFaults(t, readmeFile+more, want)
	}
}

func TestValuesWithOddCharacters(t *testing.T) {
	f := func(user, want string, notes ...string) {
		t.Helper()
		c, err := Parse("f", []byte(with(t, "upstream:", "upstream: # Gr\xf6\xdfe\n  sasl: {mechanism: PLAIN, password_env: PATH, username: "+user+"}")))
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Upstream.SASL.Username; string(got) != want || !slices.Equal(c.Notes(), notes) {
			t.Errorf("%q: got %q and the notes %q, want %q and %q", user, got, c.Notes(), want, notes)
		}
	}
	f("müller", "müller")
	// Releases have read this value, so it stays valid.
	f("‘alice’", "‘alice’", `f:2:58: upstream.sasl.username: the typographic quotation mark is a part of this value: to quote it, write straight ones, " or '`)
}
