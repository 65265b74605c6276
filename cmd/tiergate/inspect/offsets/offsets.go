// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package offsets lists the tiered storage offsets of partitions, and says whether their uploads are late, where, and why.
// It works as any Kafka client could, and changes nothing in the cluster.
package offsets

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/internal/input/parse"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/login"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

const (
	defaultTimeout = 30 * time.Second
	defaultEvery   = 5 * time.Second
	// checkMargin makes a check long enough to watch a closed segment until it is overdue.
	checkMargin = time.Minute
	// glanceTime is how long a terminal waits for the verdict below the table.
	glanceTime = 8 * time.Second
)

// Options are the flags of `tiergate offsets`.
type Options struct {
	bootstrap.ConfigFile `embed:""`

	BootstrapServers []string      `short:"b" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Brokers, or tiergate's bootstrap address."`
	Topic            []string      `placeholder:"TOPIC" short:"t" help:"Topics to list, by name or with * and ?; may be repeated. Default: all except internal topics."`
	JSON             bool          `name:"json" help:"Print one JSON object per line, one line per partition."`
	Check            bool          `help:"Print only whether uploads are late, and say so with the exit code. This waits for the verdicts and their causes."`
	UntilUploaded    bool          `help:"Wait until all records that exist now are provably in remote storage, and say so with the exit code."`
	Before           moment        `placeholder:"TIME" help:"With --until-uploaded, wait only for the records in front of the first one at this time, such as 2027-01-08T06:00:00Z, or 2h for two hours ago."`
	Timeout          time.Duration `placeholder:"TIME" help:"Timeout of the whole command (30s); with --watch, of each table. With --check, the default is a minute more than --overdue-after, and with --until-uploaded it is 1h."`
	Watch            bool          `help:"Keep printing the offsets until Ctrl-C. This adds overdue uploads, sizes in bytes, and the age of the first record that is not uploaded yet."`
	Every            time.Duration `placeholder:"TIME" help:"Time between two tables with --watch, and between two rounds with --check or --until-uploaded (5s). With --watch, the default grows to 30s for leaders with 1,000 partitions, to spare them."`
	OverdueAfter     time.Duration `placeholder:"TIME" help:"How long a closed segment may be due for upload before its partition is overdue (2m). Raise it if healthy copies take longer."`
	FetchBudget      budget        `placeholder:"SIZE" help:"Records that may be fetched from each leader in 30 s (8MiB). Raise it if verdicts or ages are missing because batches are large."`
	WithoutRead      bool          `help:"Give verdicts without READ on the topics, and fetch none of their records. Partitions without a sign of trouble are unverified, and --check exits with 0."`

	bootstrap.Forwards `embed:""`
	login.Flags        `embed:"" group:"Connecting with TLS and SASL"`

	// denied are the topics without DESCRIBE_CONFIGS.
	denied lookup.DeniedTopics
	// tools are for the cluster that List has opened.
	tools tools
}

// budget is the value of --fetch-budget.
type budget int64

// UnmarshalText accepts the sizes of the configuration.
func (b *budget) UnmarshalText(text []byte) error {
	n, err := parse.Size(string(text))
	if err != nil || n < overdue.FetchBudget {
		return fmt.Errorf("invalid size %q: want at least 8MiB, in bytes or with the unit KiB, MiB or GiB", text)
	}
	*b = budget(n)
	return nil
}

func (c *Options) timeout() time.Duration {
	switch {
	case c.Timeout != 0:
		return c.Timeout
	case c.UntilUploaded:
		return untilTimeout
	case c.Check:
		return cmp.Or(c.OverdueAfter, overdue.After) + checkMargin
	}
	return defaultTimeout
}

// roundTime is how long a silent broker may hold up a table. A check must have time for several tables.
func (c *Options) roundTime() time.Duration {
	if c.Check || c.UntilUploaded {
		return min(c.timeout(), defaultTimeout)
	}
	return c.timeout()
}

// List requests the offsets and prints them. software is the version that is sent to brokers.
func (c *Options) List(ctx context.Context, software string, out, stderr io.Writer) error {
	client, err := c.Open(ctx, c.BootstrapServers, c.Flags,
		bootstrap.Options{ClientID: "tiergate-offsets", Software: software, Timeout: c.roundTime(), Forwards: c.Forwards})
	if err != nil {
		return err
	}
	if client.Note != "" {
		fmt.Fprintln(stderr, "note:", program.Printable(client.Note))
	}
	defer client.Close()
	c.WithoutRead = c.WithoutRead || client.WithoutRead
	c.tools = tools{Kafka: client.Tools(), login: client.ToolsLogin()}
	switch {
	case c.UntilUploaded:
		return c.untilUploaded(ctx, client, out, stderr)
	case c.Check:
		return c.check(ctx, client, out, stderr)
	case c.Watch:
		return c.watch(ctx, client, out, stderr)
	}
	return c.once(ctx, client, output.SizeOf(out), out, stderr)
}

// once prints one table. A terminal also gets the verdict, which has no effect on the exit code.
func (c *Options) once(ctx context.Context, client *bootstrap.Client, size output.Size, out, stderr io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	table, err := c.requestAloud(ctx, client, c.timeout()/2, stderr)
	if err != nil {
		return err
	}
	if c.JSON {
		err = table.printJSON(out, c.tools)
	} else {
		_, err = io.WriteString(out, table.text(table.rows, size))
	}
	if err != nil {
		return err
	}
	if !c.JSON && len(table.rows) > 0 {
		fmt.Fprint(stderr, legend)
	}
	fmt.Fprint(stderr, table.notes())
	if !c.JSON && size != (output.Size{}) {
		fmt.Fprint(stderr, c.probingNote(table))
		rd := c.newJudge(client).addVerdicts(ctx, table, glanceTime)
		text := "\n" + rd.report(size, c.tools, withCommands)
		if rd.waitsFor() != "" {
			text += "\n" + size.Wrap("To wait for a verdict on every partition, add --check.")
		}
		if _, err := io.WriteString(out, text); err != nil {
			return err
		}
	}
	if !table.incomplete() {
		return nil
	}
	return &program.Exit{Code: program.ExitIncomplete, Err: table.reasons()}
}

// requestAloud is request, with a note if the brokers take long.
func (c *Options) requestAloud(ctx context.Context, client *bootstrap.Client, retryFor time.Duration, notes io.Writer) (*offsetTable, error) {
	defer program.Waiting(notes, func() string { return fmt.Sprintf("the brokers, for up to %v (--timeout)", c.timeout()) })()
	return c.request(ctx, client, retryFor)
}

// request returns the table, within the timeout.
func (c *Options) request(ctx context.Context, client *bootstrap.Client, retryFor time.Duration) (*offsetTable, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	c.denied.BeginRound(time.Now())
	table, err := source{client, &c.denied, c.roundTime()}.table(ctx, c.Topic, retryFor)
	if err != nil {
		return nil, client.Explain(err)
	}
	return table, nil
}
