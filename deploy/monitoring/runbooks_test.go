// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitoring

import (
	"strings"
	"testing"
)

// Those who have installed the rules of the last release follow its links into today's manual.
func TestReleasedRunbooks(t *testing.T) {
	for _, rule := range released(t) {
		link := rule.Annotations["runbook"]
		file, anchor, _ := strings.Cut(link, "#")
		page := strings.ToLower(string(read(t, "../../"+file)))
		if !strings.Contains(page, "\n### "+anchor+"\n") {
			t.Errorf("%s leads nowhere", link)
		}
	}
}
