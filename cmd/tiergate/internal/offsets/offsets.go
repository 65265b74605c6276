// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package offsets lists the tiered storage offsets of partitions, as any Kafka client could.
package offsets

import (
	"context"
	"fmt"
	"io"
	"time"

	"tiergate/cmd/tiergate/internal/bootstrap"
	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// Options are the flags of `tiergate offsets`.
type Options struct {
	BootstrapServers []string      `required:"" short:"b" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Brokers, or tiergate's bootstrap address."`
	Topic            []string      `placeholder:"TOPIC" short:"t" help:"Topics to list, by name or with * and ?; may be repeated. Default: all except internal topics."`
	JSON             bool          `name:"json" help:"Print one JSON object per line, one line per partition."`
	Timeout          time.Duration `default:"30s" help:"Timeout of the whole command (${default}); with --watch, of each table."`
	Watch            bool          `help:"Keep printing the offsets until Ctrl-C. This adds overdue uploads, sizes in bytes, and the age of the first record that is not uploaded yet."`
	Every            time.Duration `default:"5s" help:"Time between two tables with --watch (${default})."`

	bootstrap.Forwards `embed:""`
	login.Flags        `embed:"" group:"Connecting with TLS and SASL"`
}

// List requests the offsets and prints them. software is the version that is sent to brokers.
func (c *Options) List(ctx context.Context, software string, out, stderr io.Writer) error {
	client, err := bootstrap.Open(ctx, c.BootstrapServers, c.Flags,
		bootstrap.Options{ClientID: "tiergate-offsets", Software: software, Timeout: c.Timeout, Forwards: c.Forwards})
	if err != nil {
		return err
	}
	if client.Note != "" {
		fmt.Fprintln(stderr, "note:", program.Printable(client.Note))
	}
	defer client.Close()
	if c.Watch {
		return c.watch(ctx, client, out, stderr)
	}
	done := program.Waiting(stderr, func() string { return fmt.Sprintf("the brokers, for up to %v (--timeout)", c.Timeout) })
	table, err := c.request(ctx, client)
	done()
	if err != nil {
		return err
	}
	write := table.print
	if c.JSON {
		write = table.printJSON
	}
	if err := write(out); err != nil {
		return err
	}
	if !c.JSON && len(table.rows) > 0 {
		fmt.Fprint(stderr, legend)
	}
	fmt.Fprint(stderr, table.notes())
	if !table.incomplete() {
		return nil
	}
	return &program.Exit{Code: program.ExitIncomplete, Err: table.reasons()}
}

// request returns the table, within Timeout.
func (c *Options) request(ctx context.Context, client *bootstrap.Client) (*offsetTable, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	table, err := requestOffsets(ctx, client, c.Topic)
	if err != nil {
		return nil, client.Explain(err)
	}
	return table, nil
}
