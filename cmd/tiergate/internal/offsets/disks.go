// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/internal/bootstrap"
	"tiergate/internal/lookup"
	"tiergate/internal/number"
	"tiergate/internal/overdue"
	"tiergate/internal/program"
)

// disk is the file system of a log directory.
type disk struct {
	node          int32
	path          string
	usable, total int64
}

func (d disk) percent() float64 { return 100 * float64(d.total-d.usable) / float64(d.total) }

// disks are those of all brokers, since a follower's disk fills up too while nothing is uploaded.
type disks struct {
	// known has the fullest first.
	known []disk
	// unknown are the nodes that did not report the space of every log directory.
	unknown []int32
	// down are the nodes that have replicas, but are not among the cluster's brokers.
	down   []int32
	denied bool
}

// downNodes returns the nodes of the rows' replicas that Metadata does not list as brokers.
func (t *offsetTable) downNodes() (down []int32) {
	for _, r := range t.rows {
		for _, id := range r.replicas {
			if !slices.Contains(t.nodes, id) && !slices.Contains(down, id) {
				down = append(down, id)
			}
		}
	}
	return down
}

func readDisks(ctx context.Context, client *bootstrap.Client, nodes []int32) (all disks) {
	ctx, cancel := context.WithTimeout(ctx, sideTime)
	defer cancel()
	dirs := make([][]kmsg.DescribeLogDirsResponseDir, len(nodes))
	errs := make([]error, len(nodes))
	var brokers sync.WaitGroup
	for i, id := range nodes {
		brokers.Go(func() { dirs[i], errs[i] = lookup.LogDirs(ctx, brokerOf(client, id), []lookup.Partition{}) })
	}
	brokers.Wait()
	for i, id := range nodes {
		all.denied = all.denied || errors.Is(errs[i], kerr.ClusterAuthorizationFailed)
		complete := len(dirs[i]) > 0
		for _, dir := range dirs[i] {
			if dir.ErrorCode == 0 && dir.UsableBytes >= 0 && dir.TotalBytes > 0 {
				all.known = append(all.known, disk{id, dir.Dir, dir.UsableBytes, dir.TotalBytes})
			} else {
				complete = false
			}
		}
		if !complete {
			all.unknown = append(all.unknown, id)
		}
	}
	slices.SortStableFunc(all.known, func(a, b disk) int { return cmp.Or(cmp.Compare(b.percent(), a.percent()), cmp.Compare(a.node, b.node)) })
	return all
}

// fullest returns the sentences of the headline.
func (d disks) fullest() (sentences []string) {
	if len(d.known) > 0 {
		sentences = append(sentences, fmt.Sprintf("The fullest disk is node %d's, at %d %%.", d.known[0].node, int(d.known[0].percent())))
	}
	switch {
	case d.denied:
		sentences = append(sentences, "Disks and sizes are not known without DESCRIBE on the cluster.")
	case len(d.unknown) > 0:
		sentences = append(sentences, fmt.Sprintf("The disk space of %s is not known.", nodeList(d.unknown)))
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
	for _, one := range d.known {
		if overdue.NearlyFull(one.usable, one.total) {
			n++
		}
	}
	return n
}

// nearlyFull has a line for each of the fullest disks that are nearly full, and one for the nodes of the others.
func (d disks) nearlyFull() string {
	var text strings.Builder
	var others []int32
	for i, one := range d.known {
		switch {
		case !overdue.NearlyFull(one.usable, one.total):
		case i < maxExamples:
			fmt.Fprintf(&text, "A disk of node %d is nearly full: %s has %s free, of %s.\n",
				one.node, program.Printable(one.path), number.Bytes(one.usable), number.Bytes(one.total))
		default:
			others = append(others, one.node)
		}
	}
	if len(others) > 0 {
		fmt.Fprintf(&text, "More disks are nearly full, on %s.\n", nodeList(others))
	}
	return text.String()
}

// nodeList returns "node 1" or "nodes 1, 2", with each id once.
func nodeList(nodes []int32) string {
	var ids []string
	for _, id := range slices.Compact(slices.Sorted(slices.Values(nodes))) {
		ids = append(ids, strconv.Itoa(int(id)))
	}
	if len(ids) == 1 {
		return "node " + ids[0]
	}
	return "nodes " + strings.Join(ids, ", ")
}
