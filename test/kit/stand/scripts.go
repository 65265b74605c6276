// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"tiergate/loadtest/rig/kafka"
)

// WriteKafkaScripts writes the scripts that tiergate's advice calls into dir, because Kafka's jars do not include them.
func WriteKafkaScripts(jars kafka.Jars, dir string) error {
	classes := map[string]string{
		"kafka-acls.sh":                "kafka.admin.AclCommand",
		"kafka-configs.sh":             "kafka.admin.ConfigCommand",
		"kafka-consumer-groups.sh":     "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
		"kafka-delete-records.sh":      "org.apache.kafka.tools.DeleteRecordsCommand",
		"kafka-leader-election.sh":     "org.apache.kafka.tools.LeaderElectionCommand",
		"kafka-reassign-partitions.sh": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
		"kafka-server-start.sh":        "kafka.Kafka",
		"kafka-share-groups.sh":        "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
		"kafka-storage.sh":             "kafka.tools.StorageTool",
		"kafka-streams-groups.sh":      "org.apache.kafka.tools.streams.StreamsGroupCommand",
		"kafka-topics.sh":              "org.apache.kafka.tools.TopicCommand",
		"kafka-transactions.sh":        "org.apache.kafka.tools.TransactionsCommand",
	}
	if kafka.AtLeast(jars.Version, 4, 0) {
		classes["kafka-acls.sh"] = "org.apache.kafka.tools.AclCommand"
	}
	if kafka.AtLeast(jars.Version, 4, 4) {
		classes["kafka-configs.sh"] = "org.apache.kafka.tools.ConfigCommand"
	}
	for name, class := range classes {
		tool := kafka.Tool{Class: class}
		if name == "kafka-consumer-groups.sh" && !kafka.AtLeast(jars.Version, 4, 1) {
			// This is the default of 4.1. The older one is 5 s, which a busy machine needs to load the client's classes.
			tool.Args = []string{"--timeout", "30000"}
		}
		words := jars.Command(tool, dir).Args
		script := fmt.Sprintf("#!/bin/sh\nexec '%s' \"$@\"\n", strings.Join(words, "' '"))
		if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o755); err != nil {
			return err
		}
	}
	return nil
}
