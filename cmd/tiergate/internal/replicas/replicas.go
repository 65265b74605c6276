// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package replicas lists the replicas of tiered partitions, and how to repair the damaged ones.
package replicas

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"tiergate/cmd/tiergate/internal/bootstrap"
	"tiergate/cmd/tiergate/internal/offsets"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/program"
	"tiergate/internal/survey"
	"tiergate/upstream/login"
)

// Options are the flags of `tiergate replicas`.
type Options struct {
	BootstrapServers []string      `required:"" short:"b" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Brokers, or tiergate's bootstrap address."`
	Topic            []string      `placeholder:"TOPIC" short:"t" help:"Topics to list, by name or with * and ?; may be repeated. Default: all with remote storage."`
	JSON             bool          `name:"json" help:"Print one JSON object per line, one line per replica."`
	Timeout          time.Duration `default:"30s" help:"Timeout of the whole command (${default}); with --watch, of each table. A broker gets a sixth of it for each response."`
	Watch            bool          `help:"Print the replicas again and again, until Ctrl-C."`
	Every            time.Duration `default:"5s" help:"Time between two tables with --watch (${default})."`
	login.Flags      `embed:"" group:"Connecting with TLS and SASL"`
}

// row is a line of the table.
type row struct {
	*survey.Replica
	of *survey.Partition
}

func (r row) isProblem() bool { return r.State != survey.Intact && r.State != survey.Building }

// report has the worst replicas first.
type report []row

// List surveys the replicas and prints them. software is the version that is sent to brokers.
func (c *Options) List(ctx context.Context, software string, out, stderr io.Writer) error {
	client, err := bootstrap.NewClient(c.BootstrapServers, c.Flags, bootstrap.Options{ClientID: "tiergate-replicas", Software: software, Timeout: c.Timeout})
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
	found, err := c.request(ctx, client)
	switch {
	case err != nil:
	case c.JSON:
		err = found.printJSON(out)
	default:
		_, err = io.WriteString(out, found.text(terminal.SizeOf(out)))
	}
	if err == nil && slices.ContainsFunc(found, row.isProblem) {
		return &program.Exit{Code: program.ExitIncomplete}
	}
	return err
}

// request returns the report, within Timeout.
func (c *Options) request(ctx context.Context, client *bootstrap.Client) (report, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	topics, err := offsets.Topics(ctx, client, c.Topic)
	if err == nil {
		topics, err = survey.Tiered(ctx, client, topics)
	}
	if err != nil {
		return nil, client.Explain(err)
	}
	partitions, err := survey.Take(ctx, client, topics, survey.Options{Timeout: c.Timeout / 6})
	if err != nil {
		return nil, client.Explain(err)
	}
	var found report
	for _, p := range partitions {
		for _, r := range p.Replicas {
			found = append(found, row{r, p})
		}
	}
	states := survey.States()
	rank := func(r row) int {
		if r.State == survey.Intact && r.InSync {
			return len(states)
		}
		return slices.Index(states, r.State)
	}
	slices.SortStableFunc(found, func(a, b row) int { return cmp.Compare(rank(a), rank(b)) })
	return found, nil
}

// watch prints a table again and again until ctx ends. A failure is printed in its place.
func (c *Options) watch(ctx context.Context, client *bootstrap.Client, w, stderr io.Writer) error {
	return terminal.Watch(ctx, c.Every, func() error {
		found, err := c.request(ctx, client)
		size := terminal.SizeOf(w)
		switch {
		case ctx.Err() != nil:
			return nil
		case c.JSON && err != nil:
			_, err = fmt.Fprintln(stderr, err)
		case c.JSON:
			err = found.printJSON(w)
		case err != nil:
			_, err = fmt.Fprint(w, size.Clear()+size.Wrap(terminal.WatchHead(c.Every)+err.Error()))
		default:
			_, err = fmt.Fprint(w, size.Clear()+found.screen(size.Wrap(terminal.WatchHead(c.Every)), size))
		}
		return err
	})
}
