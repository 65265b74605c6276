// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"fmt"
	"strings"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/monitor/overdue"
)

// disks are those of the prober's last round.
type disks struct {
	overdue.Disks
	// down are the nodes that have replicas, but are not among the cluster's brokers.
	down []int32
}

// downNodes returns the nodes of the rows' replicas that Metadata does not list as brokers.
func (t *offsetTable) downNodes() (down []int32) {
	seen := map[int32]bool{}
	for _, id := range t.nodes {
		seen[id] = true
	}
	for _, r := range t.rows {
		for _, id := range r.Replicas {
			if !seen[id] {
				seen[id] = true
				down = append(down, id)
			}
		}
	}
	return down
}

// fullest returns the sentences of the headline.
func (d disks) fullest() (sentences []string) {
	if len(d.Known) > 0 {
		sentences = append(sentences, fmt.Sprintf("The fullest disk is node %d's, at %d %%.", d.Known[0].Node, int(d.Known[0].Percent())))
	}
	switch {
	case d.Denied:
		sentences = append(sentences, "Disks and sizes are not known without DESCRIBE on the cluster.")
	case len(d.Unknown) > 0:
		sentences = append(sentences, fmt.Sprintf("The disk space of %s is not known.", nodeList(d.Unknown)))
	}
	if len(d.down) > 0 {
		who := "that broker is"
		if len(d.down) > 1 {
			who = "those brokers are"
		}
		sentences = append(sentences, fmt.Sprintf("The disk space of %s is not known, because %s down.", nodeList(d.down), who))
	}
	return sentences
}

func (d disks) countNearlyFull() (n int) {
	for _, one := range d.Known {
		if overdue.NearlyFull(one.UsableBytes, one.TotalBytes) {
			n++
		}
	}
	return n
}

// nearlyFull has a line for each of the fullest disks that are nearly full, one for the nodes of the others, and one of advice.
func (d disks) nearlyFull() string {
	var text strings.Builder
	var others []int32
	for i, one := range d.Known {
		switch {
		case !overdue.NearlyFull(one.UsableBytes, one.TotalBytes):
		case i < maxExamples:
			fmt.Fprintf(&text, "A disk of node %d is nearly full: %s has %s free, of %s.\n",
				one.Node, program.Printable(one.Path), output.Bytes(one.UsableBytes), output.Bytes(one.TotalBytes))
		default:
			others = append(others, one.Node)
		}
	}
	if len(others) > 0 {
		fmt.Fprintf(&text, "More disks are nearly full, on %s.\n", nodeList(others))
	}
	if text.Len() > 0 {
		text.WriteString("Delete no segment files. docs/late-uploads.md says how to free space safely.\n")
	}
	return text.String()
}

// nodeList returns "node 1" or "nodes 1, 2", with each id once.
func nodeList(nodes []int32) string {
	if nodes = shell.SortedNodes(nodes); len(nodes) == 1 {
		return "node " + shell.NodeList(nodes)
	}
	return "nodes " + shell.NodeList(nodes)
}
