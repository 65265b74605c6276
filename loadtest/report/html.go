// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
)

// These parts are embedded in the page, which loads nothing else. A report is one file that can be read without a
// network, even years later.
var (
	//go:embed uplot/uPlot.iife.min.js
	library string
	//go:embed uplot/uPlot.min.css
	libraryStyle string
	//go:embed page/page.js
	script string
	//go:embed page/page.css
	style string
	//go:embed page/page.html
	pageText string
)

// page is the data for page.html.
type page struct {
	document
	Summary section
	Plots   plots
	// MainPlots names the group of plots that follows the result, or is empty.
	MainPlots string
	Scenario  string
	Library   template.JS
	Script    template.JS
	Style     template.CSS
}

// HTML writes the report as one self-contained page.
func HTML(w io.Writer, r *Run) error {
	t, err := template.New("page").Parse(pageText)
	if err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	p := page{
		document: r.document(), Summary: r.summary(), Plots: r.plots(), Scenario: r.Scenario.Text,
		// These can be trusted, because they are files of this package and not data of a run.
		Library: template.JS(library), Script: template.JS(script), Style: template.CSS(libraryStyle + style),
	}
	if p.Plots.has(mainPlots) {
		p.MainPlots = mainPlots
	}
	for i := range p.Sections {
		s := &p.Sections[i]
		if s.Phase { // A phase may have the same name as another section.
			s.Title = "Phase " + s.Title
		}
		s.Plots = slices.DeleteFunc(s.Plots, func(name string) bool { return !p.Plots.has(name) })
	}
	p.Sections = withContent(p.Sections)
	if err = t.Execute(w, p); err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	return nil
}
