// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logstates

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// State is a state that a partition's log can be in, and how to bring a new log there.
type State struct {
	// Name in the words of the table.
	Name string
	// Configs of the topic when it is created.
	Configs map[string]string
	// Stages are run one after the other, with a restart of the broker between them,
	// so that each one writes under its own leader epoch.
	Stages []Stage
	// RollsActive: an active segment beyond local retention has to be rolled without an
	// append, which Kafka 3.6 does not.
	RollsActive bool
	// Settled returns nil if the lookups and the disk of a log are in this state after the last
	// stage. Later restarts change only the current leader epoch, and Settled holds again once
	// the broker has read its remote log metadata.
	Settled func(*Log, kafka.Lookups, Disk) error
}

// Stage does one part of a log's history.
type Stage func(context.Context, *Log) error

// StateLog is a log that is in a state.
type StateLog struct {
	*Log
	State State
}

// Tiered reports whether remote.storage.enable is true at the end of this state.
func (s StateLog) Tiered() bool {
	return s.State.Configs["remote.storage.enable"] == "true" && s.State.Name != RemoteStorageSwitchedOff
}

// Build creates a topic for each state, called prefix and a number, and brings it there.
// All logs go through one stage at the same time; the whole cluster is restarted between
// stages.
func Build(ctx context.Context, c *kafka.Cluster, prefix string, states []State) ([]StateLog, error) {
	logs := make([]StateLog, len(states))
	stages := 0
	var indexes []int
	for i, s := range states {
		indexes = append(indexes, i)
		logs[i].State = s
		stages = max(stages, len(s.Stages))
	}
	err := cluster.Together(indexes, func(i int) (err error) {
		topic := fmt.Sprintf("%s%02d-%s", prefix, i, topicName(states[i].Name))
		logs[i].Log, err = Create(ctx, c, topic, states[i].Configs)
		return err
	})
	if err != nil {
		return nil, err
	}
	for stage := range stages {
		if stage > 0 {
			if err := c.Restart(ctx); err != nil {
				return nil, err
			}
		}
		if err := cluster.Together(logs, func(s StateLog) error { return s.run(ctx, stage) }); err != nil {
			return nil, err
		}
	}
	return logs, AwaitSettled(ctx, logs)
}

// run runs one stage, if the state has it.
func (s StateLog) run(ctx context.Context, stage int) error {
	if stage >= len(s.State.Stages) {
		return nil
	}
	if err := s.State.Stages[stage](ctx, s.Log); err != nil {
		return fmt.Errorf("log state %q: stage %d: %w", s.State.Name, stage, err)
	}
	return nil
}

// AwaitSettled waits until every log is in its state, as it must be before anything is
// compared: after a restart the broker reads its remote log metadata in the background.
func AwaitSettled(ctx context.Context, logs []StateLog) error {
	return cluster.Together(logs, func(s StateLog) error {
		return s.Await(ctx, fmt.Sprintf("log state %q", s.State.Name), func(k kafka.Lookups, d Disk) error {
			if k.Last.Offset != s.End {
				return fmt.Errorf("the log ends at %d, not %d", k.Last.Offset, s.End)
			}
			if k.Start.Offset != s.LogStart {
				return fmt.Errorf("the log starts at %d, not %d", k.Start.Offset, s.LogStart)
			}
			return s.State.Settled(s.Log, k, d)
		})
	})
}

// topicName turns a state's name into part of a topic name.
func topicName(state string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		case r == ' ':
			return '-'
		}
		return -1
	}, strings.ToLower(state))
}

// Names of states that callers treat in a special way.
const (
	NotTiered                = "not tiered, data"
	RemoteStorageSwitchedOff = "remote storage switched off for the topic"
	CopyingSwitchedOff       = "copying switched off, after a restart"
)

// A large record and how many of them make three full segments and a started one of
// the smallest segment.bytes that Kafka 4 allows (1 MiB, KIP-1030).
const (
	largeRecord  = 4000
	fourSegments = 800
	twoSegments  = 400
	smallRecord  = 100
)

// tiered returns the configs of a tiered topic, with others.
func tiered(others map[string]string) map[string]string {
	configs := map[string]string{"remote.storage.enable": "true", "segment.bytes": strconv.Itoa(1 << 20)}
	maps.Copy(configs, others)
	return configs
}

// TieredTopic returns the configs of a tiered topic with the smallest segments that every
// version allows.
func TieredTopic() map[string]string { return tiered(nil) }

// rolledByTime returns the configs of a tiered topic whose segments end where the test calls
// roll.
func rolledByTime() map[string]string {
	return tiered(map[string]string{"segment.ms": strconv.FormatInt(rollAfter.Milliseconds(), 10)})
}

// All returns the log states of docs/earliest-pending-upload.md, in its order, and some more: several
// epochs within what is pending, open transactions, deletions where nothing is uploaded.
func All() []State {
	return append(vectorStates(), moreStates()...)
}

// Named returns those of All that have these names.
func Named(names ...string) []State {
	return slices.DeleteFunc(All(), func(s State) bool { return !slices.Contains(names, s.Name) })
}

// Older returns those of All that brokers of Kafka 3.6 to 3.8 can be brought
// into: copying or remote storage cannot be switched off there (KIP-950).
func Older(version string) []State {
	return slices.DeleteFunc(All(), func(s State) bool {
		return s.Name == RemoteStorageSwitchedOff || s.Name == CopyingSwitchedOff || s.RollsActive && version == kafka.Kafka36
	})
}

// vectorStates are the rows of the table. Records are deleted in the last stage, since the
// broker remembers the tiered offset of segments that are gone until it is restarted. Local
// segments are waited for in the stage that uploads them: restarted, Kafka 3.6 forgets that it
// may delete them.
func vectorStates() []State {
	return []State{
		{Name: NotTiered, Stages: []Stage{appendSmall(300), appendSmall(20)}, Settled: nothingUploaded},
		{Name: "tiered, empty", Configs: tiered(nil), Settled: nothingUploaded},
		{Name: "tiered, only the active segment", Configs: tiered(nil), Stages: []Stage{appendSmall(40)}, Settled: nothingUploaded},
		{Name: "uploaded, all still local", Configs: tiered(nil), Stages: []Stage{appendLarge(fourSegments)}, Settled: uploadedAllLocal},
		{
			Name: "uploaded, local part deleted", Configs: tiered(map[string]string{"local.retention.bytes": "1"}),
			Stages: []Stage{stages(appendLarge(fourSegments), awaitState(uploadedLocalDeleted))}, Settled: uploadedLocalDeleted,
		},
		{Name: "everything uploaded", Configs: localDay(), RollsActive: true, Stages: []Stage{uploadEverything}, Settled: everythingUploaded},
		{
			Name: "X is the first offset of a later epoch", Configs: localDay(), RollsActive: true,
			Stages: []Stage{uploadEverything, appendSmall(20)}, Settled: pendingFrom(20),
		},
		{
			Name: "records deleted past the tiered part", Configs: localDay(), RollsActive: true,
			Stages: []Stage{uploadEverything, nothing, stages(appendSmall(20), awaitState(pendingFrom(20)), deleteAllBut(10))}, Settled: startsLocal,
		},
		{
			Name: "all deleted", Configs: localDay(), RollsActive: true,
			Stages: []Stage{uploadEverything, nothing, stages(appendSmall(20), awaitState(pendingFrom(20)), deleteAllBut(0))}, Settled: startsLocal,
		},
		{
			Name: RemoteStorageSwitchedOff, Configs: tiered(nil),
			Stages: []Stage{stages(appendLarge(fourSegments), awaitState(uploadedAllLocal), alterConfigs(map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}))}, Settled: nothingUploaded,
		},
		{
			Name: CopyingSwitchedOff, Configs: tiered(nil),
			Stages:  []Stage{stages(appendLarge(fourSegments), awaitState(uploadedAllLocal), alterConfigs(map[string]string{"remote.log.copy.disable": "true"})), nothing},
			Settled: copyingSwitchedOff,
		},
	}
}

func moreStates() []State {
	return []State{
		{
			Name: "several epochs, several uploads", Configs: tiered(nil),
			Stages: []Stage{appendLarge(twoSegments), appendLarge(twoSegments), appendLarge(twoSegments)}, Settled: uploadedAllLocal,
		},
		{
			Name: "uploaded, the first local part deleted", Configs: tiered(map[string]string{"local.retention.bytes": "1500000"}),
			Stages: []Stage{stages(appendLarge(fourSegments), awaitState(uploadedPartLocal))}, Settled: uploadedPartLocal,
		},
		{
			Name: "X begins a later epoch, all still local", Configs: rolledByTime(),
			Stages: []Stage{appendSmall(50), stages(roll, appendSmall(20)), appendSmall(5)}, Settled: uploadedAllLocal,
		},
		{
			Name: "X begins an epoch after one without records, all still local", Configs: rolledByTime(),
			Stages: []Stage{appendSmall(50), nothing, stages(roll, appendSmall(20))}, Settled: uploadedAllLocal,
		},
		{
			Name: "X within an epoch that began in what is uploaded, all still local", Configs: rolledByTime(),
			Stages: []Stage{appendSmall(50), stages(appendSmall(20), roll, appendSmall(20)), appendSmall(5)}, Settled: uploadedAllLocal,
		},
		{
			Name: "several epochs after what is uploaded", Configs: localDay(), RollsActive: true,
			Stages: []Stage{uploadEverything, appendSmall(3), appendSmall(4)}, Settled: pendingFrom(7),
		},
		{
			Name: "open transaction after what is uploaded", Configs: localDay(), RollsActive: true,
			Stages: []Stage{stages(uploadEverything, appendOpen(20)), appendSmall(5)}, Settled: pendingFrom(25),
		},
		{Name: "open transaction, nothing uploaded", Configs: tiered(nil), Stages: []Stage{appendOpen(20)}, Settled: nothingUploaded},
		{
			Name: "open transaction in what is pending", Configs: localDay(), RollsActive: true,
			Stages: []Stage{stages(uploadEverything, appendSmall(9), appendOpen(11))}, Settled: pendingFrom(20),
		},
		{
			Name: "records deleted, nothing uploaded", Configs: tiered(nil),
			Stages: []Stage{appendSmall(40), stages(appendSmall(10), deleteAllBut(15))}, Settled: startsLocal,
		},
		{Name: "all deleted, nothing uploaded", Configs: tiered(nil), Stages: []Stage{stages(appendSmall(40), deleteAllBut(0))}, Settled: startsLocal},
	}
}

// stages makes one stage of several steps.
func stages(steps ...Stage) Stage {
	return func(ctx context.Context, l *Log) error {
		for _, step := range steps {
			if err := step(ctx, l); err != nil {
				return err
			}
		}
		return nil
	}
}

// roll has the next append begin a new segment, without waiting: its records, and those
// after them, bear timestamps that are later than those before by more than rollAfter,
// which must be the topic's segment.ms. Brokers take timestamps up to an hour ahead
// (message.timestamp.after.max.ms).
func roll(_ context.Context, l *Log) error {
	l.ahead += rollAfter + time.Minute
	return nil
}

func nothing(context.Context, *Log) error { return nil }

func appendSmall(records int) Stage {
	return func(ctx context.Context, l *Log) error { return l.Append(ctx, records, smallRecord) }
}

func appendLarge(records int) Stage {
	return func(ctx context.Context, l *Log) error { return l.Append(ctx, records, largeRecord) }
}

// openTransaction is how long the coordinator keeps an open transaction: longer than any test,
// and the longest that the launcher's brokers allow.
const openTransaction = time.Hour

// appendOpen appends records in a transaction, leaves it open and ends the producer.
func appendOpen(records int) Stage {
	return func(ctx context.Context, l *Log) error {
		producer, err := l.cluster.Client(kgo.TransactionalID(l.Topic), kgo.TransactionTimeout(openTransaction))
		if err != nil {
			return err
		}
		defer producer.Close()
		if err := producer.BeginTransaction(); err != nil {
			return err
		}
		begin := l.End
		if err := l.append(ctx, producer, records, smallRecord); err != nil {
			return err
		}
		l.LastStable = min(begin, l.LastStable)
		return nil
	}
}

// deleteAllBut deletes all records but the last few, which moves the log start offset.
func deleteAllBut(records int64) Stage {
	return func(ctx context.Context, l *Log) error {
		l.LogStart = l.End - records
		return l.cluster.DeleteRecords(ctx, l.Topic, l.LogStart)
	}
}

func awaitState(settled func(*Log, kafka.Lookups, Disk) error) Stage {
	return func(ctx context.Context, l *Log) error {
		return l.Await(ctx, "upload", func(k kafka.Lookups, d Disk) error { return settled(l, k, d) })
	}
}

// localDay returns the configs of a tiered topic that has the records of a day locally.
func localDay() map[string]string {
	return tiered(map[string]string{"local.retention.ms": strconv.FormatInt(day.Milliseconds(), 10)})
}

const day = 24 * time.Hour

// uploadEverything appends four segments whose records are too old for localDay. So the active one
// is rolled without an append, and uploaded too (UnifiedLog.deletableSegments).
func uploadEverything(ctx context.Context, l *Log) error {
	l.ahead -= 2 * day
	err := stages(appendLarge(fourSegments), awaitState(everythingUploaded))(ctx, l)
	l.ahead += 2 * day
	return err
}

func alterConfigs(configs map[string]string) Stage {
	return func(ctx context.Context, l *Log) error { return l.cluster.AlterTopicConfigs(ctx, l.Topic, configs) }
}
