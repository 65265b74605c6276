// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/monitor/overdue"
)

// The exit codes of --check. They leave out 3, with which every command says that it was stopped, and which a service
// manager counts as a success.
const (
	exitLate       = 4
	exitCannotTell = program.ExitCannotTell
)

const (
	// checkRetries is how long a round reads partitions with errors again. It is short, since another round follows.
	checkRetries = time.Second
	// progressEvery is the least time between two notes on what a check waits for.
	progressEvery = 15 * time.Second
)

// check prints the verdict, and returns it as an exit code.
func (c *Options) check(ctx context.Context, client *bootstrap.Client, out, stderr io.Writer) error {
	rd, err := c.repeatUntilSettled(ctx, client, stderr)
	if err != nil {
		return err
	}
	words := out
	if c.JSON {
		rd.watched = true
		if err := rd.printJSON(out, c.tools); err != nil {
			return err
		}
		words = stderr
	}
	if _, err := io.WriteString(words, rd.report(output.SizeOf(words), c.tools, withCommands)); err != nil {
		return err
	}
	if code := rd.exitCode(); code != program.ExitOK {
		return &program.Exit{Code: code, Err: rd.reasons()}
	}
	return nil
}

// repeatUntilSettled returns the first round that no later one would improve, or the last one before the timeout. It fails
// only if the first round does.
func (c *Options) repeatUntilSettled(ctx context.Context, client *bootstrap.Client, stderr io.Writer) (last *round, _ error) {
	deadline := time.Now().Add(c.timeout())
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	verdicts := c.newJudge(client)
	var noted time.Time
	fullDisks := 0 // that the notes have named
	errSettled := errors.New("settled")
	err := output.Watch(ctx, cmp.Or(c.Every, defaultEvery), func() error {
		notes := stderr
		if last != nil { // Later rounds have a note of their own.
			notes = io.Discard
		}
		table, err := c.requestAloud(ctx, client, checkRetries, notes)
		var waitsFor string
		switch {
		case err != nil && last == nil:
			return err
		case err != nil:
			waitsFor = "the brokers: " + err.Error()
		default:
			fmt.Fprint(notes, c.probingNote(table))
			rd := verdicts.addVerdicts(ctx, table, overdue.TimeFor(overdue.RoundRequests, table.latency(), c.roundTime()))
			turnsLate := rd.exitCode() == exitLate && (last == nil || last.exitCode() != exitLate)
			if turnsLate { // The operator should not wait for that news.
				noted = time.Time{}
			}
			if ctx.Err() == nil || last == nil || turnsLate { // A round that was cut short knows less.
				last = rd
			}
			if waitsFor = last.waitsFor(); waitsFor == "" {
				return errSettled
			}
		}
		if n := last.disks.countNearlyFull(); n > fullDisks {
			fullDisks = n
			for line := range strings.Lines(last.disks.nearlyFull()) {
				fmt.Fprint(stderr, "note: ", line)
			}
		}
		if ctx.Err() == nil && time.Since(noted) >= progressEvery {
			noted = time.Now()
			fmt.Fprintf(stderr, "note: waiting for up to %v (--timeout) for %s\n", time.Until(deadline).Round(time.Second), program.Printable(waitsFor))
		}
		return nil
	})
	if errors.Is(err, errSettled) {
		return last, nil
	}
	return last, err
}

// waitsFor says what a later round can add. It is empty if the verdict and its causes will stay as they are.
func (rd *round) waitsFor() string {
	open := rowsWith(rd.rows, (*partitionRow).awaitsVerdict)
	sought := rowsWith(rd.rows, (*partitionRow).awaitsCause)
	uploads, _ := rd.tally()
	switch {
	case rd.exitCode() == exitLate && len(sought) > 0:
		return fmt.Sprintf("the causes: %s; not decided: %s, such as %s: %s",
			uploads.Trouble(), countPartitions(len(sought)), sought[0].place(), sought[0].finding())
	case rd.exitCode() == exitLate:
	case len(open) > 0:
		return fmt.Sprintf("a verdict on %s, such as %s: %s", countPartitions(len(open)), open[0].place(), open[0].finding())
	case uploads.Count(overdue.CatchingUp) > 0:
		return countPartitions(uploads.Count(overdue.CatchingUp)) + " to catch up"
	case errors.Is(rd.hidden.Unlisted, errNotSearched):
		return "the search for hidden topics"
	}
	return ""
}

// exitCode is 0 only if there are tiered partitions, and none can be late. Disks do not count: their space needs
// an ACL of its own, so 0 could not vouch for them.
func (rd *round) exitCode() int {
	uploads, _ := rd.tally()
	switch {
	case uploads.Count(overdue.Overdue) > 0:
		return exitLate
	case !uploads.AllClear(), rd.hidden.Any(), !slices.ContainsFunc(rd.rows, (*partitionRow).tiered):
		return exitCannotTell
	}
	return program.ExitOK
}
