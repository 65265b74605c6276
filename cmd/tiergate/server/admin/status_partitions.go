// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/server/status"
	"tiergate/internal/output"
	"tiergate/upstream/monitor"
	"tiergate/upstream/monitor/overdue"
)

const (
	// partitionSection is the fragment of the table of partitions.
	partitionSection = "uploads"
	// partitionRows is the number of partitions on one page.
	partitionRows = 25
)

// monitored is a partition of an upload monitor.
type monitored struct {
	*monitor.Partition
	cluster string
	reading reading
}

// place is the position of a partition in the table. It is small, because all partitions may have to be sorted.
type place struct {
	rank, round, index int
	due                time.Duration
}

// worsePlaceFirst keeps equal partitions in the order of their names, so that a healthy page does not change its order.
func worsePlaceFirst(a, b place) int {
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(b.due, a.due), cmp.Compare(a.round, b.round), cmp.Compare(a.index, b.index))
}

// rank sorts partitions in the order of stateWords. Among the unknown ones, those with a cause come first, and then those
// with a fault.
func (p monitored) rank() int {
	rank := 3 * p.stateIndex()
	switch {
	case p.reading.State != overdue.Unknown || p.reading.Cause != "":
		return rank
	case p.Err != nil:
		return rank + 1
	}
	return rank + 2
}

func (p monitored) stateIndex() int {
	state := p.reading.State
	return slices.IndexFunc(stateWords, func(w stateWord) bool { return w.state == state })
}

// selectPartitions returns the partitions that q selects, the worst first. states counts those that it would select
// without the parameter state.
func selectPartitions(rounds []round, q query) (places []place, states overdue.Tally) {
	cluster, topic, leader := q[byCluster], q[byTopic], q[byLeader]
	state, cause := q[byState], q[byCause]
	allows := func(wanted, value string) bool { return wanted == "" || wanted == value }
	for r, of := range rounds {
		places = slices.Grow(places, len(of.partitions))
		for i, partition := range of.partitions {
			if !allows(cluster, of.cluster) || !allows(topic, partition.Topic) || leader != "" && leader != nodeText(partition.Leader) {
				continue
			}
			p := monitored{partition, of.cluster, of.read(partition)}
			if !allows(cause, p.reading.cause()) {
				continue
			}
			states.Add(p.reading.Verdict)
			if allows(state, string(p.reading.State)) {
				places = append(places, place{p.rank(), r, i, p.reading.By()})
			}
		}
	}
	slices.SortFunc(places, worsePlaceFirst)
	return places, states
}

// partitionTable shows one page of the partitions that q selects.
func partitionTable(rounds []round, q query, now time.Time) status.Table {
	t := status.Table{
		ID: partitionSection, Title: "Partitions",
		Caption: "A partition is overdue once a closed segment has been due for upload for longer than monitor.overdue_after, " +
			"which is " + overdue.InWords(overdue.After) + " by default. " +
			"Oldest is the age of the first pending record, which also grows on an idle partition.",
		Empty: "No monitored partition matches.",
		Columns: []status.Column{
			{Title: "Partition", Kind: status.Name},
			{Title: "Cluster"},
			{Title: "State"},
			{Title: "Leader", Kind: status.Number},
			{Title: "Records pending", Unit: "count", Kind: status.Number},
			{Title: "Trend"},
			{Title: "Oldest", Kind: status.Number},
			{Title: "Latest tiered", Unit: "offset", Kind: status.Number},
			{Title: "Pending upload", Unit: "offset", Kind: status.Number},
			{Title: "End", Unit: "offset", Kind: status.Number},
			{Title: "Bytes pending", Unit: "estimate", Kind: status.Number},
			{Title: "Local bytes", Kind: status.Number},
		},
	}
	places, states := selectPartitions(rounds, q)
	t.Filters = filterLinks(q, &states)
	places, t.Pages = pageOf(places, paging{partitionPage, t.ID, partitionRows}, q)
	for _, at := range places {
		of := rounds[at.round]
		p := of.partitions[at.index]
		t.Rows = append(t.Rows, monitored{p, of.cluster, of.read(p)}.row(now))
	}
	return t
}

// filterLinks returns a link for each state that has partitions, and one that removes each other filter.
func filterLinks(q query, states *overdue.Tally) (links []status.Link) {
	q = q.with(partitionPage, "")
	for _, name := range []string{byCluster, byTopic, byLeader, byCause} {
		if q[name] != "" {
			links = append(links, status.Link{Text: name + " " + q[name] + " ×", To: q.with(name, "").link(partitionSection), Current: true})
		}
	}
	ofState := func(text, state string) status.Link {
		return status.Link{Text: text, To: q.with(byState, state).link(partitionSection), Current: q[byState] == state}
	}
	links = append(links, ofState("All states", ""))
	for _, w := range stateWords {
		if n := states.Count(w.state); n > 0 || q[byState] == string(w.state) {
			links = append(links, ofState(output.Grouped(n)+" "+strings.ToLower(w.title), string(w.state)))
		}
	}
	return links
}

func (p monitored) name() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition.Partition) }

// finding says what was seen. Without a cause, the error of an unknown partition says more than its verdict.
func (p monitored) finding() string {
	switch r := p.reading; {
	case r.TransactionalID != "":
		return fmt.Sprintf("%s (transactional id %q)", r.Finding(), r.TransactionalID)
	case r.State == overdue.Unknown && r.Cause == "" && p.Err != nil:
		return p.Err.Error()
	}
	return p.reading.Finding()
}

func (p monitored) stateCell() status.Cell {
	w := stateWords[p.stateIndex()]
	cell := status.Cell{Text: strings.ToLower(w.title), Mark: w.mark, Note: p.finding()}
	if w.state == overdue.Overdue {
		cell.Text += " by " + output.Duration(p.reading.Due)
	}
	if w.state == overdue.Unknown && p.Err != nil {
		cell.Mark = status.Bad
	}
	return cell
}

func (p monitored) row(now time.Time) []status.Cell {
	pending := status.Cell{Text: output.Grouped(p.Pending())}
	offsets := status.Texts(offsetText(p.LatestTiered), offsetText(p.PendingUpload), offsetText(p.End))
	switch p.Progress().Unknown() {
	case overdue.ReasonNoOffsets:
		pending.Text = "-"
		offsets = status.Texts("-", "-", "-")
	case overdue.ReasonNoConfig, overdue.ReasonLeaderUnaware, overdue.ReasonCopyDisabled:
		pending.Text = "unknown"
	}
	var trend status.Cell
	if len(p.Trend) > 1 {
		trend = status.Cell{Chart: p.Trend, Text: fmt.Sprintf("Records pending in the last %d rounds: from %s to %s, at most %s",
			len(p.Trend), output.Grouped(p.Trend[0]), output.Grouped(p.Trend[len(p.Trend)-1]), output.Grouped(slices.Max(p.Trend)))}
	}
	oldest := status.Cell{Text: "-"}
	if age, ok := p.Age(now); ok {
		oldest.Text = output.Duration(age)
	}
	known := func(text string, known bool) string { return map[bool]string{true: text, false: "unknown"}[known] }
	localBytes, hasLocalBytes := p.LocalBytes()
	bytes := status.Texts(known(output.Bytes(p.reading.pendingBytes), p.reading.sized), known(output.Bytes(localBytes), hasLocalBytes))
	state := []status.Cell{p.stateCell(), {Text: nodeText(p.Leader)}, pending, trend, oldest}
	return slices.Concat(status.Texts(p.name(), p.cluster), state, offsets, bytes)
}

// offsetText formats an offset. The value -1 means that there is no offset.
func offsetText(offset int64) string {
	if offset < 0 {
		return "-"
	}
	return output.Grouped(offset)
}
