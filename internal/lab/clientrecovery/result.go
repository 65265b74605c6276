// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiergate/loadtest/report"
)

// margin is how much longer than the direct pause the pause through tiergate may be.
const margin = 2 * time.Second

// Result has the outcomes of all clients in all rounds of an event.
//
// Clients choose at random which broker they try, and a bad choice costs them a timeout on any route. So the longest pause of all
// rounds is compared with the longest direct one. A further round never discards a long pause through tiergate. It can only show
// that a direct client pauses as long.
type Result struct {
	Event    string
	Rounds   int
	Outcomes []Outcome
}

// tally sums up the outcomes of equal clients on one route.
type tally struct {
	library, role, route string
	clients, stuck       int
	lost, duplicated     int
	pause                time.Duration
	firstError           string
}

// tallies groups outcomes, in the order in which they first occur.
func tallies(outcomes []Outcome) []tally {
	var all []tally
	for _, o := range outcomes {
		i := index(all, o.Library, o.Role, o.Route)
		if i < 0 {
			i = len(all)
			all = append(all, tally{library: o.Library, role: o.Role, route: o.Route})
		}
		t := &all[i]
		t.clients++
		if o.Stuck {
			t.stuck++
		}
		t.lost += o.Lost
		t.duplicated += o.Duplicated
		t.pause = max(t.pause, o.Pause)
		t.firstError = cmp.Or(t.firstError, o.Error)
	}
	return all
}

func index(all []tally, library, role, route string) int {
	return slices.IndexFunc(all, func(t tally) bool { return t.library == library && t.role == role && t.route == route })
}

func (t tally) client() string {
	if t.role == Lister {
		return "kcat -L"
	}
	return t.library + " " + t.role
}

// problems says what went wrong, apart from the length of the pause.
func (t tally) problems() []string {
	var all []string
	if t.stuck > 0 {
		all = append(all, fmt.Sprintf("%d of %d stuck", t.stuck, t.clients))
	}
	if t.lost > 0 {
		all = append(all, fmt.Sprintf("%d records lost", t.lost))
	}
	if t.duplicated > 0 {
		all = append(all, fmt.Sprintf("%d records duplicated", t.duplicated))
	}
	if t.firstError != "" {
		all = append(all, "error: "+t.firstError)
	}
	return all
}

// Failures describes the clients behind tiergate that were stuck, lost or duplicated records, or got an error.
func (r Result) Failures() []string {
	var all []string
	for _, t := range tallies(r.Outcomes) {
		problems := t.problems()
		if t.route != Direct && len(problems) > 0 {
			all = append(all, fmt.Sprintf("%s, %s through %s: %s", r.Event, t.client(), t.route, strings.Join(problems, ", ")))
		}
	}
	return all
}

// Slower describes the clients behind tiergate whose longest pause exceeds the direct one by more than the margin.
func (r Result) Slower() []string {
	var slower []string
	all := tallies(r.Outcomes)
	for _, t := range all {
		direct := all[index(all, t.library, t.role, Direct)]
		if t.stuck == 0 && t.pause > direct.pause+margin {
			slower = append(slower, fmt.Sprintf("%s, %s through %s: a pause of %s s, and of %s s directly",
				r.Event, t.client(), t.route, seconds(t.pause), seconds(direct.pause)))
		}
	}
	return slower
}

// summary describes one round in a line.
func summary(outcomes []Outcome) string {
	byRoute := slices.Clone(outcomes)
	for i := range byRoute {
		byRoute[i].Library = ""
		byRoute[i].Role = ""
	}
	var parts []string
	for _, t := range tallies(byRoute) {
		part := fmt.Sprintf("%s %s s", t.route, seconds(t.pause))
		if problems := t.problems(); len(problems) > 0 {
			part += " (" + strings.Join(problems, ", ") + ")"
		}
		parts = append(parts, part)
	}
	return "longest pause " + strings.Join(parts, ", ")
}

// Tables returns the results for a report, and a sentence for each reason why tiergate failed.
func Tables(results []Result) (tables []report.Table, faults []string) {
	if len(results) == 0 {
		return nil, nil
	}
	var routes []string
	for _, o := range results[0].Outcomes {
		if !slices.Contains(routes, o.Route) {
			routes = append(routes, o.Route)
		}
	}
	pauses := report.Table{
		Title: "Longest pause in seconds",
		Text:  `A figure after ">" is that of a client that had not caught up when the round ended.`,
		Head:  append([]string{"event", "client", "rounds"}, routes...),
	}
	direct := report.Table{Title: "Problems of the direct clients", Text: "They do not count against tiergate."}
	counts := report.Table{Title: "Records", Head: []string{"route", "acknowledged", "consumed", "lost", "duplicated"}}
	for _, r := range results {
		faults = slices.Concat(faults, r.Failures(), r.Slower())
		all := tallies(r.Outcomes)
		for _, t := range all {
			if t.route != Direct {
				continue
			}
			row := []string{r.Event, t.client(), strconv.Itoa(r.Rounds)}
			for _, route := range routes {
				row = append(row, all[index(all, t.library, t.role, route)].cell())
			}
			pauses.Rows = append(pauses.Rows, row)
			if problems := t.problems(); len(problems) > 0 {
				direct.Items = append(direct.Items, fmt.Sprintf("%s, %s: %s", r.Event, t.client(), strings.Join(problems, ", ")))
			}
		}
	}
	for _, route := range routes {
		counts.Rows = append(counts.Rows, countRecords(results, route))
	}
	tables = []report.Table{pauses, counts}
	if len(direct.Items) > 0 {
		tables = append(tables, direct)
	}
	return tables, faults
}

func (t tally) cell() string {
	if t.stuck > 0 {
		return "> " + seconds(t.pause)
	}
	return seconds(t.pause)
}

// countRecords returns the row of a route in the table of records.
func countRecords(results []Result, route string) []string {
	records := map[string]int{}
	var lost, duplicated int
	for _, r := range results {
		for _, o := range r.Outcomes {
			if o.Route == route {
				records[o.Role] += o.Records
				lost += o.Lost
				duplicated += o.Duplicated
			}
		}
	}
	return []string{route, strconv.Itoa(records[Producer]), strconv.Itoa(records[Consumer]), strconv.Itoa(lost), strconv.Itoa(duplicated)}
}

func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) }
