// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package shell

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"tiergate/internal/program"
)

const electionTool = "kafka-leader-election.sh"

// TopicsTool is what each guarded command begins with.
const TopicsTool = "kafka-topics.sh"

// Kafka writes commands for Kafka's own tools. Each is one line, without its line break.
type Kafka struct {
	// Bootstrap is a list of addresses, and CommandConfig a properties file or "".
	Bootstrap, CommandConfig string
}

// Command returns a call of a tool.
func (k Kafka) Command(tool string, args ...string) string {
	words := []string{tool, "--bootstrap-server", k.Bootstrap}
	switch {
	case k.CommandConfig == "":
	case tool == electionTool:
		words = append(words, "--admin.config", k.CommandConfig)
	default:
		words = append(words, "--command-config", k.CommandConfig)
	}
	return Line(append(words, args...)...)
}

// OnTopic returns a command that runs only if a topic still has its id, and otherwise says that it has not run. On another
// machine, the same address can lead to another cluster, and a topic can be created again.
func (k Kafka) OnTopic(topic string, id [16]byte, command string) string {
	hasID := k.describe(topic) + " | " + Line("grep", "-q", idLabel+encodeID(id))
	return Require(hasID, "no topic with that id was found") + " && " + command
}

// OnTopicsOf is OnTopic for all topics of a plan. It needs only one call of Kafka's tool, which takes seconds.
func (k Kafka) OnTopicsOf(plan Plan, command string) string {
	var topics, ids []string
	seen := map[string]bool{}
	for _, p := range plan.Partitions {
		if !seen[p.Topic] {
			seen[p.Topic] = true
			topics = append(topics, p.Topic)
			ids = append(ids, encodeID(p.TopicID))
		}
	}
	if len(topics) == 1 {
		return k.OnTopic(topics[0], plan.Partitions[0].TopicID, command)
	}
	count := Line("grep", "-cE", idLabel+"("+strings.Join(ids, "|")+")")
	hasIDs := k.describe(topics...) + " | " + count + " | " + Line("grep", "-qx", strconv.Itoa(len(ids)))
	return Require(hasIDs, "not all topics with those ids were found") + " && " + command
}

// describe prints one line with idLabel for each topic. The tool takes a regular expression, and stops at the first
// match that the user may not describe, so a dot must not match other topics.
func (k Kafka) describe(topics ...string) string {
	pattern := strings.ReplaceAll(strings.Join(topics, "|"), ".", "[.]")
	return k.Command(TopicsTool, "--describe", "--topic", pattern)
}

const idLabel = "TopicId: "

func encodeID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// SetConfig changes the config of a topic. settings has the form key=value,key=value.
func (k Kafka) SetConfig(topic, settings string) string {
	return k.Command("kafka-configs.sh", "--alter", "--topic", topic, "--add-config", settings)
}

// Elect starts a "preferred" or an "unclean" election for the partitions in a file.
func (k Kafka) Elect(electionType, file string) string {
	return k.Command(electionTool, "--election-type", electionType, "--path-to-json-file", file)
}

// Reassign calls kafka-reassign-partitions.sh for the plan in a file.
func (k Kafka) Reassign(file string, args ...string) string {
	return k.Command("kafka-reassign-partitions.sh", append([]string{"--reassignment-json-file", file}, args...)...)
}

// Plan is the input of Reassign or, without a version and replicas, of Elect.
type Plan struct {
	Version    int          `json:"version,omitempty"`
	Partitions []Assignment `json:"partitions"`
}

// Assignment is a partition of a plan.
type Assignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas,omitempty"`
	// TopicID is only for OnTopicsOf.
	TopicID [16]byte `json:"-"`
}

// Write returns the lines that write the plan into a file.
func (p Plan) Write(file string) string {
	return fmt.Sprintf("cat > %s <<'EOF'\n%s\nEOF\n", Line(file), program.Printable(p.encoded()))
}

// PipeTo returns one line that gives the plan to a command as /dev/stdin.
func (p Plan) PipeTo(command string) string { return Line("echo", p.encoded()) + " | " + command }

func (p Plan) encoded() string {
	text, _ := json.Marshal(p) // Numbers and strings always have an encoding.
	return string(text)
}
