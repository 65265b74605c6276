// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitoring

import (
	"slices"
	"strings"
	"testing"
)

// Those who have installed the rules of a release follow its links into today's manual. testdata/released-runbooks.txt
// has the runbooks of all releases since a56024c.
func TestReleasedRunbooks(t *testing.T) {
	links := strings.Fields(string(read(t, "testdata/released-runbooks.txt")))
	for _, rule := range released(t) {
		if !slices.Contains(links, rule.Annotations["runbook"]) {
			t.Errorf("the list lacks %s", rule.Annotations["runbook"])
		}
	}
	for _, link := range links {
		file, anchor, _ := strings.Cut(link, "#")
		page := strings.ToLower(string(read(t, "../../"+file)))
		if !strings.Contains(page, "\n### "+anchor+"\n") && !strings.Contains(page, `<a id="`+anchor+`"></a>`) {
			t.Errorf("%s leads nowhere", link)
		}
	}
}
