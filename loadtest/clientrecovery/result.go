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
// that a direct client pauses as long. Connections vary by chance too, so their sums over all rounds are compared.
type Result struct {
	Event    string
	Rounds   int
	Outcomes []Outcome
	// costs begin with that of the tiergate under test. Only harmless events have any.
	costs []cost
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
	return strings.TrimSpace(t.library + " " + t.role)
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
// In a harmless event, a session that ended is a failure too.
func (r Result) Failures() []string {
	var all []string
	if len(r.costs) > 0 && len(r.costs[0].ended) > 0 {
		all = append(all, fmt.Sprintf("%s: sessions ended: %s", r.Event, r.costs[0].endedText()))
	}
	for _, t := range tallies(r.Outcomes) {
		problems := t.problems()
		if judged(t.route) && len(problems) > 0 {
			all = append(all, fmt.Sprintf("%s, %s through %s: %s", r.Event, t.client(), t.route, strings.Join(problems, ", ")))
		}
	}
	return all
}

// Slower describes the clients behind tiergate whose longest pause exceeds the direct one by more than the margin.
func (r Result) Slower() []string {
	var slower []string
	for _, t := range tallies(r.Outcomes) {
		direct, found := r.baseline(t)
		if found && judged(t.route) && t.stuck == 0 && t.pause > direct+margin {
			slower = append(slower, fmt.Sprintf("%s, %s through %s: a pause of %s s, and of %s s directly",
				r.Event, t.client(), t.route, seconds(t.pause), seconds(direct)))
		}
	}
	return slower
}

// baseline returns the longest pause of the equal direct clients. A stuck one is left out, because it would excuse
// any pause. If all of them were stuck, the other direct clients that caught up stand in.
func (r Result) baseline(t tally) (pause time.Duration, found bool) {
	served := tallies(slices.DeleteFunc(slices.Clone(r.Outcomes), func(o Outcome) bool {
		return o.Route != Direct || o.Stuck
	}))
	if i := index(served, t.library, t.role, Direct); i >= 0 {
		return served[i].pause, true
	}

	for _, other := range served {
		pause = max(pause, other.pause)
	}
	return pause, len(served) > 0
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
	beside := report.Table{Title: "Problems behind the other binaries", Text: direct.Text}
	counts := report.Table{Title: "Records", Head: []string{"route", "acknowledged", "consumed", "lost", "duplicated"}}
	for _, r := range results {
		faults = slices.Concat(faults, r.Failures(), r.Slower(), r.Costlier())
		all := tallies(r.Outcomes)
		for _, t := range all {
			problems := strings.Join(t.problems(), ", ")
			if t.route != Direct {
				if problems != "" && !judged(t.route) {
					item := fmt.Sprintf("%s, %s through %s: %s", r.Event, t.client(), t.route, problems)
					beside.Items = append(beside.Items, item)
				}
				continue
			}
			if _, found := r.baseline(t); !found {
				gap := fmt.Sprintf("%s, %s: no direct client caught up, so pauses were not compared", r.Event, t.client())
				pauses.Missing = append(pauses.Missing, gap)
			}
			row := []string{r.Event, t.client(), strconv.Itoa(r.Rounds)}
			for _, route := range routes {
				row = append(row, all[index(all, t.library, t.role, route)].cell())
			}
			pauses.Rows = append(pauses.Rows, row)
			if problems != "" {
				direct.Items = append(direct.Items, fmt.Sprintf("%s, %s: %s", r.Event, t.client(), problems))
			}
		}
	}
	for _, route := range routes {
		counts.Rows = append(counts.Rows, countRecords(results, route))
	}
	tables = []report.Table{pauses, counts, costTable(results), direct, beside}
	return slices.DeleteFunc(tables, func(t report.Table) bool { return len(t.Rows)+len(t.Items) == 0 }), faults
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
	sent := records[Producer] + records[AcksOne] + records[AcksZero]
	return []string{route, strconv.Itoa(sent), strconv.Itoa(records[Consumer]), strconv.Itoa(lost), strconv.Itoa(duplicated)}
}

func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) }
