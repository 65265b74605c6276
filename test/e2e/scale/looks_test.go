// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package scale

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"tiergate/upstream/monitor/overdue"
)

// These are documented: the exit codes of `tiergate offsets --check`, and the time after which a segment is overdue.
const (
	exitLate, exitCannotTell = 4, 5
	overdueAfter             = 2 * time.Minute
)

const budgetKey, budgetFlag = "monitor.fetch_budget", "--fetch-budget"

// row is a line of `tiergate offsets --json`.
type row struct {
	Topic     string
	Partition int32
	State     overdue.State
	Cause     overdue.Cause
}

// tally counts rows by their state and cause.
func tally(rows []row) map[string]int {
	counts := map[string]int{}
	for _, r := range rows {
		counts[strings.TrimSuffix(fmt.Sprintf("%s/%s", r.State, r.Cause), "/")]++
	}
	return counts
}

// look is one run of `tiergate offsets --check`, which knows nothing of the past.
type look struct {
	code         int
	began, ended time.Time
	rows         []row
	// words is the standard error.
	words string
}

func (l look) took() time.Duration { return l.ended.Sub(l.began) }

func (l look) String() string {
	return fmt.Sprintf("exit code %d after %.0f s, %v", l.code, l.took().Seconds(), tally(l.rows))
}

// offsets returns `tiergate offsets --json` for some topics.
func (s *site) offsets(ctx context.Context, binary, user string, topics []*topic, flags ...string) *exec.Cmd {
	args := []string{"offsets", "-b", s.address(), "--command-config", s.clientFile(user), "--json"}
	for _, o := range topics {
		args = append(args, "--topic", o.name)
	}
	return exec.CommandContext(ctx, binary, append(args, flags...)...)
}

func (s *site) check(t *testing.T, binary, user string, topics []*topic, flags ...string) look {
	var words strings.Builder
	cmd := s.offsets(t.Context(), binary, user, topics, append(flags, "--check")...)
	cmd.Stderr = &words
	l := look{began: time.Now()}
	out, err := cmd.Output()
	if cmd.ProcessState == nil {
		t.Error(err)
	}
	l.code, l.ended, l.words = cmd.ProcessState.ExitCode(), time.Now(), words.String()
	for line := range bytes.Lines(out) {
		var r row
		if err := json.Unmarshal(line, &r); err != nil {
			t.Errorf("%s: %v in %s", binary, err, line)
		}
		l.rows = append(l.rows, r)
	}
	return l
}

// judge requires a row for each partition. The topics in stuck must have their cause, and no other may be overdue.
func (l look) judge(topics []*topic, stuck map[string]overdue.Cause) error {
	var wrong []error
	code := 0
	if len(stuck) > 0 {
		code = exitLate
	}
	if l.code != code {
		wrong = append(wrong, fmt.Errorf("want exit code %d", code))
	}
	partitions := 0
	for _, o := range topics {
		partitions += int(o.partitions)
	}
	if len(l.rows) != partitions {
		wrong = append(wrong, fmt.Errorf("want %d partitions", partitions))
	}
	for _, r := range l.rows {
		cause, isStuck := stuck[r.Topic]
		if isStuck && r.Cause != cause {
			wrong = append(wrong, fmt.Errorf("%v: want the cause %s", r, cause))
		}
		if !isStuck && r.State == overdue.Overdue {
			wrong = append(wrong, fmt.Errorf("%v: want no alarm", r))
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	for _, o := range topics {
		wrong = append(wrong, fmt.Errorf("the files of %s: %v", o.name, o.backlog()))
	}
	return fmt.Errorf("%w\n%s", errors.Join(wrong...), l.words)
}

// expectHealthy requires exit code 0 of a new look.
func (s *site) expectHealthy(t *testing.T, topics ...*topic) {
	s.each(t, "--check", func(binary string) (string, error) {
		l := s.check(t, binary, reader, topics)
		return l.String(), l.judge(topics, nil)
	})
}

// expectHealthyWithoutRead is for a user who finds no small batch to put first in a probe. The default budget may then be
// too small. If so, the command must say that, and a larger budget must do.
func (s *site) expectHealthyWithoutRead(t *testing.T, topics ...*topic) {
	s.each(t, "--check without READ on the metadata", func(binary string) (string, error) {
		l := s.check(t, binary, nonReader, topics)
		if l.code != exitCannotTell || !strings.Contains(l.words, budgetFlag) {
			return l.String(), l.judge(topics, nil)
		}
		again := s.check(t, binary, nonReader, topics, budgetFlag, "64MiB")
		return fmt.Sprintf("%v; with 64MiB: %v", l, again), again.judge(topics, nil)
	})
}

// inTime holds a verdict to the promised minute, if this run is a measurement.
func inTime(took time.Duration) error {
	if *timed && took > time.Minute {
		return fmt.Errorf("the verdict took %v, want at most a minute", took.Round(time.Second))
	}
	return nil
}
