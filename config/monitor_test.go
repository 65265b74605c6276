// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"reflect"
	"testing"
	"time"
)

func TestMonitor(t *testing.T) {
	for block, want := range map[string]*Monitor{
		"":              nil,
		"monitor: {}\n": {Series: SeriesPartition, Interval: Duration(30 * time.Second), OverdueAfter: Duration(2 * time.Minute), FetchBudget: 8 << 20, MaxPartitions: 2000, MaxExportedTopics: 10_000},
		"monitor: {topics: [a, \"b-*\"], interval: 10s}\n": {Topics: []TopicPattern{"a", "b-*"}, Series: SeriesPartition, Interval: Duration(10 * time.Second), OverdueAfter: Duration(2 * time.Minute), FetchBudget: 8 << 20, MaxPartitions: 2000, MaxExportedTopics: 10_000},
		"monitor: {exclude_topics: [a], series: topic}\n":  {ExcludeTopics: []TopicPattern{"a"}, Series: SeriesTopic, Interval: Duration(30 * time.Second), OverdueAfter: Duration(2 * time.Minute), FetchBudget: 8 << 20, MaxPartitions: 2000, MaxExportedTopics: 10_000},
	} {
		c, err := Parse("f", []byte(secured("", "")+block))
		if err != nil {
			t.Errorf("%s: %v", block, err)
		} else if !reflect.DeepEqual(c.Monitor, want) {
			t.Errorf("%s: %+v, want %+v", block, c.Monitor, want)
		}
	}
	wantFaults(t, secured("", "")+"monitor: {series: topic, max_partitions: 5}\n",
		`f:6:42: monitor.max_partitions: has no effect with series: topic, which monitors all partitions: remove it`)
	wantFaults(t, secured("", "")+"monitor: {max_exported_topics: 0}\n",
		`f:6:32: monitor.max_exported_topics: invalid value "0": want a positive number of topics; otherwise no alert names its topic`)
	wantFaults(t, secured("", "")+"monitor: {fetch_budget: 1MiB}\n",
		`f:6:25: monitor.fetch_budget: invalid size 1MiB: want at least 8MiB, because each probe can return a whole batch`)
	wantFaults(t, secured("", "")+"monitor: {overdue_after: 5s}\n",
		`f:6:26: monitor.overdue_after: invalid time 5s: want at least 30s, because brokers look for closed segments only that often`)
	wantFaults(t, secured("", "")+"monitor: {interval: 1ms}\n",
		`f:6:21: monitor.interval: invalid interval 1ms: want at least 100ms, because every round has requests to every broker`)
	wantFaults(t, secured("", "")+"monitor: {topics: [\"a b\"], interval: 0s, max_partitions: 0}\n",
		`f:6:20: monitor.topics[0]: invalid topic pattern "a b": want a topic name, in which * stands for any text and ? for any character, e.g. "orders-*"`,
		`f:6:38: monitor.interval: invalid value "0s": want a positive value with a unit, e.g. 500ms, 10s or 5m; otherwise brokers are queried without a pause`,
		`f:6:58: monitor.max_partitions: invalid value "0": want a positive number of partitions; otherwise nothing is monitored`)
}

func TestMonitorNeedsNoListener(t *testing.T) {
	const upstream = `upstream: {bootstrap_servers: ["kafka-0:9092"]}`
	for _, text := range []string{
		upstream + "\nmonitor: {}\n",
		upstream + "\nmonitor: {}\nlisteners: []\n",
		"clusters: [{name: a, " + upstream + ", monitor: {}}]\n",
	} {
		if _, err := Parse("f", []byte(text)); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}
