// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package findings

import (
	"errors"
	"strings"
	"testing"

	"tiergate/config"
)

func TestConfigAccess(t *testing.T) {
	for name, c := range map[string]struct {
		access        configAccess
		listed        []config.TopicName
		problem, note string
	}{
		"all topics":                {access: configAccess{allowed: true}},
		"no topic":                  {access: configAccess{limited: true}, problem: "any topic that it can see"},
		"all but one":               {access: configAccess{allowed: true, denied: []string{"orders"}}, problem: `topics such as "orders"`},
		"all that it sees":          {access: configAccess{limited: true, allowed: true}, note: "topics outside its ACLs"},
		"tiered topics are listed":  {access: configAccess{limited: true}, listed: []config.TopicName{"orders"}, note: "UNKNOWN_SERVER_ERROR"},
		"the topics are not listed": {access: configAccess{err: errors.New("timeout")}, problem: "it is unknown whether"},
	} {
		b := Cluster{configs: c.access}
		b.Tiering.TieredTopics = c.listed
		for want, lines := range map[*string][]string{&c.problem: b.ConfigProblems(), &c.note: b.ConfigNotes()} {
			if got := strings.Join(lines, "\n"); (got == "") != (*want == "") || !strings.Contains(got, *want) {
				t.Errorf("%s: got %q, want %q", name, got, *want)
			}
		}
	}
}
