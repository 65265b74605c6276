// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestEveryFieldIsWritten(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	w := httptest.NewRecorder()
	err := Write(w, Page{
		Host: "gate-1", Version: "v1", At: at, Measured: at.Add(-time.Second), Facts: []Fact{{"Sessions", "7"}},
		Fault: errors.New("fault"), Problems: []string{"problem"}, Cautions: []string{"caution"},
		Tables: []Table{{
			ID: "ages", Title: "Ages", Caption: "Caption.", Total: 2,
			Columns: []Column{{Title: "Age", Unit: "s", Kind: Number, Sort: "age", Order: "descending"}, {Title: "Trend"}},
			Rows:    [][]Cell{{{Text: "5", Mark: Warn}, {Text: "rises", Chart: []int64{0, 4}}}},
		}, {ID: "none", Title: "None", Empty: "Nothing is there.", Folded: true}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"tiergate on gate-1", "version v1", "2026-01-02 03:04:05 UTC", `data-age-ms="1000"`, "<dt>Sessions</dt><dd>7</dd>",
		"<li>fault</li><li>problem</li><li>caution</li>", "Caption. The first 1 of 2 are shown.",
		`class="number" aria-sort="descending"><a href="?sort=age#ages">Age</a> <small>(s)</small>`,
		`<span class="warn">5</span>`, `<polyline points="1.0,20.0 119.0,2.0"/>`, `<summary id="none">None</summary>`, "Nothing is there.",
	} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("no %s in\n%s", want, w.Body)
		}
	}
}
