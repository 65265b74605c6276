// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package advice

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
)

// nodesOf returns the other brokers that the problems are about.
func nodesOf(all outcome.Judgments) (nodes []int32) {
	for _, j := range all {
		nodes = append(nodes, j.Nodes...)
	}
	return shell.SortedNodes(nodes)
}

// patternsOf returns the value of a flag. It repeats the patterns that were given, since a new value replaces a pod's old one.
func patternsOf(given []string, all outcome.Judgments) string {
	patterns := slices.Clone(given)
	for _, j := range all {
		patterns = append(patterns, j.Pattern())
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(patterns))), ",")
}

// NodeList returns "2,3", or "-" for none.
func NodeList(nodes []int32) string {
	if len(nodes) == 0 {
		return "-"
	}
	return strings.ReplaceAll(shell.NodeList(shell.SortedNodes(nodes)), " ", "")
}

// NodeNames returns "node 2" or "nodes 2, 3".
func NodeNames(nodes []int32) string {
	if len(nodes) == 1 {
		return "node " + NodeList(nodes)
	}
	return "nodes " + shell.NodeList(shell.SortedNodes(nodes))
}

// BeyondRemoteText gives the number by which the operator orders the brokers.
func BeyondRemoteText(o *outcome.Outcome) string {
	if o.BeyondRemote == nil {
		return fmt.Sprintf("NODE %d MAY HAVE MOST, since not all of its logs could be compared.", o.Node)
	}
	return fmt.Sprintf("NODE %d HAS %d.", o.Node, *o.BeyondRemote)
}

// Listed names the first few partitions.
func Listed(all outcome.Judgments) string {
	var names []string
	for _, j := range all {
		names = append(names, j.ID().String())
	}
	return output.Listed(names)
}

// CountRecords is program.Count for a number that can be large.
func CountRecords(n int64) string {
	if n == 1 {
		return "1 record"
	}
	return output.Grouped(n) + " records"
}

func topicsOf(all outcome.Judgments) (topics []string) {
	for _, j := range all {
		topics = append(topics, j.Topic)
	}
	return slices.Compact(topics) // The judgments are sorted.
}

// nodeKey matches the node's id in meta.properties. A broker that was migrated from ZooKeeper keeps the key broker.id.
const nodeKey = `(node|broker)\.id=`

// onNode returns a command that succeeds only where the metadata directory is formatted for the node. Brokers often
// have the same paths, so a command for one of them would also work in the terminal of another.
func onNode(o *outcome.Outcome) string {
	return shell.Require(shell.Line("grep", "-Eqx", fmt.Sprint(nodeKey, o.Node), o.MetaFile), otherNodeText(o.Node))
}

func otherNodeText(node int32) string { return fmt.Sprintf("this is not the disk of node %d", node) }

// onTopic lets a command run only where a topic has the id that this run has seen.
func onTopic(o *outcome.Outcome, topic, command string) string {
	return o.Kafka.OnTopic(topic, o.TopicIDs[topic], command)
}

func setConfig(o *outcome.Outcome, topic, settings string) string {
	return onTopic(o, topic, o.Kafka.SetConfig(topic, settings))
}

// CheckCommand returns the command that checks whether the broker can read remote storage.
func CheckCommand(o *outcome.Outcome) string {
	words := []string{"tiergate", "replicas", "-b", o.Kafka.Bootstrap, "--node", fmt.Sprint(o.Node), "--read"}
	if o.Kafka.CommandConfig != "" {
		words = append(words, "--command-config", o.Kafka.CommandConfig)
	}
	return shell.Line(words...)
}

// guarded returns one line that ends at the first failure, and does nothing on another node.
func guarded(o *outcome.Outcome, commands []string) string {
	if len(commands) == 0 {
		return ""
	}
	guard := onNode(o)
	if !o.HasMetaFile { // If the disk is not formatted, the guard can only exclude the disks of other nodes.
		isOther := shell.Line("grep", "-Es", "^"+nodeKey, o.MetaFile) + " | " + shell.Line("grep", "-Eqvx", fmt.Sprint(nodeKey, o.Node))
		guard = shell.Require("! "+isOther, otherNodeText(o.Node))
	}
	return guard + " && " + strings.Join(commands, " && ")
}
