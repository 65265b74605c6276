// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"time"

	"tiergate/cmd/tiergate/internal/shell"
)

func (s *site) formatCommand() string {
	words := []string{"kafka-storage.sh", "format", "--ignore-formatted", "--cluster-id=" + s.metadata.clusterID, "--config", s.options.File}
	// Without this flag the command fails, and suggests --standalone, which would found a second quorum.
	if s.broker.IsController() && s.broker.HasDynamicQuorum() {
		words = append(words, "--no-initial-controllers")
	}
	return shell.Line(words...)
}

func (r *report) checkCommand() string {
	words := []string{"tiergate", "replicas", "-b", r.kafka.Bootstrap, "--node", fmt.Sprint(r.result.Node), "--read"}
	if r.kafka.CommandConfig != "" {
		words = append(words, "--command-config", r.kafka.CommandConfig)
	}
	return shell.Line(words...)
}

func (r *report) resetCommand(g groupAhead) string {
	reset := func(tool, topicFlag, to, value string) string {
		return r.kafka.Command(tool, "--group", g.Group, topicFlag, patternOf(g.id()), "--reset-offsets", to, value, "--execute")
	}

	switch g.Type {
	case shareGroup:
		// Its tool has no --to-offset. A time after all restored records finds the first new one, or else the log end.
		after := time.UnixMilli(max(g.newestRecord+1, 0)).UTC().Format("2006-01-02T15:04:05.000Z")
		return reset("kafka-share-groups.sh", "--topic", "--to-datetime", after)
	case streamsGroup:
		return reset("kafka-streams-groups.sh", "--input-topic", "--to-offset", fmt.Sprint(g.End))
	}
	return reset("kafka-consumer-groups.sh", "--topic", "--to-offset", fmt.Sprint(g.End))
}
