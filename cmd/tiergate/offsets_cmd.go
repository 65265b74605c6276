// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// OffsetsCmd is `tiergate offsets`.
type OffsetsCmd struct {
	BootstrapServers []string      `required:"" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Brokers, or tiergate's bootstrap address."`
	Topic            []string      `placeholder:"TOPIC" help:"Topics to list; may be repeated. Default: all except internal topics."`
	JSON             bool          `name:"json" help:"Print one JSON object per line, one line per partition."`
	Timeout          time.Duration `default:"30s" help:"Timeout of the whole command (${default}); with --watch, of each table."`
	Watch            bool          `help:"Print the offsets again and again, with the age of the first record that is not uploaded yet, until Ctrl-C."`
	Every            time.Duration `default:"5s" help:"Time between two tables with --watch (${default})."`
	login.Flags      `embed:"" group:"Connecting with TLS and SASL"`
}

// Help returns the text for --help.
func (c *OffsetsCmd) Help() string {
	return `Requests the tiered storage offsets from the leader of each partition and prints one line per partition: ` +
		`the log start (-2), the local log start (-4), the latest offset in remote storage (-5), the earliest offset that is not uploaded yet (-6), ` +
		`the end (-1), and the number of records that are not uploaded yet. "-" means none: the leader returned no offset. ` +
		`"unknown" means that the offsets do not show how many records are pending, as after a restart of the leader; a note has the reason. ` +
		`If the broker returns an error, its name is printed instead of the offset. "unsupported" means that the broker is too old. ` +
		`Internal topics are listed only if they are named.

With --json, each line is an object with the keys topic, partition, leader, log_start, local_log_start, latest_tiered, ` +
		`earliest_pending_upload, end and records_pending. An offset is null if the table has "-" or an error. ` +
		`The key errors has the errors, by the key of the offset. If the pending records are unknown, records_pending is null, and errors has the reason.

Brokers older than Kafka 4.2 do not support -6. Use tiergate's bootstrap address for these.

Examples:

    tiergate offsets --bootstrap-servers 127.0.0.1:9192
    tiergate offsets --bootstrap-servers 127.0.0.1:9192 --topic orders --json | jq .records_pending
    tiergate offsets --bootstrap-servers kafka.example.com:9093 --command-config client.properties --watch

Exit codes:

    0   every offset was returned
    1   no broker can be reached, or a topic does not exist
    2   some offsets are missing because of errors, or because a broker is too old
    64  invalid command line`
}

// Run requests the offsets and prints them.
func (c *OffsetsCmd) Run(ctx context.Context, streams *Streams) error {
	as, note, err := c.Login()
	if err != nil {
		return err
	}
	if note != "" {
		fmt.Fprintln(streams.Err, "note:", note)
	}
	client, err := c.client(as)
	if err != nil {
		return err
	}
	defer client.Close()
	if c.Watch {
		return c.watch(ctx, client, as, streams)
	}
	table, err := c.request(ctx, client, as)
	if err != nil {
		return err
	}
	if err := c.show(table, streams.Out); err != nil {
		return err
	}
	fmt.Fprint(streams.Err, table.notes())
	if !table.incomplete() {
		return nil
	}
	return &program.Exit{Code: program.ExitIncomplete, Err: table.reasons()}
}

// request returns the table, within Timeout.
func (c *OffsetsCmd) request(ctx context.Context, client *kgo.Client, as login.Login) (*offsetTable, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	table, err := requestOffsets(ctx, client, c.Topic)
	if err != nil {
		refused := login.Explainer{Names: login.FlagNames(), Plaintext: as.TLS == nil, SASL: as.SASL, TLS: explainBrokerTLS}
		if explained := refused.Explain(err); explained != nil {
			err = explained
		}
		return nil, fmt.Errorf("%s: %w", strings.Join(c.BootstrapServers, ","), err)
	}
	return table, nil
}

func (c *OffsetsCmd) show(table *offsetTable, w io.Writer) error {
	if c.JSON {
		return table.printJSON(w)
	}
	return table.print(w)
}

func (c *OffsetsCmd) client(as login.Login) (*kgo.Client, error) {
	opts, err := as.Options()
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(append(opts,
		kgo.SeedBrokers(c.BootstrapServers...),
		kgo.ClientID("tiergate-offsets"),
		kgo.SoftwareNameAndVersion("tiergate", readBuild().software()),
		kgo.DisableClientMetrics(),
		kgo.RetryTimeout(c.Timeout/2),
		// A bootstrap server that does not respond must leave time for the next one.
		kgo.RequestTimeoutOverhead(min(max(c.Timeout/4, time.Second), 10*time.Second)),
	)...)
}
