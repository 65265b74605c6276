// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package until

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/cmd/tiergate/shell"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/survey"
)

const (
	// maxPlans is the number of topics that have commands at a time. The others follow as these finish.
	maxPlans = 20
	// planTime is how long the survey of a topic's replicas counts.
	planTime = time.Minute
	// lowRetention makes Kafka close an active segment at its next check of the retention. Source: UnifiedLog.deletableSegments.
	lowRetention = "1"
)

// advisor has the steps that finish topics.
type advisor struct {
	// plans are those of the last round, by topic. surveyed keeps the plans that have cost requests.
	plans, surveyed map[string]plan
	// restores has the commands that undo all printed changes of a topic, in the order in which they must run. They are kept
	// to the end, because the old settings are gone once the operator has changed them.
	restores map[string][]string
}

// plan is what can be done for a topic.
type plan struct {
	// remark says why there is no command.
	remark string
	// lift ends a delay of uploads, and close also closes the active segments.
	lift, close string
	// isLocal means that no segment has left the disks, so no Fetch can test remote storage.
	isLocal bool
	made    time.Time
}

// advise makes plans for the topics that would otherwise wait for a write, or for a delay.
func (w *wait) advise(ctx context.Context) {
	a := &w.advisor
	if a.surveyed == nil {
		a.surveyed, a.restores = map[string]plan{}, map[string][]string{}
	}
	plans := map[string]plan{}
	for all := w.partitions; len(all) > 0 && len(plans) < maxPlans; {
		topic := all[0].Topic
		n := slices.IndexFunc(all, func(p *partition) bool { return p.Topic != topic })
		if n < 0 {
			n = len(all)
		}
		if slices.ContainsFunc(all[:n], func(p *partition) bool { return p.cause == activeSegment || p.cause == delayed }) {
			plans[topic] = w.planFor(ctx, all[:n])
		}
		all = all[n:]
	}
	if ctx.Err() == nil {
		a.plans = plans
	}
}

// planFor takes all partitions of a topic.
func (w *wait) planFor(ctx context.Context, partitions []*partition) plan {
	topic := partitions[0].Topic
	if slices.ContainsFunc(partitions, func(p *partition) bool { return p.obstacle == delayed }) {
		lift, err := w.change(ctx, partitions[0], copyLagTime+"=0")
		if err != nil {
			return withheld(topic, err)
		}
		return plan{lift: lift}
	}
	for _, p := range partitions {
		if !w.isProvenToActiveSegment(p) {
			return withheld(topic, fmt.Errorf("%v is not proven to be uploaded up to its active segment", p.Partition))
		}
		if p.cause == activeSegment && !p.now.node.closesByRetention {
			return plan{remark: fmt.Sprintf("Kafka 3.6 closes a segment only at a write. To finish %s, lower its segment.ms, write a record "+
				"to each pending partition when that time has passed, and then restore segment.ms.", topic)}
		}
	}
	if last := w.advisor.surveyed[topic]; time.Since(last.made) < planTime {
		return last
	}

	made := plan{isLocal: !slices.ContainsFunc(partitions, func(p *partition) bool { return p.now.localStart > p.now.start })}
	err := w.checkReplicas(ctx, partitions)
	if err == nil {
		settings := []string{localRetention + "=" + lowRetention}
		if _, canDelay := w.configs[topic].Values[copyLagTime]; canDelay { // Kafka refuses a delay above the local retention.
			settings = append(settings, copyLagTime+"=0")
		}
		made.close, err = w.change(ctx, partitions[0], settings...)
	}
	switch {
	case err != nil:
		made = withheld(topic, err)
	case made.close == "":
		made.remark = fmt.Sprintf("%s has %s=%s, so Kafka closes its segments at the next check, within 5 minutes by default. "+
			"If you have set that value for this purpose, restore the old one afterwards.", topic, localRetention, lowRetention)
	}
	made.made = time.Now()
	w.advisor.surveyed[topic] = made
	return made
}

func withheld(topic string, why error) plan {
	return plan{remark: fmt.Sprintf("tiergate prints no commands that close the active segments of %s, because %v.", topic, why)}
}

// isProvenToActiveSegment reports whether remote storage has all that a low local retention would delete, also beyond the target.
// An upload of another history that ends further on can have left a replica with a -5 that is too high, and Kafka hides that
// offset while it is beyond the log end.
func (w *wait) isProvenToActiveSegment(p *partition) bool {
	if p.obstacle != "" && p.obstacle != activeSegment {
		return false
	}
	history, _ := w.metadata.History(p.id()) // With an error, the obstacle is unavailable.
	endsBeyond := func(u tiered.Upload) bool { return u.End > p.covered }
	return p.gapEnd(history.Segments) <= p.covered && !p.deliversLostRecords(history.Segments, p.covered) &&
		!slices.ContainsFunc(history.Segments.Uploads(p.topicID, p.Index), endsBeyond)
}

// checkReplicas returns an error unless all replicas of a topic are intact. The survey's own comparison with the remote log
// would read the metadata topic again, so each replica's -5 is compared with the proof here.
func (w *wait) checkReplicas(ctx context.Context, partitions []*partition) error {
	surveyed, err := survey.Take(ctx, w.cluster.Client, []string{partitions[0].Topic}, survey.Options{})
	if err != nil {
		return fmt.Errorf("its replicas cannot be read: %w", err)
	}
	if len(surveyed) != len(partitions) {
		return errors.New("it has got further partitions: run this command again")
	}
	flawed := func(p *partition, node int32, state survey.State) error {
		return fmt.Errorf("the replica of %v on node %d is %s: run tiergate replicas", p.Partition, node, state)
	}
	byNode := map[int32][]*partition{}
	for i, p := range partitions {
		for _, r := range surveyed[i].Replicas {
			if r.State != survey.Intact {
				return flawed(p, r.Node, r.State)
			}
			if p.now.node.hasTiered {
				byNode[r.Node] = append(byNode[r.Node], p)
			}
		}
	}
	for node, some := range byNode {
		w.cluster.lookUp(ctx, asReplica, node, some, always(codec.LatestTieredTimestamp), func(p *partition, at lookup.Offset) {
			switch {
			case at.Err != nil:
				err = flawed(p, node, survey.Unknown)
			case at.Offset >= p.now.start && (at.Offset >= p.covered || at.Epoch >= 0 && at.Epoch != p.now.epochAt(at.Offset)):
				err = flawed(p, node, survey.Suspect)
			}
		})
	}
	return err
}

// change returns a command that gives a partition's topic some settings, or "" if the topic has them. It notes the command that
// restores the old ones. A setting that the topic has inherited is deleted, so that it follows the brokers again.
func (w *wait) change(ctx context.Context, p *partition, settings ...string) (string, error) {
	resp, err := lookup.ConfigsRequest(kmsg.ConfigResourceTypeTopic, []string{p.Topic}, localRetention, copyLagTime).RequestWith(ctx, w.cluster)
	if err == nil && len(resp.Resources) != 1 {
		err = lookup.ErrOmitted
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		return "", fmt.Errorf("its settings cannot be read, which needs DESCRIBE_CONFIGS: %w", err)
	}
	var changed, own, inherited []string
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		var old kmsg.DescribeConfigsResponseResourceConfig
		for _, config := range resp.Resources[0].Configs {
			if config.Name == name {
				old = config
			}
		}
		switch oldValue := *cmp.Or(old.Value, new("")); {
		case oldValue == value:
			continue
		case old.Source == kmsg.ConfigSourceDynamicTopicConfig:
			own = append(own, name+"="+oldValue)
		default:
			inherited = append(inherited, name)
		}
		changed = append(changed, setting)
	}
	if len(changed) == 0 {
		return "", nil
	}

	tools := w.cluster.Tools()
	args := []string{"--alter", "--topic", p.Topic}
	if len(own) > 0 {
		args = append(args, "--add-config", strings.Join(own, ","))
	}
	if len(inherited) > 0 {
		args = append(args, "--delete-config", strings.Join(inherited, ","))
	}
	restore, restores := tools.OnTopic(p.Topic, p.topicID, tools.Command("kafka-configs.sh", args...)), w.advisor.restores
	if !slices.Contains(restores[p.Topic], restore) {
		restores[p.Topic] = slices.Insert(restores[p.Topic], 0, restore)
	}
	return tools.OnTopic(p.Topic, p.topicID, tools.SetConfig(p.Topic, strings.Join(changed, ","))), nil
}

// steps returns what the operator can do for some partitions, which are sorted.
func (w *wait) steps(partitions []*partition) (steps []shell.Step) {
	var topics, waitingTopics, transactions, lifts, closes, restores, closed, local []string
	causes := map[cause]bool{}
	tools := w.cluster.Tools()
	for _, p := range partitions {
		topics = append(topics, p.Topic)
		causes[p.cause] = true
		if p.result == pending {
			waitingTopics = append(waitingTopics, p.Topic)
		}
		if p.cause == openTransaction && p.transactionalID != "" { // With "=", an id that begins with a dash is not taken for a flag.
			transactions = append(transactions, tools.Command("kafka-transactions.sh", "describe", "--transactional-id="+p.transactionalID))
		}
	}
	if causes[copiesFail] {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: overdue.CopiesFail.NextStep()})
	}
	if causes[openTransaction] {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: "Let the application commit or abort its transaction. " +
			"Otherwise the coordinator aborts it after its timeout. For one that never ends, tiergate offsets --check has the repair."})
		slices.Sort(transactions)
		transactions = slices.Compact(transactions)
		show := shell.Step{Do: shell.Run, Text: "This shows the transaction and its timeout:"}
		steps = append(steps, show.WithCommands(transactions[:min(len(transactions), maxExamples)])...)
	}
	if causes[notReplicated] {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: "Bring back the replicas that are missing from the ISR, and leave the leader running."})
	}

	for _, topic := range slices.Compact(waitingTopics) {
		switch plan := w.advisor.plans[topic]; {
		case plan.remark != "":
			steps = append(steps, shell.Step{Do: shell.Fix, Text: plan.remark, Topics: []string{topic}})
		case plan.lift != "":
			lifts = append(lifts, plan.lift)
		case plan.close != "":
			closes = append(closes, plan.close)
			closed = append(closed, topic)
			if plan.isLocal {
				local = append(local, topic)
			}
		}
	}
	if len(closes) > 0 {
		steps = append(steps, w.closingSteps(closed, local, closes)...)
	}
	steps = append(steps, shell.Step{Do: shell.Run, Text: "This lifts the delay of uploads:"}.WithCommands(lifts)...)
	if len(closes)+len(lifts) > 0 {
		steps = append(steps, shell.Step{Do: shell.Wait, Text: "Wait until tiergate offsets --until-uploaded exits with 0. " +
			"By default, Kafka checks the retention every 5 minutes, and looks for closed segments every 30 seconds."})
	}
	for _, topic := range slices.Compact(topics) {
		restores = append(restores, w.advisor.restores[topic]...)
	}
	restore := shell.Step{Do: shell.After, Text: "If you have changed the settings, restore them once all is uploaded. " +
		"Save this, because a later run does not know the old values:"}
	return shell.WithLogin(w.cluster.ToolsLogin(), append(steps, restore.WithCommands(restores)...))
}

// closingSteps has the test before the commands. local are the topics for which that test cannot read remote storage.
func (w *wait) closingSteps(topics, local, commands []string) []shell.Step {
	tools := w.cluster.Tools()
	read := []string{"tiergate", "replicas", "-b", tools.Bootstrap, "--read", "--topic", strings.Join(topics, ",")}
	if tools.CommandConfig != "" {
		read = append(read, "--command-config", tools.CommandConfig)
	}
	test := shell.Step{
		Do: shell.Run, Command: shell.Line(read...),
		Text: "A low local retention makes Kafka close the active segments. It also deletes the topic's uploaded segments from the disks of all replicas, " +
			"so remote storage then has the only copy, and consumers read from there. " +
			"Run this test first, and go on only if it exits with 0. It needs READ, checks all replicas, and reads segments that have left the disks already:",
	}
	steps := []shell.Step{test}
	if len(local) > 0 {
		steps = append(steps, shell.Step{Do: shell.Fix, Topics: local, Text: "THAT TEST CANNOT READ REMOTE STORAGE for " + output.Listed(local) +
			", because no segment has left the disks yet. Go on only if you have seen the uploaded segments in the bucket. " +
			"To delete nothing instead, lower segment.ms, write a record to each pending partition when that time has passed, and restore segment.ms."})
	}
	lower := shell.Step{Do: shell.Run, Text: "This lowers the local retention, and lifts any delay of uploads. It needs ALTER_CONFIGS on the topic:"}
	return append(steps, lower.WithCommands(commands)...)
}
