// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/shell"
	"tiergate/upstream/survey"
)

// This file is about the one batch that each broker reads without --read.

var errReadForbidden = errors.New("--read fetches records, but the configuration has monitor.without_read: " +
	"in place of the file, give --bootstrap-servers and a login that has READ on the topics")

// nodesWith returns the nodes whose read had one of these outcomes, in order.
func (r report) nodesWith(outcomes ...survey.Read) (nodes []int32) {
	for _, one := range r.rows {
		if slices.Contains(outcomes, one.Read) {
			nodes = append(nodes, one.Node)
		}
	}
	return shell.SortedNodes(nodes)
}

func nodesText(nodes []int32) string {
	if len(nodes) == 1 {
		return fmt.Sprint("node ", nodes[0])
	}
	return "the nodes " + shell.NodeList(nodes)
}

// probes says which brokers have shown that they can read remote storage, or returns "".
func (r report) probes() string {
	read, unread := r.nodesWith(survey.ReadOK), r.nodesWith(survey.ReadFailed, survey.ReadUnknown)
	switch {
	case r.read || len(r.rows) == 0:
		return ""
	case r.withoutRead:
		return "Remote storage was not read because of monitor.without_read, so a wrong bucket or key would not be noticed."
	case len(read) == 0 && len(unread) == 0:
		return "Remote storage was not read, since no intact replica depends on it."
	case len(read) == 0:
		return fmt.Sprintf("Remote storage was not read through %s.", nodesText(unread))
	}
	text := fmt.Sprintf("Remote storage has delivered a record through %s.", nodesText(read))
	if len(unread) > 0 {
		text += fmt.Sprintf(" It was not read through %s.", nodesText(unread))
	}
	return text
}

// inconclusiveProbes returns a warning for each denial or quota that has kept a broker from reading.
func (r report) inconclusiveProbes() (lines []string) {
	var causes []string
	nodes := map[string][]int32{}
	for _, one := range r.rows {
		if one.Read != survey.ReadUnknown || one.isProblem() {
			continue
		}
		cause := sentence(one.ReadErr)
		if errors.Is(one.ReadErr, kerr.TopicAuthorizationFailed) {
			cause = "that needs READ on a topic with remote storage"
		}
		if nodes[cause] == nil {
			causes = append(causes, cause)
		}
		nodes[cause] = append(nodes[cause], one.Node)
	}
	for _, cause := range causes {
		lines = append(lines, fmt.Sprintf("WARNING: remote storage was not read through %s, so a wrong bucket or key would not be noticed: %s.",
			nodesText(shell.SortedNodes(nodes[cause])), cause))
	}
	return lines
}
