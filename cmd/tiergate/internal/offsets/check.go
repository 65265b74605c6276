// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/internal/bootstrap"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/overdue"
	"tiergate/internal/program"
)

// The exit codes of --check. They leave out 3, with which every command says that it was stopped, and which a service
// manager counts as a success.
const (
	exitLate       = 4
	exitCannotTell = 5
)

const (
	// checkRetries is how long a look reads partitions with errors again. It is short, since another look follows.
	checkRetries = time.Second
	// progressEvery is the least time between two notes on what a check waits for.
	progressEvery = 15 * time.Second
)

// check prints the verdict, and returns it as an exit code.
func (c *Options) check(ctx context.Context, client *bootstrap.Client, out, stderr io.Writer) error {
	l, err := c.lookUntilSettled(ctx, client, stderr)
	if err != nil {
		return err
	}
	words := out
	if c.JSON {
		l.watched = true
		if err := l.printJSON(out); err != nil {
			return err
		}
		words = stderr
	}
	if _, err := io.WriteString(words, l.report(terminal.SizeOf(words), c.tools(), withCommands)); err != nil {
		return err
	}
	if code := l.exitCode(); code != program.ExitOK {
		return &program.Exit{Code: code, Err: l.reasons()}
	}
	return nil
}

// lookUntilSettled returns the first look that no later one would improve, or the last one before the timeout. It fails
// only if the first look does.
func (c *Options) lookUntilSettled(ctx context.Context, client *bootstrap.Client, stderr io.Writer) (last *look, _ error) {
	deadline := time.Now().Add(c.timeout())
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	verdicts := c.newJudge(client)
	var noted time.Time
	fullDisks := 0 // that the notes have named
	errSettled := errors.New("settled")
	err := terminal.Watch(ctx, c.Every, func() error {
		table, err := c.request(ctx, client, checkRetries)
		var waitsFor string
		switch {
		case err != nil && last == nil:
			return err
		case err != nil:
			waitsFor = "the brokers: " + err.Error()
		default:
			l := verdicts.look(ctx, table, c.lookTime())
			if ctx.Err() == nil || last == nil || l.exitCode() == exitLate { // A look that was cut short knows less.
				last = l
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

// waitsFor says what a later look can add. It is empty if a partition is overdue, or if the verdict will stay as it is.
func (l *look) waitsFor() string {
	open := rowsWith(l.rows, (*partitionRow).awaitsVerdict)
	switch {
	case l.exitCode() == exitLate:
	case len(open) > 0:
		return fmt.Sprintf("a verdict on %s, such as %s: %s", countPartitions(len(open)), open[0].place(), open[0].finding())
	case errors.Is(l.hidden.Unlisted, errNotSearched):
		return "the search for hidden topics"
	}
	return ""
}

// exitCode is 0 only if there are tiered partitions, and none can be overdue. Disks do not count: their space needs
// an ACL of its own, so 0 could not vouch for them.
func (l *look) exitCode() int {
	uploads, _ := l.tally()
	switch {
	case uploads.Count(overdue.Overdue) > 0:
		return exitLate
	case uploads.Count(overdue.Unknown) > 0, l.hidden.Any(), !slices.ContainsFunc(l.rows, (*partitionRow).tiered):
		return exitCannotTell
	}
	return program.ExitOK
}
