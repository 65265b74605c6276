// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package offsets lists the tiered storage offsets of partitions, as any Kafka client could.
package offsets

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/cmd/tiergate/internal/clusters"
	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// Options are the flags of `tiergate offsets`.
type Options struct {
	BootstrapServers []string      `required:"" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Brokers, or tiergate's bootstrap address."`
	Topic            []string      `placeholder:"TOPIC" help:"Topics to list; may be repeated. Default: all except internal topics."`
	JSON             bool          `name:"json" help:"Print one JSON object per line, one line per partition."`
	Timeout          time.Duration `default:"30s" help:"Timeout of the whole command (${default}); with --watch, of each table."`
	Watch            bool          `help:"Print the offsets again and again, with the age of the first record that is not uploaded yet, until Ctrl-C."`
	Every            time.Duration `default:"5s" help:"Time between two tables with --watch (${default})."`
	login.Flags      `embed:"" group:"Connecting with TLS and SASL"`
}

// List requests the offsets and prints them. software is the version that brokers are told.
func (c *Options) List(ctx context.Context, software string, out, stderr io.Writer) error {
	as, note, err := c.Login()
	if err != nil {
		return err
	}
	if note != "" {
		fmt.Fprintln(stderr, "note:", note)
	}
	client, err := c.client(as, software)
	if err != nil {
		return err
	}
	defer client.Close()
	if c.Watch {
		return c.watch(ctx, client, as, out, stderr)
	}
	table, err := c.request(ctx, client, as)
	if err != nil {
		return err
	}
	if err := c.show(table, out); err != nil {
		return err
	}
	fmt.Fprint(stderr, table.notes())
	if !table.incomplete() {
		return nil
	}
	return &program.Exit{Code: program.ExitIncomplete, Err: table.reasons()}
}

// request returns the table, within Timeout.
func (c *Options) request(ctx context.Context, client *kgo.Client, as login.Login) (*offsetTable, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	table, err := requestOffsets(ctx, client, c.Topic)
	if err != nil {
		refused := login.Explainer{Names: login.FlagNames(), Plaintext: as.TLS == nil, SASL: as.SASL, TLS: clusters.ExplainTLS}
		return nil, fmt.Errorf("%s: %w", strings.Join(c.BootstrapServers, ","), cmp.Or(refused.Explain(err), err))
	}
	return table, nil
}

func (c *Options) show(table *offsetTable, w io.Writer) error {
	if c.JSON {
		return table.printJSON(w)
	}
	return table.print(w)
}

func (c *Options) client(as login.Login, software string) (*kgo.Client, error) {
	opts, err := as.Options()
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(append(opts,
		kgo.SeedBrokers(c.BootstrapServers...),
		kgo.ClientID("tiergate-offsets"),
		kgo.SoftwareNameAndVersion("tiergate", software),
		kgo.DisableClientMetrics(),
		kgo.RetryTimeout(c.Timeout/2),
		// A bootstrap server that does not respond must leave time for the next one.
		kgo.RequestTimeoutOverhead(min(max(c.Timeout/4, time.Second), 10*time.Second)),
	)...)
}
