// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"tiergate/cmd/tiergate/internal/clusters"
	"tiergate/cmd/tiergate/internal/status"
	"tiergate/internal/number"
	"tiergate/internal/overdue"
	"tiergate/internal/upload"
	"tiergate/upstream/monitor"
)

// maxWorst is the number of partitions of the upload monitor that the page shows.
const maxWorst = 20

// monitored is a partition of an upload monitor.
type monitored struct {
	*monitor.Partition
	cluster string
}

// uploadTable shows the partitions whose uploads are the furthest behind.
func uploadTable(to []*clusters.Cluster, now time.Time) status.Table {
	t := status.Table{
		ID: "uploads", Title: "Uploads",
		Caption: fmt.Sprintf("A partition is overdue once a closed segment has been due for upload for more than %.0f minutes. "+
			"Oldest is the age of the first pending record, which also grows on an idle partition.", overdue.After.Minutes()),
		Empty: "The upload monitor has no partitions.",
		Columns: []status.Column{
			{Title: "Partition"},
			{Title: "Cluster"},
			{Title: "Overdue"},
			{Title: "Leader", Kind: status.Number},
			{Title: "Records pending", Unit: "count", Kind: status.Number},
			{Title: "Trend"},
			{Title: "Oldest", Kind: status.Number},
			{Title: "Latest tiered", Unit: "offset", Kind: status.Number},
			{Title: "Pending upload", Unit: "offset", Kind: status.Number},
			{Title: "End", Unit: "offset", Kind: status.Number},
			{Title: "Bytes pending", Unit: "estimate", Kind: status.Number},
			{Title: "Local bytes", Kind: status.Number},
			{Title: "Fault", Kind: status.Long},
		},
	}
	worseFirst := func(a, b monitored) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(orZero(b.Overdue()), orZero(a.Overdue())),
			cmp.Compare(orZero(b.Age(now)), orZero(a.Age(now))), cmp.Compare(b.Pending(), a.Pending()))
	}
	// An open page asks every few seconds, so the partitions of a large cluster are not all sorted.
	var worst []monitored
	for _, one := range to {
		for _, partition := range one.Monitor.Partitions() {
			t.Total++
			p, at := monitored{partition, string(one.Name)}, len(worst)
			for at > 0 && worseFirst(p, worst[at-1]) < 0 {
				at--
			}
			worst = slices.Insert(worst, at, p)
			worst = worst[:min(len(worst), maxWorst)]
		}
	}
	for _, p := range worst {
		t.Rows = append(t.Rows, p.row(now))
	}
	return t
}

func orZero(d time.Duration, _ bool) time.Duration { return d }

// rank sorts partitions in the order of the lines at the top of the page: overdue ones, those with a fault, and other
// unknown ones. Partitions whose copying is disabled come last.
func (p monitored) rank() int {
	switch state := p.Verdict().State(); {
	case state == overdue.Overdue:
		return 0
	case state == overdue.Unknown && p.Err != nil:
		return 1
	case state == overdue.Unknown:
		return 2
	case state == overdue.OnTime:
		return 3
	}
	return 4
}

func overdueCell(v overdue.Verdict) status.Cell {
	switch v.State() {
	case overdue.Overdue:
		return status.Cell{Text: "by " + number.Duration(v.Due), Mark: status.Bad}
	case overdue.OnTime:
		return status.Cell{Text: "no"}
	case overdue.CopyDisabled:
		return status.Cell{Text: "-"}
	case overdue.Unknown:
	}
	return status.Cell{Text: "unknown", Mark: status.Warn}
}

func (p monitored) row(now time.Time) []status.Cell {
	leader := "-"
	if p.Leader >= 0 {
		leader = strconv.Itoa(int(p.Leader))
	}
	pendingBytes, hasPendingBytes := p.PendingBytes()
	localBytes, hasLocalBytes := p.LocalBytes()
	known := func(text string, known bool) string { return map[bool]string{true: text, false: "unknown"}[known] }
	pending := status.Cell{Text: number.Grouped(p.Pending())}
	trend := status.Cell{}
	oldest := status.Cell{Text: "-"}
	fault := status.Cell{Text: errorText(p.Err)}
	offsets := status.Texts(offsetText(p.LatestTiered), offsetText(p.PendingUpload), offsetText(p.End))
	if len(p.Trend) > 1 {
		trend = status.Cell{Chart: p.Trend, Text: fmt.Sprintf("Records pending in the last %d rounds: from %s to %s, at most %s",
			len(p.Trend), number.Grouped(p.Trend[0]), number.Grouped(p.Trend[len(p.Trend)-1]), number.Grouped(slices.Max(p.Trend)))}
	}
	if age, ok := p.Age(now); ok {
		oldest.Text = number.Duration(age)
	}
	switch p.Progress().Unknown() {
	case upload.NoOffsets:
		pending.Text = "-"
		offsets = status.Texts("-", "-", "-")
		fault.Mark = status.Bad
	case upload.NoConfig, upload.LeaderUnaware:
		pending.Text = "unknown"
		fault.Mark = status.Bad
	case upload.CopyDisabled:
		pending.Text = "unknown"
	}
	partition := status.Texts(fmt.Sprintf("%s-%d", p.Topic, p.Partition.Partition), p.cluster)
	state := []status.Cell{overdueCell(p.Verdict()), {Text: leader}, pending, trend, oldest}
	backlog := status.Texts(known(number.Bytes(pendingBytes), hasPendingBytes), known(number.Bytes(localBytes), hasLocalBytes))
	return slices.Concat(partition, state, offsets, backlog, []status.Cell{fault})
}

// offsetText formats an offset. The value -1 means that there is no offset.
func offsetText(offset int64) string {
	if offset < 0 {
		return "-"
	}
	return number.Grouped(offset)
}

// diskTable shows the log directories of the brokers, beginning with the directory that has the least space.
func diskTable(to []*clusters.Cluster, of monitors) status.Table {
	t := status.Table{
		ID: "disks", Title: "Disks", Caption: "The brokers' log directories, and the space on their file systems.",
		Empty: "No broker has reported its space.",
		Columns: []status.Column{
			{Title: "Node", Kind: status.Number},
			{Title: "Cluster"},
			{Title: "Directory", Kind: status.Long},
			{Title: "Usable", Kind: status.Number},
			{Title: "Total", Kind: status.Number},
		},
	}
	if of.sizesDenied {
		t.Empty += " The upload monitor needs DESCRIBE on the cluster for that."
	} else if of.partitions == 0 {
		t.Empty = "The upload monitor reads the disks only while it has partitions."
	}
	type disk struct {
		monitor.LogDir
		cluster string
	}
	var all []disk
	for _, one := range to {
		for _, dir := range one.Monitor.LogDirs() {
			all = append(all, disk{dir, string(one.Name)})
		}
	}
	slices.SortStableFunc(all, func(a, b disk) int { return cmp.Compare(a.UsableBytes, b.UsableBytes) })
	for _, d := range all {
		t.Rows = append(t.Rows,
			status.Texts(strconv.Itoa(int(d.Node)), d.cluster, d.Path, number.Bytes(d.UsableBytes), number.Bytes(d.TotalBytes)))
	}
	return t
}
