// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/internal/lab/cluster"
	"tiergate/internal/overdue"
)

// lookForRemedies checks only the topics whose remedies a first look prints. Among all rows, a look can reach its budget
// before it has got to these.
func (tb *table) lookForRemedies() (l look) {
	causes := map[string]overdue.Cause{
		"open-transaction": overdue.OpenTransaction, "hangs": overdue.CopyHangs, "below-min-isr": overdue.BelowMinISR,
	}
	var flags []string
	for topic := range causes {
		flags = append(flags, "--topic", topic)
	}
	tb.Await("the causes with remedies", func(context.Context) error {
		l = tb.check(operator, flags...)
		for topic, want := range causes {
			if got := l.latest(tb.rowOf(topic)); got.Cause != want {
				return fmt.Errorf("%s has %v, want %s", topic, got, want)
			}
		}
		return nil
	})
	return l
}

// repair does what the reports of `tiergate offsets` say. Only the last two have watched long enough for too_slow, and for a
// transaction without a coordinator.
func (tb *table) repair(report, ofSlow, ofHanging look) {
	tb.T.Logf("the remedies:\n%s\n%s\n%s", report, ofSlow, ofHanging)
	tb.repairStorage()
	tb.run(tb.commandsFor(ofHanging, overdue.OpenTransaction)...)
	tb.run(tb.commandsFor(report, overdue.OpenTransaction)...)
	tb.restoreJob()
	tb.run(tb.commandsFor(ofSlow, overdue.TooSlow)...)

	move := tb.commandsFor(report, overdue.CopyHangs)
	if len(move) != 2 {
		tb.T.Fatalf("want one command that moves the leader, and one that moves it back: %q", move)
	}
	tb.run(move[0])

	tb.run(tb.commandsFor(report, overdue.BelowMinISR)...)
	tb.Must(tb.Node(stopped).Start(tb.Ctx))
	for _, u := range users { // The leader does not know yet what is uploaded.
		tb.startCheck(u, "--topic", "restarted")
	}

	hung := tb.rowOf("hangs")
	tb.awaitLeader(hung, throttled)
	tb.Must(awaitUploads(tb.Ctx, tb, hung))
	tb.run(move[1])
	tb.awaitLeader(hung, steady)
	tb.Must(then(write(perSegment, 0), awaitUploads)(tb.Ctx, tb, hung))
}

// restoreJob commits the transaction whose producer was gone. The printed commands must not have lost its record.
func (tb *table) restoreJob() {
	r := tb.rowOf("open-transaction")
	resp, err := r.commit.RequestWith(tb.Ctx, tb.producer)
	tb.Must(err)
	tb.Must(kerr.ErrorForCode(resp.ErrorCode))
	tb.Await("the committed record", func(ctx context.Context) error {
		const want = perSegment + 1 + 1 + 3*perSegment
		records, err := tb.Read(ctx, r.topic, 0, cluster.ReadCommitted)
		if err == nil && len(records) != want {
			return fmt.Errorf("%d records are committed, want %d", len(records), want)
		}
		return err
	})
}

// repairStorage ends the failures. The leader's log must have the words that the next step quotes.
func (tb *table) repairStorage() {
	quoted := strings.Split(overdue.CopiesFail.NextStep(), `"`)[1]
	log, err := os.ReadFile(tb.Node(steady).LogPath())
	tb.Must(err)
	for _, r := range tb.rows {
		if !r.fault.Fails {
			continue
		}
		lines := regexp.MustCompile(".*" + regexp.QuoteMeta(quoted) + ".*:" + r.topic + "-0\n.*").Find(log)
		if lines == nil {
			tb.T.Errorf("the leader's log does not say %q of %s", quoted, r.topic)
		}
		tb.T.Logf("%s", lines)
		tb.Must(tb.copies.Set(r.topic, 0, cluster.CopyFault{}))
	}
}

// commandsFor returns the commands of the steps that a check has for the partitions with a cause.
func (tb *table) commandsFor(check look, cause overdue.Cause) (commands []string) {
	for _, r := range tb.rows {
		c := check.latest(r)
		for _, step := range c.Next {
			if c.Cause == cause && step.Command != "" && !slices.Contains(commands, step.Command) {
				commands = append(commands, step.Command)
			}
		}
	}
	if len(commands) == 0 {
		tb.T.Fatalf("no command for %s in\n%s", cause, check)
	}
	return commands
}

func (tb *table) run(commands ...string) {
	for _, command := range commands {
		result := tb.Shell(command)
		if result.ExitCode != 0 {
			tb.T.Fatalf("%s: %v", command, result)
		}
		tb.T.Logf("$ %s\n%s", command, result.Stdout)
	}
}

func (tb *table) rowOf(topic string) *row {
	return tb.rows[slices.IndexFunc(tb.rows, func(r *row) bool { return r.topic == topic })]
}

func (tb *table) awaitLeader(r *row, node int32) {
	tb.Await(fmt.Sprintf("node %d as the leader of %s", node, r.topic), func(context.Context) error {
		if leader := tb.oracle.latest(r).leader; leader != node {
			return fmt.Errorf("node %d leads", leader)
		}
		return nil
	})
}

// buyTime lowers the local retention during an outage, as the manual advises. That deletes the uploaded segment alone.
func (tb *table) buyTime() {
	r := tb.rowOf("fails")
	before, err := tb.Read(tb.Ctx, r.topic, 0, cluster.ReadCommitted)
	tb.Must(err)
	tb.run("kafka-configs.sh --bootstrap-server " + tb.Node(steady).Address() + " --alter --topic " + r.topic + " --add-config local.retention.bytes=1")
	tb.Await("local retention", func(context.Context) error {
		if log, err := tb.LocalLog(steady, r.topic, 0); err != nil || log.Start != perSegment {
			return fmt.Errorf("the log starts at %d: %w", log.Start, err)
		}
		return nil
	})
	after, err := tb.Read(tb.Ctx, r.topic, 0, cluster.ReadCommitted)
	tb.Must(err)
	if !slices.Equal(before, after) {
		tb.T.Errorf("%s had %d records, and has %d", r.topic, len(before), len(after))
	}
}
