// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/internal/broker/recovery"
	"tiergate/codec"
)

// electionsPerCommand keeps a command below the length that a shell accepts as one argument.
const electionsPerCommand = 300

// step is one thing that the operator does next. The text output and --json have the same steps.
type step struct {
	Do   verb   `json:"do"`
	Text string `json:"text"`
	// Nodes are the brokers that the step is about.
	Nodes []int32 `json:"nodes,omitempty"`
	// Command is one line for a shell.
	Command string `json:"command,omitempty"`
	// Flags are to be added to this command: all of them, or for doChoose one of them.
	Flags []string `json:"flags,omitempty"`
}

type verb string

const (
	doRun     verb = "run"
	doStop    verb = "stop"
	doResume  verb = "resume"
	doPrepare verb = "prepare"
	doFix     verb = "fix"
	doChoose  verb = "choose"
	doAgain   verb = "again"
	doFormat  verb = "format"
	doStart   verb = "start"
	doAfter   verb = "after"
)

// nextSteps returns what to do after a run for a stopped broker.
func (r *run) nextSteps() []step {
	res := r.result
	switch {
	case len(r.options.Plan) > 0 || r.metadata == nil:
		return []step{}
	case res.HeldBack && r.judged:
		return r.stepsWhileHeld()
	case res.HeldBack || res.DryRun || !res.finished:
		return []step{}
	}
	return r.stepsToStart()
}

// holding returns the judgments that hold the broker back for one of the reasons.
func (r *run) holding(reasons ...reason) []*judgment {
	return r.judgmentsWhere(func(j *judgment) bool { return j.Hold && slices.Contains(reasons, r.reasonOf(j)) })
}

func (r *run) judgmentsWhere(keep func(*judgment) bool) []*judgment {
	return slices.DeleteFunc(slices.Clone(r.judgments), func(j *judgment) bool { return !keep(j) })
}

// stepsWhileHeld has the elections before the stops, since an election needs its replica running.
func (r *run) stepsWhileHeld() []step {
	var steps, afterwards []step
	for _, topic := range topicsOf(r.holding(uncleanElection)) {
		const key = "unclean.leader.election.enable"
		steps = append(steps, step{Do: doRun, Text: "Turn unclean elections off:", Command: r.setConfig(topic, key+"=false")})
		afterwards = append(afterwards,
			step{Do: doAfter, Text: "When all brokers are in sync, turn unclean elections on again:", Command: r.setConfig(topic, key+"=true")})
	}
	if len(r.holding(metadataStalled)) > 0 {
		steps = append(steps, step{
			Do: doRun, Command: r.setConfig(codec.RemoteLogMetadata, "min.insync.replicas=1"),
			Text: "Let the metadata topic work with one replica, and undo that when all brokers are in sync. " +
				"If the next run says the same, restart the leader of the partition that is named above.",
		})
	}
	// If the metadata topic gets its leaders by the elections below, there is nothing to fix.
	electsMetadata := slices.Contains(topicsOf(r.holding(longerReplica)), codec.RemoteLogMetadata)
	if len(r.holding(metadataDenied, notChosen)) > 0 || len(r.holding(metadataOffline)) > 0 && !electsMetadata {
		steps = append(steps, step{Do: doFix, Text: "Fix the cause that is named above."})
	}
	steps = slices.Concat(steps, r.uncheckedSteps(), r.electionSteps(), r.stopSteps(), r.choiceSteps())
	again := step{Do: doAgain, Text: r.againText()}
	if wanting := r.holding(notRequested); len(wanting) > 0 {
		if stopped := stoppedOthers(wanting); len(stopped) > 0 && !r.inPod() {
			steps = append(steps, step{
				Do: doPrepare, Nodes: stopped, Flags: []string{"--restore"},
				Text: fmt.Sprintf("Keep %s stopped, and run this command with --restore there too.", nodeNames(stopped)),
			})
		}
		again = step{Do: doAgain, Flags: []string{"--restore"}, Text: r.restoreText(stoppedOthers(wanting))}
	}
	return slices.Concat(steps, []step{again}, afterwards)
}

// uncheckedSteps send the operator to the stopped brokers that --checked leaves out.
func (r *run) uncheckedSteps() []step {
	nodes := nodesOf(r.holding(uncheckedReplica))
	if len(nodes) == 0 {
		return nil
	}
	text := fmt.Sprintf("Run this command on %s, and add the ids to --checked. If a broker will never return, just add its id.", nodeNames(nodes))
	return []step{{Do: doPrepare, Nodes: nodes, Flags: []string{"--restore"}, Text: text}}
}

// electionSteps elect the running replicas that have most records. An unclean election takes the first live replica of
// the assignment, so the running replicas in front of the right one are stopped for it.
func (r *run) electionSteps() []step {
	type election struct {
		inFront    []int32
		winners    []int32
		partitions []name
	}
	elections := map[string]*election{}
	longer := r.holding(longerReplica)
	for _, j := range longer {
		inFront := slices.Clone(j.replicas[:slices.Index(j.replicas, j.Nodes[0])])
		inFront = slices.DeleteFunc(inFront, func(node int32) bool { return !r.metadata.lists(node) })
		key := nodeList(inFront)
		if elections[key] == nil {
			elections[key] = &election{inFront: sortedNodes(inFront)}
		}
		elections[key].winners = append(elections[key].winners, j.Nodes[0])
		elections[key].partitions = append(elections[key].partitions, nameOf(j.Partition))
	}
	var steps []step
	if stopped := stoppedOthers(longer); len(stopped) > 0 {
		steps = append(steps, step{Do: doPrepare, Nodes: stopped, Text: fmt.Sprintf("A stopped broker may have even more. "+
			"Run this command on %s, unless you have done so. If it gives the start order 1 or 2, start that broker before the election.",
			nodeNames(stopped))})
	}
	for _, key := range slices.Sorted(maps.Keys(elections)) {
		e := elections[key]
		if len(e.inFront) > 0 {
			text := fmt.Sprintf("Stop %s, or the next election would take a shorter replica.", nodeNames(e.inFront))
			steps = append(steps, step{Do: doStop, Nodes: e.inFront, Text: text})
		}
		elect := fmt.Sprintf("Of the running brokers, elect the one with the longest log (%s):", nodeNames(sortedNodes(e.winners)))
		for some := range slices.Chunk(e.partitions, electionsPerCommand) {
			steps = append(steps, step{Do: doRun, Text: elect, Command: r.electUncleanly(some)})
		}
		if len(e.inFront) > 0 {
			steps = append(steps, step{Do: doResume, Nodes: e.inFront, Text: fmt.Sprintf("Start %s again.", nodeNames(e.inFront))})
		}
	}
	return steps
}

func (r *run) stopSteps() []step {
	short := nodesOf(r.holding(shortReplica))
	var leading []int32
	for _, j := range r.holding(leaderBehind) {
		if !j.leaderSays.hasWritten {
			leading = append(leading, j.isr...) // Any of them would take over.
		}
	}
	var steps []step
	if len(short) > 0 {
		steps = append(steps,
			step{Do: doStop, Nodes: short, Text: fmt.Sprintf("Stop %s.", nodeNames(short))},
			step{Do: doPrepare, Nodes: short, Flags: []string{"--restore"}, Text: "Run this command with --restore there, and do what it says."})
	}
	leading = slices.DeleteFunc(leading, func(node int32) bool { return slices.Contains(short, node) })
	if nodes := sortedNodes(leading); len(nodes) > 0 {
		steps = append(steps, step{Do: doStop, Nodes: nodes, Text: fmt.Sprintf("To keep the records, stop %s before producers write, "+
			"so that this broker can start first. To give the records up instead, add --discard-local with the topics' names.", nodeNames(nodes))})
	}
	return steps
}

// choiceSteps are for partitions that lose some records either way.
func (r *run) choiceSteps() []step {
	var steps []step
	twoWays := r.holding(diverged, epochsMissing, unreadableLog)
	for _, j := range r.holding(leaderBehind) {
		if j.leaderSays.hasWritten {
			twoWays = append(twoWays, j)
		}
	}
	if len(twoWays) > 0 {
		steps = append(steps, step{
			Do: doChoose, Flags: []string{
				"--discard-local=" + patternsOf(r.options.DiscardLocal, twoWays),
				"--accept-loss=" + patternsOf(r.options.AcceptLoss, twoWays),
			},
			Text: "Choose. The first setting moves the local logs aside, where they stay on the disk. " +
				"The second leaves them to Kafka, which can delete the remote segments or the local records.",
		})
	}
	oneWay := r.judgmentsWhere(func(j *judgment) bool {
		hopeless := j.Problem == recovery.NoRemoteLog && j.facts.Remote.Knowledge != recovery.Unavailable
		return j.Hold && (hopeless || j.Problem == recovery.ForkedReplica)
	})
	if len(oneWay) > 0 {
		steps = append(steps, step{
			Do: doChoose, Flags: []string{"--accept-loss=" + patternsOf(r.options.AcceptLoss, oneWay)},
			Text: "If no other broker can bring these partitions back, accept the loss:",
		})
	}
	return steps
}

func (r *run) stepsToStart() []step {
	var steps []step
	restoring := r.judgmentsWhere(func(j *judgment) bool { return j.facts.Restore && j.leader < 0 && j.refusal != notTiered })
	stopped := stoppedOthers(restoring)
	start := step{Do: doStart, Nodes: []int32{r.broker.ID}, Text: "Start the broker."}
	if len(stopped) > 0 && !r.options.Protect {
		start.Text = fmt.Sprintf("THIS BROKER HAS START ORDER %d. %s", r.result.StartOrder, startOrderSentences[r.result.StartOrder])
		if r.options.Checked == nil {
			steps = append(steps, step{Do: doPrepare, Nodes: stopped, Text: fmt.Sprintf("START NO BROKER until this command has also run on %s, "+
				"whose disks it cannot see from here.", nodeNames(stopped))})
			start.Text += " Just before you start it, run this command here again, " +
				"and list the nodes on which you have run the command with --checked."
		}
	}
	if !r.dirs.Formatted() && !r.inPod() && !r.broker.StartScriptFormats() {
		steps = append(steps, step{Do: doFormat, Command: r.formatCommand(), Text: "A log directory is not formatted. " +
			"If its disk is not mounted, mount it and run this again. Otherwise format it, unless the broker's start script does:"})
	}
	if !r.inPod() {
		steps = append(steps, start)
	}
	for _, g := range r.result.Groups {
		steps = append(steps, step{Do: doAfter, Command: r.resetCommand(g), Text: "These groups have committed offsets beyond the new end, " +
			"and would miss new records. Stop them now. When the partitions have leaders, reset them:"})
	}
	check := step{Do: doAfter, Text: "When the broker is in sync, check that it can read remote storage:", Command: r.checkCommand()}
	if r.inPod() {
		check = step{Do: doAfter, Text: fmt.Sprintf("When the broker is in sync, \"tiergate replicas --node %d --read\" checks that it can "+
			"read remote storage.", r.broker.ID)}
	}
	return append(steps, check)
}

var startOrderSentences = map[int]string{
	recovery.StartToBeAsked: "Start it first. It will not lead by itself, but a later step may tell you to elect it.",
	recovery.StartToLead:    "Start it after the brokers with order 1, if there are any. Its log was kept, and it should lead.",
	recovery.StartRestored:  "Start it ONLY AFTER any brokers with order 1 or 2. Otherwise it leads, and they drop their newer records.",
	recovery.StartToFollow:  "Start it last. It has nothing beyond remote storage, and will follow the leader.",
}

func (r *run) formatCommand() string {
	words := []string{"kafka-storage.sh", "format", "--ignore-formatted", "--cluster-id=" + r.metadata.clusterID, "--config", r.options.File}
	// Without this flag the command fails, and suggests --standalone, which would found a second quorum.
	if r.broker.IsController() && r.broker.HasDynamicQuorum() {
		words = append(words, "--no-initial-controllers")
	}
	return shellLine(words...)
}

func (r *run) checkCommand() string {
	return shellLine(r.withLogin("--command-config", "tiergate", "replicas", "-b", r.bootstrap(), "--node", fmt.Sprint(r.broker.ID), "--read")...)
}

func (r *run) setConfig(topic, setting string) string {
	return shellLine(r.withLogin("--command-config", "kafka-configs.sh", "--bootstrap-server", r.bootstrap(),
		"--alter", "--entity-type", "topics", "--entity-name", topic, "--add-config", setting)...)
}

func (r *run) electUncleanly(partitions []name) string {
	list, _ := json.Marshal(map[string][]name{"partitions": partitions}) // Names and numbers always have an encoding.
	return shellLine("echo", string(list)) + " | " + shellLine(r.withLogin("--admin.config", "kafka-leader-election.sh",
		"--bootstrap-server", r.bootstrap(), "--election-type", "unclean", "--path-to-json-file", "/dev/stdin")...)
}

func (r *run) resetCommand(g groupAhead) string {
	words := []string{"kafka-consumer-groups.sh", "--bootstrap-server", r.bootstrap(), "--group", g.Group}
	switch g.Type {
	case shareGroup:
		// Its tool has no --to-offset. A time after all restored records finds the first new one, or else the log end.
		after := time.UnixMilli(max(g.newestRecord+1, 0)).UTC().Format("2006-01-02T15:04:05.000Z")
		words[0] = "kafka-share-groups.sh"
		words = append(words, "--topic", patternOf(g.id()), "--reset-offsets", "--to-datetime", after, "--execute")
	case streamsGroup:
		words[0] = "kafka-streams-groups.sh"
		words = append(words, "--input-topic", patternOf(g.id()), "--reset-offsets", "--to-offset", fmt.Sprint(g.End), "--execute")
	default:
		words = append(words, "--topic", patternOf(g.id()), "--reset-offsets", "--to-offset", fmt.Sprint(g.End), "--execute")
	}
	return shellLine(r.withLogin("--command-config", words...)...)
}

// withLogin adds the flag with which a tool gets its TLS and SASL settings, if the listener needs any.
func (r *run) withLogin(flag string, words ...string) []string {
	switch {
	case r.options.CommandConfig != "":
		return append(words, flag, r.options.CommandConfig)
	case r.needsLoginFile():
		return append(words, flag, "client.properties")
	}
	return words
}

// needsLoginFile reports whether the commands name a file of TLS and SASL settings that the operator must supply.
func (r *run) needsLoginFile() bool {
	return r.options.CommandConfig == "" && (r.broker.Client.TLS != nil || r.broker.Client.SASL != nil)
}

// nodesOf returns the other brokers that the problems are about.
func nodesOf(all []*judgment) []int32 {
	var nodes []int32
	for _, j := range all {
		nodes = append(nodes, j.Nodes...)
	}
	return sortedNodes(nodes)
}

func stoppedOthers(all []*judgment) []int32 {
	var nodes []int32
	for _, j := range all {
		nodes = append(nodes, j.facts.Stopped()...)
	}
	return sortedNodes(nodes)
}

// patternsOf returns the value of a flag. It repeats the patterns that were given, since a new value replaces a pod's old one.
func patternsOf(given []string, all []*judgment) string {
	patterns := slices.Clone(given)
	for _, j := range all {
		patterns = append(patterns, patternOf(j.Partition))
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(patterns))), ",")
}

func sortedNodes(nodes []int32) []int32 { return slices.Compact(slices.Sorted(slices.Values(nodes))) }

// nodeList returns "2,3", or "-" for none.
func nodeList(nodes []int32) string {
	if len(nodes) == 0 {
		return "-"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(sortedNodes(nodes)), "[]"), " ", ",")
}

// nodeNames returns "node 2" or "nodes 2, 3".
func nodeNames(nodes []int32) string {
	if len(nodes) == 1 {
		return "node " + nodeList(nodes)
	}
	return "nodes " + strings.ReplaceAll(nodeList(nodes), ",", ", ")
}
