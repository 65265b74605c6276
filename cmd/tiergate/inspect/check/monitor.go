// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"slices"
	"time"

	"tiergate/config"
	"tiergate/upstream/lookup"
)

// monitorTime bounds the requests about the monitor's topics.
const monitorTime = 15 * time.Second

func selects(m *config.Monitor, topic string) bool {
	return (len(m.Topics) == 0 || lookup.Matches(topic, m.Topics...)) && !lookup.Matches(topic, m.ExcludeTopics...)
}

// unmatched returns notes on the entries of monitor.topics that select nothing.
func unmatched(m *config.Monitor, known catalog) (notes []string) {
	monitored := known.monitored(m)
	for _, pattern := range m.Topics {
		if !slices.ContainsFunc(monitored, func(name string) bool { return lookup.Matches(name, pattern) }) {
			notes = append(notes,
				fmt.Sprintf("%q of monitor.topics selects no topic with remote storage that the service client may DESCRIBE; "+
					"patterns are not regular expressions: * stands for any text, ? for any character", pattern))
		}
	}
	return notes
}
