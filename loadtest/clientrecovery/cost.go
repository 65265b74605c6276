// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tiergate/internal/output"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/gate"
)

// maxConnectionPercent is how many connections the brokers may get from tiergate, for 100 from direct clients.
const maxConnectionPercent = 110

// cost is what one tiergate has done to clients and brokers in all rounds of a harmless event.
type cost struct {
	proxy string
	// connections reached the brokers through it. direct is the figure for equally many direct clients.
	connections, direct int
	// ended counts the sessions that their clients did not close, by reason.
	ended map[string]int
}

// addCosts adds the costs of this round to a result.
func (s *scene) addCosts(ctx context.Context, r *Result) error {
	for i, p := range s.proxies {
		if i == len(r.costs) {
			r.costs = append(r.costs, cost{proxy: p.name, ended: map[string]int{}})
		}
		c := &r.costs[i]
		c.connections += int(p.entrance.connections.Load())
		c.direct += int(s.entrances[0].connections.Load()) * len(s.options.Listeners)

		page, err := p.gate.Get(ctx, "/metrics")
		if err != nil {
			return err
		}
		if err := c.addEnded(page); err != nil {
			return err
		}
	}
	return nil
}

// addEnded counts the ended sessions on a page of metrics.
func (c *cost) addEnded(page string) error {
	const metric = "tiergate_sessions_ended_total"
	if !strings.Contains(page, metric+"{") {
		return fmt.Errorf("%s has no metric %s", c.proxy, metric)
	}

	for series, count := range gate.Series(page) {
		_, rest, _ := strings.Cut(series, `reason="`)
		reason, _, _ := strings.Cut(rest, `"`)
		if strings.HasPrefix(series, metric+"{") && reason != "client_closed" && count > 0 {
			c.ended[reason] += int(count)
		}
	}
	return nil
}

func (c *cost) endedText() string {
	if len(c.ended) == 0 {
		return "0"
	}
	return output.Tally(c.ended)
}

// hasConnectionBaseline reports whether all direct clients worked. One that is stuck may connect again and again.
func (r Result) hasConnectionBaseline() bool {
	return !slices.ContainsFunc(r.Outcomes, func(o Outcome) bool { return o.Route == Direct && o.Stuck })
}

// Costlier has a sentence if the brokers got too many connections from tiergate in a harmless event.
func (r Result) Costlier() []string {
	if len(r.costs) == 0 || !r.hasConnectionBaseline() {
		return nil
	}
	c := r.costs[0]
	if 100*c.connections <= maxConnectionPercent*c.direct {
		return nil
	}
	return []string{fmt.Sprintf("%s: the brokers got %d connections, and %d directly", r.Event, c.connections, c.direct)}
}

func costTable(results []Result) report.Table {
	table := report.Table{
		Title: "Sessions and connections in harmless events",
		Text:  "Sessions that their clients closed do not count. The last column is for equally many direct clients.",
		Head:  []string{"event", "proxy", "sessions ended", "connections to brokers", "directly"},
	}
	for _, r := range results {
		for _, c := range r.costs {
			row := []string{r.Event, c.proxy, c.endedText(), strconv.Itoa(c.connections), strconv.Itoa(c.direct)}
			table.Rows = append(table.Rows, row)
		}
		if len(r.costs) > 0 && !r.hasConnectionBaseline() {
			table.Missing = append(table.Missing, r.Event+": a direct client was stuck, so connections were not compared")
		}
	}
	return table
}
