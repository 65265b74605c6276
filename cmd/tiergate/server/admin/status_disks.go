// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"fmt"
	"slices"

	"tiergate/cmd/tiergate/server/status"
	"tiergate/internal/output"
	"tiergate/upstream/monitor"
	"tiergate/upstream/monitor/overdue"
)

// disk is the file system of a broker's log directory.
type disk struct {
	monitor.LogDir
	cluster string
}

// disksOf returns all disks, beginning with the fullest.
func disksOf(rounds []round) (all []disk) {
	for _, r := range rounds {
		for _, dir := range r.dirs {
			all = append(all, disk{dir, r.cluster})
		}
	}
	slices.SortStableFunc(all, func(a, b disk) int { return cmp.Compare(b.used(), a.used()) })
	return all
}

// used returns the share that the broker cannot use, from 0 to 1.
func (d disk) used() float64 {
	if d.UsableBytes >= d.TotalBytes {
		return 0
	}
	return float64(d.TotalBytes-d.UsableBytes) / float64(d.TotalBytes)
}

func (d disk) nearlyFull() bool { return overdue.NearlyFull(d.UsableBytes, d.TotalBytes) }

func (d disk) usedCell() status.Cell {
	percent := int(100 * d.used())
	cell := status.Cell{Text: fmt.Sprintf("%d %%", percent), Percent: percent}
	if d.nearlyFull() {
		cell.Text += ", nearly full"
		cell.Mark = status.Bad
	}
	return cell
}

// diskFact describes the first of the disks. none says why there is no disk.
func diskFact(disks []disk, none string) status.Fact {
	const name = "Fullest disk"
	if len(disks) == 0 {
		return status.Fact{Name: name, Value: "unknown", Note: none}
	}
	d := disks[0]
	node := "Node " + nodeText(d.Node)
	if d.cluster != "" {
		node += " of " + d.cluster
	}
	used := d.usedCell()
	return status.Fact{
		Name: name, Value: fmt.Sprintf("%d %%", used.Percent), Mark: used.Mark,
		Note: fmt.Sprintf("%s has %s left.", node, output.Bytes(d.UsableBytes)),
	}
}

func diskTable(disks []disk, q query, none string) status.Table {
	t := status.Table{
		ID: "disks", Title: "Disks", Caption: "The brokers' log directories and the space on their file systems, the fullest first.",
		Empty: none,
		Columns: []status.Column{
			{Title: "Node", Kind: status.Number},
			{Title: "Cluster"},
			{Title: "Directory", Kind: status.Long},
			{Title: "Used", Kind: status.Percent},
			{Title: "Usable", Kind: status.Number},
			{Title: "Total", Kind: status.Number},
		},
	}
	disks, t.Pages = pageOf(disks, paging{diskPage, t.ID, groupRows}, q)
	for _, d := range disks {
		t.Rows = append(t.Rows, []status.Cell{
			{Text: nodeText(d.Node)},
			{Text: d.cluster},
			{Text: d.Path},
			d.usedCell(),
			{Text: output.Bytes(d.UsableBytes)},
			{Text: output.Bytes(d.TotalBytes)},
		})
	}
	return t
}
