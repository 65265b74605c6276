// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"fmt"
	"testing"
)

func TestAllowedHosts(t *testing.T) {
	const want = ": want " + wantHostPatterns
	for yaml, result := range map[string]string{
		`Gate.example.`:                "gate.example",
		`[a.example, "*.b.example"]`:   "a.example, *.b.example",
		`"a.example,b.example"`:        "a.example, b.example",
		`"*"`:                          "*",
		`[]`:                           "",
		`"a.example:80"`:               `f:3:24: admin.allowed_hosts: invalid host "a.example:80"` + want,
		`[a.example, "*b.example"]`:    `f:3:36: admin.allowed_hosts[1]: invalid host "*b.example"` + want,
		`["https://gate.example/all"]`: `f:3:25: admin.allowed_hosts[0]: invalid host "https://gate.example/all"` + want,
	} {
		c, err := Parse("f", []byte("upstream: {bootstrap_servers: a:1}\nmonitor: {}\nadmin: {allowed_hosts: "+yaml+"}"))
		got := fmt.Sprint(err)
		if err == nil {
			got = string(c.Admin.AllowedHosts)
		}
		if got != result {
			t.Errorf("%s:\ngot  %s\nwant %s", yaml, got, result)
		}
	}
}
