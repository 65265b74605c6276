// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package until is `tiergate offsets --until-uploaded`. It notes a target for each partition, and waits until
// __remote_log_metadata proves that remote storage has all records from the log start up to that target.
//
// A round reads the leaders (leaders.go), then the new records of the metadata topic, and then judges every partition
// (judge.go). That order makes the proof safe, because a broker records the deletion of a segment before it deletes a file.
// A proof counts only in its own round, since segments can be deleted while other partitions are still pending.
// A finding that ends the wait must be seen in two rounds in a row, since retention can move a log between the two readings.
//
// The leader's -5 is never a proof. No request reads a record of the topics, or changes anything.
package until

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor"
	"tiergate/upstream/remotemetadata"
	"tiergate/upstream/survey"
)

const (
	exitImpossible = 4
	// pollEvery is how often the metadata topic is read between two rounds. That takes two requests to each broker.
	pollEvery = time.Second
	// maxSegments bounds the memory to about 600 MB.
	maxSegments = 4_000_000
)

// Options are those of the command line.
type Options struct {
	// Patterns are the values of --topic, and Topics returns the topics that they select.
	Patterns []string
	Topics   func(context.Context) ([]string, error)
	// Before takes the place of the log end, unless it is zero.
	Before time.Time
	// Timeout bounds the whole wait, and Every is the time between two rounds.
	Timeout, Every time.Duration
	JSON           bool
}

// wait is the state of one run.
type wait struct {
	Options
	cluster *cluster
	notes   *notes

	// topics are sorted, and so are the partitions.
	topics     []string
	partitions []*partition
	// leftOut counts the topics without remote storage that a run without patterns ignores.
	leftOut int
	hidden  survey.Hidden
	// denied are the named topics that the user may not describe.
	denied []string

	configs  map[string]lookup.Config
	metadata remotemetadata.Follower
	advisor  advisor
}

// Run prints the result to out, and the progress to stderr. Unless all is uploaded, it returns an error with the exit code.
func Run(ctx context.Context, client *bootstrap.Client, opts Options, out, stderr io.Writer) error {
	limited, cancel := context.WithTimeout(ctx, opts.Timeout)
	defer cancel()
	w := &wait{Options: opts, cluster: &cluster{Client: client}, notes: startNotes(limited, stderr), configs: map[string]lookup.Config{}}
	err := w.choose(limited)
	if err == nil && len(w.partitions) > 0 {
		w.noteTargets(limited)
		w.repeat(limited)
	}
	w.notes.stop()
	if err != nil {
		return client.Explain(err)
	}

	if err := w.report(out, stderr, limited.Err()); err != nil {
		return err
	}
	if code := w.exitCode(); code != program.ExitOK {
		return &program.Exit{Code: code}
	}
	return nil
}

// choose finds the partitions. Those that are added later have no record below a target.
func (w *wait) choose(ctx context.Context) error {
	visible, err := w.Topics(ctx)
	if err != nil {
		return err
	}
	topics := slices.Compact(slices.Sorted(slices.Values(visible)))
	if len(w.Patterns) == 0 {
		if topics, err = survey.Tiered(ctx, w.cluster, topics); err != nil {
			return err
		}
		w.leftOut = len(visible) - len(topics)
	}
	resp, err := lookup.Metadata(ctx, w.cluster, append([]string{}, topics...)) // Nil would request all topics.
	if err != nil {
		return fmt.Errorf("no broker can be reached: %w", err)
	}
	described := map[string]bool{}
	for _, t := range resp.Topics {
		switch err := kerr.ErrorForCode(t.ErrorCode); {
		case t.Topic == nil:
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			w.denied = append(w.denied, *t.Topic)
			described[*t.Topic] = true
		case err != nil:
			return fmt.Errorf("topic %q: %w", *t.Topic, err)
		case len(t.Partitions) > 0:
			w.topics = append(w.topics, *t.Topic)
			described[*t.Topic] = true
		}
	}
	if i := slices.IndexFunc(topics, func(topic string) bool { return !described[topic] }); i >= 0 {
		return fmt.Errorf("topic %q: %w", topics[i], lookup.ErrOmitted)
	}
	slices.Sort(w.topics)
	for _, at := range monitor.Placements(resp.Topics) {
		w.partitions = append(w.partitions, &partition{Partition: at.Partition, topicID: at.TopicID, result: pending, covered: -1})
	}

	if w.hidden, err = survey.FindHidden(ctx, w.cluster.Client, w.Patterns, visible, survey.Options{}); err != nil {
		w.hidden.Unlisted = err
	}
	return nil
}

// noteTargets reads the leaders for the first time, and then the metadata topic. That can take minutes, so it proves nothing yet.
func (w *wait) noteTargets(ctx context.Context) {
	w.readLeaders(ctx)
	w.notes.write("note: " + w.targetsText())

	w.metadata = remotemetadata.Follower{Wanted: map[remotemetadata.ID]int64{}, MaxSegments: maxSegments, OnProgress: w.notes.metadataRead.Store}
	for _, p := range w.partitions {
		w.metadata.Wanted[p.id()] = p.first.start
	}
	w.metadata.Read(ctx, w.cluster, w.cluster.broker)
}

// repeat runs rounds until the result is certain, or ctx ends.
func (w *wait) repeat(ctx context.Context) {
	for w.round(ctx) && !w.isOver() {
		w.noteProgress()
		next := time.Now().Add(w.Every)
		for program.Sleep(ctx, min(pollEvery, w.Every)) == nil && !w.hasDoubts() && time.Now().Before(next) {
			w.metadata.Read(ctx, w.cluster, w.cluster.broker)
			if !slices.ContainsFunc(w.partitions, w.isStillPending) {
				break
			}
		}
	}
}

// round judges all partitions. If ctx cuts it short, it returns false, and leaves the results of the round before.
func (w *wait) round(ctx context.Context) (isComplete bool) {
	w.readLeaders(ctx)
	w.readConfigs(ctx)
	w.metadata.Read(ctx, w.cluster, w.cluster.broker)
	before := make([]status, len(w.partitions))
	for i, p := range w.partitions {
		before[i] = p.status
		w.judge(p)
	}
	if w.count(pending) > 0 {
		w.explain(ctx)
		w.advise(ctx)
	}
	if ctx.Err() == nil {
		return true
	}
	for i, p := range w.partitions {
		p.status = before[i]
	}
	return false
}

// isOver reports whether further rounds cannot lead to exit code 0, or are not needed for it.
func (w *wait) isOver() bool {
	return w.count(pending) == 0 || w.count(impossible)+w.count(unknown) > 0 || w.hidesTopics() && !w.hasDoubts()
}

func (w *wait) hasDoubts() bool {
	return slices.ContainsFunc(w.partitions, func(p *partition) bool { return p.doubt != nil })
}

func (w *wait) count(r result) (n int) {
	for _, p := range w.partitions {
		if p.result == r {
			n++
		}
	}
	return n
}

func (w *wait) hidesTopics() bool { return w.hidden.Any() || len(w.denied) > 0 }

func (w *wait) exitCode() int {
	switch {
	case w.count(impossible) > 0:
		return exitImpossible
	case w.count(uploaded) < len(w.partitions), len(w.partitions) == 0, w.hidesTopics():
		return program.ExitCannotTell
	}
	return program.ExitOK
}
