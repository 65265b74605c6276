// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"os"
	"strings"
	"testing"

	"tiergate/loadtest/rig/sim"
)

// The count of fallbacks stays over a reload, and is removed with its listener.
func TestFallbacksOfARemovedListener(t *testing.T) {
	t.Parallel()
	p, at := startTwoListeners(t, startSim(t, sim.Options{Brokers: 1}), "gate.test", "")
	c, err := tls.Dial("tcp", at(4), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := exchange(c); err != nil {
		t.Fatal(err)
	}
	afterReload := func(want string) {
		t.Helper()
		p.wantReload(t, "The configuration was reloaded.\n", 0)
		if got := p.metric(t, `tiergate_sni_fallbacks_total{listener="names"}`); got != want {
			t.Errorf("the count is %q, want %q", got, want)
		}
	}
	afterReload("1")
	text, err := os.ReadFile(p.file())
	if err != nil {
		t.Fatal(err)
	}
	p.edit(t, string(text[strings.Index(string(text), "  - name: names"):strings.Index(string(text), "admin:")]), "")
	afterReload("")
}
