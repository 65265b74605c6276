// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"strings"
	"testing"
)

func TestGroups(t *testing.T) {
	file := func(groups string) string { return secured("  tls: {groups: "+groups+"}\n", "") }
	sameAs(t, file("[X25519, P-256]"), file(`"X25519:P-256"`))

	for groups, want := range map[string]string{
		"[X25519, X448]": `"X448" is misspelled or not supported; want some of X25519, P-256`,
		`","`:            "want some of X25519, P-256",
	} {
		_, err := Parse("f", []byte(file(groups)))
		if err == nil || !strings.Contains(err.Error(), "upstream.tls.groups") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want the key and %q", groups, err, want)
		}
	}
}
