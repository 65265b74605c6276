// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/status"
	"tiergate/internal/output"
	"tiergate/upstream/monitor"
	"tiergate/upstream/monitor/overdue"
)

// round is the last round of one cluster's upload monitor.
type round struct {
	cluster string
	// partitions are sorted by topic and partition.
	partitions []*monitor.Partition
	dirs       []monitor.LogDir
	// read is readPartition, except in tests.
	read func(*monitor.Partition) reading
}

// reading is what the monitor has concluded about a partition.
type reading struct {
	overdue.Verdict
	// pendingBytes is valid only if sized is true.
	pendingBytes int64
	sized        bool
}

func readPartition(p *monitor.Partition) reading {
	bytes, sized := p.PendingBytes()
	return reading{p.Verdict(), bytes, sized}
}

func roundsOf(all []*clusters.Cluster) (rounds []round) {
	for _, one := range all {
		if one.Monitor != nil {
			last := one.Monitor.Last()
			rounds = append(rounds, round{string(one.Name), last.Partitions, last.LogDirs, readPartition})
		}
	}
	return rounds
}

// unknownCause stands for the empty cause of an overdue partition, in tables and links.
const unknownCause = "unknown"

// cause returns the name of the cause. It is empty if there is nothing to explain.
func (r reading) cause() string {
	if r.Cause == "" && r.State == overdue.Overdue {
		return unknownCause
	}
	return string(r.Cause)
}

// stateWord is how the page shows a state.
type stateWord struct {
	state overdue.State
	title string
	mark  status.Mark
}

// stateWords has all states, in the order of the columns.
var stateWords = []stateWord{
	{overdue.Overdue, "Overdue", status.Bad},
	{overdue.Unknown, "Unknown", status.Warn},
	{overdue.CatchingUp, "Catching up", status.Plain},
	{overdue.Delayed, "Delayed", status.Plain},
	{overdue.Unverified, "Unverified", status.Plain},
	{overdue.OnTime, "On time", status.Plain},
	{overdue.CopyDisabled, "Copy disabled", status.Plain},
}

// sum adds up partitions.
type sum struct {
	overdue.Tally
	partitions int
	causes     map[string]int
	// pendingBytes leaves out the unsized partitions.
	pendingBytes int64
	unsized      int
}

func (s *sum) add(r reading) {
	s.Add(r.Verdict)
	s.partitions++
	if r.sized {
		s.pendingBytes += r.pendingBytes
	} else {
		s.unsized++
	}
	if cause := r.cause(); cause != "" {
		if s.causes == nil {
			s.causes = map[string]int{}
		}
		s.causes[cause]++
	}
}

// backlog returns the pending bytes as a text.
func (s *sum) backlog() string {
	switch {
	case s.unsized == 0:
		return output.Bytes(s.pendingBytes)
	case s.pendingBytes == 0:
		return "unknown"
	}
	return "over " + output.Bytes(s.pendingBytes)
}

// group is the partitions of one topic, or of one leader.
type group struct {
	sum
	cluster, name string
	// fullest is a broker's fullest disk, or nil.
	fullest *disk
	// weight is set by sortWorstFirst.
	weight [6]int64
}

// sortWorstFirst sorts by what needs attention, and then by the backlog. It weighs each group once, because there can be
// 100,000 of them.
func sortWorstFirst(groups []*group) {
	for _, g := range groups {
		var full int64
		if g.fullest != nil && g.fullest.nearlyFull() {
			full = 1
		}
		count := func(state overdue.State) int64 { return int64(g.Count(state)) }
		g.weight = [...]int64{full, count(overdue.Overdue), int64(len(g.causes)), count(overdue.Unknown), count(overdue.CatchingUp), g.pendingBytes}
	}
	slices.SortFunc(groups, func(a, b *group) int {
		if order := slices.Compare(b.weight[:], a.weight[:]); order != 0 {
			return order
		}
		return cmp.Or(strings.Compare(a.cluster, b.cluster), strings.Compare(a.name, b.name))
	})
}

// uploads sums up the rounds of all clusters.
type uploads struct {
	total           sum
	topics, brokers []*group
	// worst has the partition that has waited the longest, for each cause.
	worst map[string]monitored
	// disks begin with the fullest.
	disks []disk
}

func sumUp(rounds []round) *uploads {
	u := &uploads{worst: map[string]monitored{}, disks: disksOf(rounds)}
	for i := range rounds {
		u.add(&rounds[i])
	}
	sortWorstFirst(u.topics)
	sortWorstFirst(u.brokers)
	return u
}

func (u *uploads) add(of *round) {
	brokers := map[int32]*group{}
	broker := func(node int32) *group {
		if brokers[node] == nil {
			brokers[node] = &group{cluster: of.cluster, name: nodeText(node)}
			u.brokers = append(u.brokers, brokers[node])
		}
		return brokers[node]
	}
	for i, d := range u.disks { // A broker that leads nothing gets a row too.
		if d.cluster == of.cluster && broker(d.Node).fullest == nil {
			broker(d.Node).fullest = &u.disks[i]
		}
	}

	var topic *group
	for _, p := range of.partitions {
		if topic == nil || topic.name != p.Topic {
			topic = &group{cluster: of.cluster, name: p.Topic}
			u.topics = append(u.topics, topic)
		}
		r := of.read(p)
		u.total.add(r)
		topic.add(r)
		broker(p.Leader).add(r)
		if cause := r.cause(); cause != "" && (u.worst[cause].Partition == nil || r.Due > u.worst[cause].reading.Due) {
			u.worst[cause] = monitored{p, of.cluster, r}
		}
	}
}

// noLeader stands for the node id of a partition without a leader.
const noLeader = "none"

func nodeText(node int32) string {
	if node < 0 {
		return noLeader
	}
	return strconv.Itoa(int(node))
}

// uploadSections returns the figures that the page leads with, and the tables on uploads and disks. noDisks says why
// there may be no disk.
func uploadSections(rounds []round, q query, noDisks string, now time.Time) ([]status.Fact, []status.Table) {
	u := sumUp(rounds)
	if u.total.partitions == 0 {
		return nil, nil // The lines at the top say why.
	}
	var tables []status.Table
	if len(u.worst) > 0 {
		tables = append(tables, u.causeTable())
	}
	tables = append(tables, u.brokerTable(q), u.topicTable(q), partitionTable(rounds, q, now), diskTable(u.disks, q, noDisks))
	dropEmpty(tables)
	return []status.Fact{u.backlogFact(), diskFact(u.disks, noDisks), u.statesFact()}, tables
}

func (u *uploads) backlogFact() status.Fact {
	f := status.Fact{Name: "Backlog", Value: u.total.backlog(), Note: "An estimate of what is not uploaded yet."}
	if n := u.total.unsized; n > 0 {
		f.Note = fmt.Sprintf("The pending bytes of %s are unknown.", partitionsText(n))
	}
	return f
}

func (u *uploads) statesFact() status.Fact {
	var others []string
	for _, w := range stateWords {
		if n := u.total.Count(w.state); n > 0 && w.state != overdue.OnTime {
			others = append(others, output.Grouped(n)+" "+strings.ToLower(w.title))
		}
	}
	return status.Fact{
		Name: "Partitions on time", Note: strings.Join(others, ", "),
		Value: output.Grouped(u.total.Count(overdue.OnTime)) + " of " + output.Grouped(u.total.partitions),
	}
}

func partitionsText(n int) string {
	if n == 1 {
		return "1 partition"
	}
	return output.Grouped(n) + " partitions"
}

// causesByCount returns the causes, beginning with the most frequent one.
func (s *sum) causesByCount() (causes []string) {
	for cause := range s.causes {
		causes = append(causes, cause)
	}
	slices.SortFunc(causes, func(a, b string) int { return cmp.Or(cmp.Compare(s.causes[b], s.causes[a]), cmp.Compare(a, b)) })
	return causes
}

// causeTable has the next step for each cause, once.
func (u *uploads) causeTable() status.Table {
	t := status.Table{
		ID: "causes", Title: "Causes", Caption: "Why closed segments are not uploaded, and what to do.",
		Columns: []status.Column{
			{Title: "Cause"},
			{Title: "Partitions", Kind: status.Number},
			{Title: "Longest wait", Kind: status.Name},
			{Title: "Next step", Kind: status.Long},
		},
	}
	for _, cause := range u.total.causesByCount() {
		worst := u.worst[cause]
		example := fmt.Sprintf("%s on node %s", worst.name(), nodeText(worst.Leader))
		if worst.cluster != "" {
			example += " of " + worst.cluster
		}
		t.Rows = append(t.Rows, []status.Cell{
			{Text: cause},
			{Text: output.Grouped(u.total.causes[cause]), Link: query{byCause: cause}.link(partitionSection)},
			{Text: example, Note: worst.finding()},
			{Text: worst.reading.Cause.NextStep()},
		})
	}
	return t
}

// groupRows is the number of brokers, topics or disks on one page.
const groupRows = 12

func (u *uploads) brokerTable(q query) status.Table {
	t := status.Table{
		ID: "uploads-by-broker", Title: "Uploads by broker", Caption: "The partitions that each broker leads, the worst broker first.",
		Columns: append(groupColumns(status.Column{Title: "Node", Kind: status.Number}), status.Column{Title: "Fullest disk", Kind: status.Percent}),
	}
	var shown []*group
	shown, t.Pages = pageOf(u.brokers, paging{brokerPage, t.ID, groupRows}, q)
	for _, g := range shown {
		var fullest status.Cell
		if g.fullest != nil {
			fullest = g.fullest.usedCell()
		} else if g.name != noLeader {
			fullest.Text = "unknown"
		}
		t.Rows = append(t.Rows, append(g.row(byLeader), fullest))
	}
	return t
}

func (u *uploads) topicTable(q query) status.Table {
	t := status.Table{
		ID: "uploads-by-topic", Title: "Uploads by topic", Caption: "The partitions of each topic, the worst topic first.",
		Columns: groupColumns(status.Column{Title: "Topic", Kind: status.Name}),
	}
	var shown []*group
	shown, t.Pages = pageOf(u.topics, paging{topicPage, t.ID, groupRows}, q)
	for _, g := range shown {
		t.Rows = append(t.Rows, g.row(byTopic))
	}
	return t
}

func groupColumns(first status.Column) []status.Column {
	columns := []status.Column{first, {Title: "Cluster"}, {Title: "Partitions", Kind: status.Number}}
	for _, w := range stateWords {
		columns = append(columns, status.Column{Title: w.title, Kind: status.Number})
	}
	return append(columns, status.Column{Title: "Overdue by", Kind: status.Number}, status.Column{Title: "Causes", Kind: status.Name},
		status.Column{Title: "Bytes pending", Kind: status.Number})
}

// row returns the cells for groupColumns. They lead to the partitions that the parameter selects.
func (g *group) row(parameter string) []status.Cell {
	selected := query{byCluster: g.cluster, parameter: g.name}
	row := []status.Cell{{Text: g.name, Link: selected.link(partitionSection)}, {Text: g.cluster}, {Text: output.Grouped(g.partitions)}}
	for _, w := range stateWords {
		var count status.Cell
		if n := g.Count(w.state); n > 0 {
			count = status.Cell{Text: output.Grouped(n), Mark: w.mark, Link: selected.with(byState, string(w.state)).link(partitionSection)}
		}
		row = append(row, count)
	}
	longest := ""
	if g.Longest > 0 {
		longest = output.Duration(g.Longest)
	}
	causes := g.causesByCount()
	for i, cause := range causes {
		causes[i] = fmt.Sprintf("%s (%s)", cause, output.Grouped(g.causes[cause]))
	}
	return append(row, status.Texts(longest, strings.Join(causes, ", "), g.backlog())...)
}
