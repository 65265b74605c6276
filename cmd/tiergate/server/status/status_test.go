// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"encoding/xml"
	"errors"
	"io"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"
)

// written returns the response with a page.
func written(t *testing.T, p Page) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	if err := Write(w, p); err != nil {
		t.Fatal(err)
	}
	return w
}

// element is an element of a page with its text.
type element struct {
	name       string
	attributes map[string]string
	text       string
}

// ownScript matches the script in the head. It has no text of a page.
var ownScript = regexp.MustCompile(`(?s)</style>\n<script nonce="\w+">\n"use strict";.*?</script>\n</head>`)

// parse returns the elements of a page in the order of their ends. Every start has its end.
func parse(t *testing.T, html string) []element {
	t.Helper()
	d := xml.NewDecoder(strings.NewReader(ownScript.ReplaceAllString(html, "</style></head>")))
	d.Strict, d.AutoClose, d.Entity = false, xml.HTMLAutoClose, xml.HTMLEntity
	var open, all []element
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatalf("%v in\n%s", err, html)
		}
		switch token := token.(type) {
		case xml.StartElement:
			e := element{name: token.Name.Local, attributes: map[string]string{}}
			for _, a := range token.Attr {
				e.attributes[a.Name.Local] = a.Value
			}
			open = append(open, e)
		case xml.CharData:
			for i := range open {
				open[i].text += string(token)
			}
		case xml.EndElement:
			all = append(all, open[len(open)-1])
			open = open[:len(open)-1]
		}
	}
}

// hostile are texts that clients may choose.
func hostile() []string {
	return []string{
		`<script>alert(1)</script>`, `"><img src=x onerror=alert(1)>`, `'onmouseover='alert(1)`, `javascript:alert(1)`, `{{.Nonce}}`, `</style><b>`,
		"right-to-left \u202e override \u2066 isolate", "zero\u200bwidth\ufeff", "line\u2028separator", "\xff\xfe", "\x00\x1b[31m\x7f\u0085",
		strings.Repeat("\x01", 10<<10), strings.Repeat(`"`, 10<<10),
	}
}

// wantHarmless fails the test if a page has more than its own elements, or text that cannot be
// seen.
func wantHarmless(t *testing.T, html string) {
	t.Helper()
	own := []string{
		"html", "head", "meta", "noscript", "title", "style", "body", "header", "h1", "h2", "p", "span", "nav", "ul", "li", "a", "main", "dl", "div", "dt", "dd",
		"section", "details", "summary", "table", "caption", "thead", "tbody", "tr", "th", "td", "svg", "polygon", "polyline", "rect", "small",
	}
	for _, e := range parse(t, html) {
		if !slices.Contains(own, e.name) {
			t.Errorf("element %s", e.name)
		}
		for name, value := range e.attributes {
			if strings.HasPrefix(name, "on") || name == "style" || name == "src" || name == "href" && !strings.HasPrefix(value, "#") && !strings.HasPrefix(value, "?") && value != "metrics" {
				t.Errorf("%s has %s=%q", e.name, name, value)
			}
		}
	}
	if i := strings.IndexFunc(html, func(r rune) bool { return !unicode.IsPrint(r) && r != '\n' }); i >= 0 || !utf8.ValidString(html) {
		t.Errorf("invisible text at %d in %q", i, html)
	}
}

func TestHostileTexts(t *testing.T) {
	for _, text := range hostile() {
		w := written(t, Page{
			Host: text, Version: text, Fault: errors.New(text), Problems: []string{text}, Cautions: []string{text}, Notes: []string{text},
			Facts: []Fact{{text, text, text, Bad}},
			Tables: []Table{{
				ID: "a", Title: text, Caption: text, Columns: []Column{{Title: text, Sort: "x"}, {Title: "b"}, {Title: "c"}},
				Rows:    [][]Cell{{{Text: text, Link: "?topic=" + text}, {Text: text, Note: text, Mark: Bad}, {Text: text, Chart: []int64{1, 2}}}},
				Filters: []Link{{Text: text, To: "?topic=" + text}}, Pages: []Link{{Text: text}},
			}},
		})
		wantHarmless(t, w.Body.String())
		wantHarmless(t, written(t, Page{Calm: text}).Body.String())
	}
}

func TestEscapes(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		html := written(t, Page{Tables: []Table{{Columns: make([]Column, 1), Rows: [][]Cell{Texts(text)}}}}).Body.String()
		_, cell, _ := strings.Cut(html, `<th scope="row">`)
		if got, _, _ := strings.Cut(cell, "</th>"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	f("billing", "billing")
	f("Größe 量", "Größe 量")
	f("<b>&", "&lt;b&gt;&amp;")
	f("a\u202eb", `a\u202eb`)
	f("\x1b[1m", `\u001b[1m`)
	f("\xff", `\xff`)
	f(strings.Repeat("ä", maxText), strings.Repeat("ä", maxText))
	f(strings.Repeat("ä", maxText+1), strings.Repeat("ä", maxText)+"…")
}

// A page within the limits has a bounded size, whatever its tables have.
func TestLimits(t *testing.T) {
	var tables []Table
	for range 10 {
		table := Table{ID: "a", Title: "a", Columns: make([]Column, 12), Total: 100_000}
		for range 2 * MaxRows {
			table.Rows = append(table.Rows, Texts(slices.Repeat([]string{strings.Repeat(`"`, 10<<10)}, 12)...))
		}
		tables = append(tables, table)
	}
	html := written(t, Page{Tables: tables}).Body.String()
	if len(html) > 5<<20 {
		t.Errorf("%d bytes", len(html))
	}
	if !strings.Contains(html, "of 100000 are shown.") {
		t.Error("the page does not say that rows are missing")
	}

	table := Table{ID: "a", Title: "a", Columns: make([]Column, 1), Rows: slices.Repeat([][]Cell{Texts("x")}, MaxRows+1)}
	html = written(t, Page{Tables: []Table{table}}).Body.String()
	if got := strings.Count(html, `<th scope="row">x</th>`); got != MaxRows || !strings.Contains(html, "The first 500 of 501 are shown.") {
		t.Errorf("%d rows, want %d and a sentence on the others", got, MaxRows)
	}
}

// The page loads nothing else, runs only its own script, and can be read without colours.
func TestPage(t *testing.T) {
	w := written(t, Page{
		Host: "gate-1", Version: "v1", At: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
		Tables: []Table{{
			ID: "sessions", Title: "Sessions", Caption: "Client connections.",
			Columns: []Column{{Title: "Client", Sort: "client"}, {Title: "Age", Sort: "age", Order: "descending", Kind: Number}, {Title: "Trend"}},
			Rows:    [][]Cell{{{Text: "10.0.0.7:5"}, {Text: "5s", Mark: Warn}, {Text: "from 0 to 4", Chart: []int64{0, 2, 4}}}},
		}, {ID: "none", Title: "None", Empty: "Nothing is there."}},
	})
	html := w.Body.String()
	wantHarmless(t, html)
	nonce := ""
	for _, e := range parse(t, html) {
		switch e.name {
		case "style":
			nonce = e.attributes["nonce"]
		case "th":
			if e.attributes["scope"] == "" {
				t.Errorf("th without scope: %q", e.text)
			}
		case "svg":
			if e.attributes["aria-label"] != "from 0 to 4" {
				t.Errorf("a chart without a description: %v", e.attributes)
			}
		}
	}
	want := "default-src 'none'; style-src 'nonce-" + nonce + "'; script-src 'nonce-" + nonce + "'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
	if got := w.Header().Get("Content-Security-Policy"); got != want || len(nonce) < 20 {
		t.Errorf("policy %q, want %q", got, want)
	}
	if _, body, _ := strings.Cut(html, "\n<body "); !strings.HasPrefix(body, `data-title="Ready: tiergate on gate-1">`) {
		t.Errorf("the script would take this for the body: %s", body)
	}
	for _, want := range []string{
		"<title>Ready: tiergate on gate-1</title>", "2026-01-02 03:04:05 UTC", `<caption>Client connections.</caption>`,
		`<th scope="col" class="number" aria-sort="descending"><a href="?sort=age#sessions">Age</a></th>`,
		`<table class="stacked">`, `<td class="number" data-title="Age"><span class="warn">5s</span></td>`,
		`<polyline points="1.0,20.0 60.0,11.0 119.0,2.0"/>`, "Nothing is there.",
	} {
		if !strings.Contains(html, want) {
			t.Errorf("no %s in\n%s", want, html)
		}
	}
}

// The page begins with the worst line. It is calm only if nothing is wrong and nothing is unknown.
func TestVerdict(t *testing.T) {
	f := func(p Page, title, verdict string) {
		t.Helper()
		p.Host, p.Calm = "gate", "All is on time."
		html := written(t, p).Body.String()
		if !strings.Contains(html, "<title>"+title+": tiergate on gate</title>") {
			t.Errorf("no title %q in\n%s", title, html)
		}
		first := regexp.MustCompile(`<main>\n<section id="problems" class="verdict (\w+)" aria-label="Summary">\n<ul>(.*)</ul>`)
		if got := first.FindStringSubmatch(html); got == nil || got[1]+" "+got[2] != verdict {
			t.Errorf("got %q, want %s", got, verdict)
		}
	}
	f(Page{}, "Ready", "calm <li>No problem found. All is on time.</li>")
	f(Page{Notes: []string{"n"}}, "Ready, 1 note", "neutral <li>n</li><li>No problem found in what is checked. All is on time.</li>")
	f(Page{Cautions: []string{"c"}}, "1 caution", "caution <li>c</li>")
	f(Page{Problems: []string{"a", "b"}, Cautions: []string{"c"}, Notes: []string{"n"}}, "2 problems", "trouble <li>a</li><li>b</li><li>c</li><li>n</li>")
	f(Page{Fault: errors.New("f"), Problems: []string{"a"}}, "Not ready", "trouble <li>f</li><li>a</li>")
}

func TestOnlyRowsWithAFaultAreMarked(t *testing.T) {
	rows := [][]Cell{{{Text: "a"}, {Mark: Bad}}, {{Text: "b"}, {Mark: Warn}}, {{Text: "c"}, {Mark: Good}}}
	html := written(t, Page{Tables: []Table{{Columns: make([]Column, 2), Rows: rows}}}).Body.String()
	if strings.Count(html, `<tr class="faulty">`) != 1 || !strings.Contains(html, `<tr class="faulty"><th scope="row">a<`) {
		t.Errorf("want only the row a marked in\n%s", html)
	}
}

func TestAgeOfUploads(t *testing.T) {
	now := time.Now()
	html := written(t, Page{At: now, Measured: now.Add(-75 * time.Second)}).Body.String()
	if want := `uploads read <span data-age-ms="75000">1m 15s</span> ago`; !strings.Contains(html, want) {
		t.Errorf("no %s in\n%s", want, html)
	}
	if html := written(t, Page{At: now}).Body.String(); strings.Contains(html, "uploads read") {
		t.Errorf("an age without a measurement in\n%s", html)
	}
}
