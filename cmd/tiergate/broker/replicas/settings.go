// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/shell"
	"tiergate/upstream/survey"
)

// This file has the steps that change topic configs for the time of a repair, and those that put them back.

// setting is a topic config with a value.
type setting struct{ key, value string }

// keepAllLocal makes the local retention equal to the total one.
func keepAllLocal() []setting {
	return []setting{{"local.retention.ms", "-2"}, {"local.retention.bytes", "-2"}}
}

func keysOf(settings []setting) (keys []string) {
	for _, s := range settings {
		keys = append(keys, s.key)
	}
	return keys
}

// keep returns a step for each topic. One command has all settings, so that Kafka applies all of them or none.
func (r report) keep(text string, partitions []*survey.Partition, settings ...setting) (steps []shell.Step) {
	var pairs []string
	for _, s := range settings {
		pairs = append(pairs, s.key+"="+s.value)
	}
	for _, ofTopic := range byTopic(partitions) {
		topic := ofTopic[0].Topic
		command := r.tools.OnTopic(topic, ofTopic[0].TopicID, r.tools.SetConfig(topic, strings.Join(pairs, ",")))
		steps = append(steps, shell.Step{Do: shell.Keep, Text: text, Topics: []string{topic}, Configs: keysOf(settings), Command: command})
	}
	return steps
}

// exposedToStops returns the partitions that could get an unclean election when a later step stops a broker.
func (r report) exposedToStops() []*survey.Partition {
	stopsBroker := func(one row) bool {
		return one.isStale() || one.needsRestarts() || one.needsRestore() || one.regainsMetadata()
	}
	if !slices.ContainsFunc(r.rows, stopsBroker) {
		return nil
	}
	return r.partitionsWith(func(one row) bool { return one.of.MayElectUncleanly })
}

func (r report) keepElectionsClean() []shell.Step {
	exposed := r.exposedToStops()
	if len(exposed) == 0 {
		return nil
	}
	text := fmt.Sprintf("Later steps stop brokers. In partitions such as %s, an unclean election could then choose "+
		"a replica that is not in sync, which would delete records. Note these topics' setting, and turn it off:", name(exposed[0]))
	return r.keep(text, exposed, setting{survey.UncleanElections, "false"})
}

func (r report) undoElections() []shell.Step {
	topics := topicsOf(r.exposedToStops())
	if len(topics) == 0 {
		return nil
	}
	text := "After the last restart, put back the value of " + survey.UncleanElections + " that you have noted."
	return []shell.Step{{Do: shell.Undo, Text: text, Topics: topics, Configs: []string{survey.UncleanElections}}}
}

// keepLostOffsets disables copying, because each new leader that copies moves the log start to the first remote segment.
// Kafka allows that setting only if the local retention is the total one. Source: RemoteLogManager.findLogStartOffset.
func (r report) keepLostOffsets() []shell.Step {
	copying := r.partitionsWith(func(one row) bool { return one.hasLocalCopy() && !one.of.CopyDisabled })
	const text = "Keep the lost offsets on the disks, also through restarts and elections. Note the topics' local retention first. " +
		"This deletes nothing, but it stops the topics' uploads, so watch the free disk space:"
	return r.keep(text, copying, append([]setting{{survey.CopyDisable, "true"}}, keepAllLocal()...)...)
}

// enableCopying counts as a deletion, since it ends the protection of keepLostOffsets.
func (r report) enableCopying() (steps []shell.Step) {
	text := "When you no longer need the lost offsets, enable copying again, unless you had disabled it for another reason. " +
		"The brokers CAN THEN DELETE the lost offsets that are still on a disk, in every partition of the topic:"
	if r.node != nil {
		text = "First check the topics' other partitions, by running this command without --node. " + text
	}
	disabled := r.partitionsWith(func(one row) bool { return one.hasLocalCopy() || one.lacksSegments() && !one.of.DeletedEndIsCertain() })
	if slices.ContainsFunc(disabled, func(p *survey.Partition) bool { return p.Deleted != nil && !p.DeletedEndIsCertain() }) {
		text = "A new leader does not say where the lost offsets end while copying is disabled. " +
			"So only a run after this step can print the command that moves its log start. " + text
	}
	for _, ofTopic := range byTopic(disabled) {
		p := ofTopic[0]
		command := r.tools.OnTopic(p.Topic, p.TopicID, r.tools.SetConfig(p.Topic, survey.CopyDisable+"=false"))
		steps = append(steps, shell.Step{Do: shell.Delete, Text: text, Topics: []string{p.Topic}, Configs: []string{survey.CopyDisable}, Command: command})
	}
	return steps
}

func (r report) keepWithoutMetadata() []shell.Step {
	const text = "Brokers that still have the lost metadata in memory go on deleting local segments, which may be the last " +
		"copies that can be read. Note the topics' local retention, turn it off, and watch the free disk space:"
	return r.keep(text, r.partitionsWith(row.lacksMetadata), keepAllLocal()...)
}

// undoRetention leaves out a topic whose metadata is lost for good, because its disks keep the only copy that can be read.
func (r report) undoRetention() []shell.Step {
	stillLost := topicsOf(r.partitionsWith(func(one row) bool { return one.lacksMetadata() && !one.regainsMetadata() }))
	topics := topicsOf(r.partitionsWith(func(one row) bool { return one.hasLocalCopy() || one.regainsMetadata() }))
	slices.Sort(stillLost)
	topics = slices.DeleteFunc(topics, func(topic string) bool {
		_, found := slices.BinarySearch(stillLost, topic)
		return found
	})
	if len(topics) == 0 {
		return nil
	}
	text := fmt.Sprintf("When the steps above are done and uploads work, put back the local retention of %s.", strings.Join(topics, ", "))
	return []shell.Step{{Do: shell.Undo, Text: text, Topics: topics, Configs: keysOf(keepAllLocal())}}
}
