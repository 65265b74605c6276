// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package shell

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

// A function stands in for Kafka's tool. It prints the ids in the order of the topics a, b and c.
func TestEveryTopicOfAPlanMustHaveItsID(t *testing.T) {
	plan := Plan{Partitions: []Assignment{
		{Topic: "a", TopicID: [16]byte{1}},
		{Topic: "b", TopicID: [16]byte{0xf8}},
		{Topic: "a", Partition: 1, TopicID: [16]byte{1}},
		{Topic: "c", TopicID: [16]byte{3}},
	}}
	command := strings.ReplaceAll(Kafka{Bootstrap: "kafka-1:9092"}.OnTopicsOf(plan, "echo elected"), TopicsTool, "topics")
	const refusal = "NOT RUN: not all topics with those ids were found\n"
	for name, c := range map[string]struct {
		ids  []byte
		want string
	}{
		"all are the same":     {[]byte{1, 0xf8, 3}, "elected\n"},
		"the first one is new": {[]byte{9, 0xf8, 3}, refusal},
		"the last one is new":  {[]byte{1, 0xf8, 9}, refusal},
		"the last one is gone": {[]byte{1, 0xf8}, refusal},
		"the tool prints none": {nil, refusal},
	} {
		tool := `topics() { [ "$5" = "a|b|c" ] || return; `
		for _, id := range c.ids {
			tool += fmt.Sprintf("echo 'Topic: t\tTopicId: %s\tPartitionCount: 2'; ", encodeID([16]byte{id}))
		}
		out, err := exec.CommandContext(t.Context(), "sh", "-c", tool+"}\n"+command).CombinedOutput()
		if string(out) != c.want || (err != nil) != (c.want == refusal) {
			t.Errorf("%s: got %q, %v; want %q", name, out, err, c.want)
		}
	}
}

func TestADotInATopicMatchesOnlyADot(t *testing.T) {
	k := Kafka{Bootstrap: "kafka-1:9092"}
	plan := Plan{Partitions: []Assignment{{Topic: "pay.eu.v1"}, {Topic: "a-b"}}}
	for command, want := range map[string]string{
		k.OnTopic("pay.eu.v1", [16]byte{1}, "true"): "--topic 'pay[.]eu[.]v1' ",
		k.OnTopicsOf(plan, "true"):                  "--topic 'pay[.]eu[.]v1|a-b' ",
	} {
		if !strings.Contains(command, want) {
			t.Errorf("%s lacks %s", command, want)
		}
	}
}

// A function stands in for Kafka's tool. A plan with a single topic has the same guard.
func TestATopicMustHaveItsID(t *testing.T) {
	k, id := Kafka{Bootstrap: "kafka-1:9092"}, [16]byte{0xf8, 15: 1}
	plan := Plan{Partitions: []Assignment{{Topic: "a", TopicID: id}, {Topic: "a", Partition: 1, TopicID: id}}}
	describes := func(id [16]byte) string {
		return fmt.Sprintf("echo 'Topic: a\tTopicId: %s\tPartitionCount: 2'", encodeID(id))
	}
	const refusal = "NOT RUN: no topic with that id was found\n"
	for name, c := range map[string]struct{ tool, want string }{
		"the same id":           {describes(id), "changed\n"},
		"another id":            {describes([16]byte{9}), refusal},
		"the last byte differs": {describes([16]byte{0xf8, 15: 2}), refusal},
		"the tool fails":        {"return 1", refusal},
	} {
		for _, command := range []string{k.OnTopic("a", id, "echo changed"), k.OnTopicsOf(plan, "echo changed")} {
			script := `topics() { [ "$5" = a ] || return; ` + c.tool + "; }\n" + strings.ReplaceAll(command, TopicsTool, "topics")
			out, err := exec.CommandContext(t.Context(), "sh", "-c", script).CombinedOutput()
			if string(out) != c.want || (err != nil) != (c.want == refusal) {
				t.Errorf("%s: got %q, %v; want %q", name, out, err, c.want)
			}
		}
	}
}
