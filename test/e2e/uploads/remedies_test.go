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
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/loadtest/rig/cluster"
	"tiergate/upstream/monitor/overdue"
)

// wantEveryCause requires that one look at all topics has gone on until it could name the cause of each overdue row.
func (tb *table) wantEveryCause(l look) {
	for _, r := range tb.rows {
		// The only segment of that row closes late, so the look may end before it is overdue.
		if got := l.latest(r); r.state == overdue.Overdue && got.Cause != r.cause && (r.topic != "quiet-fails" || got.State != overdue.OnTime) {
			tb.T.Errorf("%s says of %s: %v", l.name, r.topic, got)
		}
	}
}

// repair does what the report of `tiergate offsets` says.
func (tb *table) repair(report look) {
	tb.T.Logf("the remedies:\n%s", report)
	tb.oracle.repairs = time.Now()
	tb.repairStorage()
	tb.run(tb.commandsFor(report, overdue.OpenTransaction)...)
	tb.restoreJob()
	tb.Must(cluster.SetBrokerConfig(tb.Ctx, tb.Admin(), copyQuota, "1000000000", recovering))
	tb.run(tb.commandsFor(report, overdue.TooSlow)...)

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
