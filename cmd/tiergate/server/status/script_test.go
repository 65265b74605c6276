// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"tiergate/test/kit/chromium"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// The script keeps the page true, and keeps what the reader has done with it.
func TestScript(t *testing.T) {
	stand.Tier(t, stand.CI)
	tab := chromium.Start(t)
	var current atomic.Pointer[Page]
	server := reserved.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if p := current.Load(); p != nil {
			Write(w, *p)
		} else {
			http.Error(w, "busy", http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	serve := func(version string, problems ...string) {
		rows := slices.Repeat([][]Cell{Texts("row")}, 100)
		current.Store(&Page{Host: "gate", Version: version, Problems: problems, Tables: []Table{
			{ID: "rows", Title: "Rows", Columns: make([]Column, 1), Rows: rows, Pages: []Link{{Text: "Next", To: "?page=2#rows"}}},
			{ID: "folded", Title: "Folded", Folded: true},
		}})
	}
	// open stops the page's timer, so that only the test refreshes the page.
	open := func(t *testing.T) {
		serve("1")
		tab.Open(t, server.URL, 1440, 900)
		tab.Run(t, "attempted = Infinity")
		tab.Await(t, "!fetching")
		tab.Run(t, "attempted = received = Infinity")
	}
	const (
		refresh     = "refresh().then(() => { attempted = Infinity })"
		selectWord  = `getSelection().selectAllChildren(document.querySelector("h1"))`
		shown       = `[document.title, document.querySelector("#problems").className, document.body.innerText.match(/version \d/)[0]].join("|")`
		calmVersion = `"Ready: tiergate on gate|verdict calm|version `
	)

	t.Run("the page refreshes itself", func(t *testing.T) {
		open(t)
		serve("2", "late")
		tab.Run(t, "attempted = 0")
		tab.Await(t, shown+` === "1 problem: tiergate on gate|verdict trouble|version 2"`)
	})
	t.Run("a selection does not hide an outage, or its end", func(t *testing.T) {
		open(t)
		tab.Run(t, selectWord)
		serve("2", "late")
		tab.Run(t, refresh)
		tab.Want(t, shown, `"1 problem: tiergate on gate|verdict trouble|version 2"`)
		tab.Run(t, selectWord)
		serve("3")
		tab.Run(t, refresh)
		tab.Want(t, shown, calmVersion+`3"`)
	})
	t.Run("a selection stays for a while without news", func(t *testing.T) {
		open(t)
		tab.Run(t, selectWord)
		serve("2")
		tab.Run(t, refresh)
		tab.Want(t, "getSelection().toString()", `"tiergate on gate"`)
		tab.Want(t, shown, calmVersion+`1"`)
		tab.Run(t, "received = Date.now() - selectedMs;"+refresh)
		tab.Want(t, shown, calmVersion+`2"`)
	})
	t.Run("a refresh keeps the reader's place", func(t *testing.T) {
		open(t)
		tab.Run(t, `document.querySelector("details").open = true; document.querySelector(".links a").focus(); scrollTo(0, 700)`)
		serve("2")
		tab.Run(t, refresh)
		tab.Want(t, shown, calmVersion+`2"`)
		tab.Want(t, `[document.querySelector("details").open, document.activeElement.textContent, scrollY]`, `[true,"Next",700]`)
	})
	t.Run("without a response there is no tick", func(t *testing.T) {
		const state = `[document.title, document.querySelector("#problems").checkVisibility(), document.querySelector("#stale").checkVisibility()]`
		open(t)
		tab.Run(t, selectWord)
		current.Store(nil)
		tab.Run(t, refresh)
		tab.Want(t, state, `["No response: tiergate on gate",false,true]`)
		serve("2")
		tab.Run(t, refresh)
		tab.Want(t, state, `["Ready: tiergate on gate",true,false]`)
		server.Close()
		tab.Run(t, refresh)
		tab.Want(t, state, `["No response: tiergate on gate",false,true]`)
		tab.Want(t, `document.querySelector("#failure").textContent`, `"No response from tiergate"`)
	})
}
