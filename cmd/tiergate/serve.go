// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"tiergate/cmd/tiergate/internal/admin"
	"tiergate/cmd/tiergate/internal/gateway"
	"tiergate/cmd/tiergate/internal/handover"
	"tiergate/cmd/tiergate/internal/listeners"
	"tiergate/cmd/tiergate/output"
	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/proxy"
)

// ServeCmd is `tiergate serve`.
type ServeCmd struct {
	Config string `required:"" placeholder:"FILE" help:"YAML configuration: docs/configuration.md."`
	DryRun bool   `help:"Check the file and print the map of addresses; open no port and no connection."`
	Trace  string `placeholder:"CLIENT" help:"Print one line for each request and response of a client, given by its client id or address. Payloads are never printed."`
}

// Help returns the text for --help.
func (c *ServeCmd) Help() string {
	return `Listens on every address of the configuration and connects clients to their brokers until SIGTERM or SIGINT. ` +
		`If one address cannot be bound, the command fails. The map of addresses is printed first. tiergate also starts while a cluster ` +
		`cannot be reached: /readyz reports it, and tiergate keeps trying.

At the first signal /readyz returns 503, no further client is accepted, and requests in progress have limits.drain_timeout to finish. ` +
		`A second signal closes all connections at once. SIGHUP reloads the configuration and the files of all tls blocks: see "tiergate reload". SIGUSR2 starts a new process that takes over: see "tiergate upgrade".

Examples:

    tiergate serve --config tiergate.yaml
    tiergate serve --config tiergate.yaml --dry-run
    tiergate serve --config tiergate.yaml --trace 10.0.0.7

Exit codes:

    0   stopped by a signal after all requests finished; or the dry run found no fault
    1   the configuration is invalid, or an address cannot be bound
    3   stopped before all requests finished: drain_timeout expired, or a second signal arrived
    64  invalid command line`
}

// Run serves until stop.
func (c *ServeCmd) Run(stop program.Stop, streams *Streams) error {
	// Signals wait until the start is complete. They are caught until the exit: SIGHUP would kill the process.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, gateway.SignalReload, gateway.SignalUpgrade)
	from, err := handover.Inherit()
	if err == nil {
		err = c.run(stop, gateway.Options{Build: build(), Out: streams.Out, Err: streams.Err, Signals: signals, From: &from})
	}
	if err != nil {
		from.Reply(err.Error())
	}
	return err
}

func (c *ServeCmd) run(stop program.Stop, opts gateway.Options) error {
	opts.Load = func() (*config.Config, error) { return config.Load(c.Config) }
	cfg, err := opts.Load()
	if err != nil {
		return err
	}
	if c.DryRun {
		var rows []listeners.Row
		for _, of := range cfg.All() {
			rows = append(rows, listeners.Map(of, nil)...)
		}
		if err := listeners.PrintMap(opts.Out, rows); err != nil {
			return err
		}
		_, err := fmt.Fprintf(opts.Out, "\n%s is valid; no port was opened. Next: tiergate check --config %s\n", c.Config, c.Config)
		return err
	}
	// Go kills a process that writes to standard output or standard error after the reader
	// has closed the pipe, unless this signal is ignored. Then the write fails with EPIPE.
	signal.Ignore(syscall.SIGPIPE)
	if c.Trace != "" {
		lines := output.NewQueue(opts.Out)
		defer func() { _ = lines.CloseInTime(context.Background()) }()
		opts.Trace = &proxy.Trace{Client: c.Trace, Write: func(line []byte) { _, _ = lines.Write(line) }}
	}
	return serve(cfg, stop, opts)
}

// serve runs a gateway with its admin port.
func serve(cfg *config.Config, stop program.Stop, opts gateway.Options) error {
	g, err := gateway.New(cfg, opts)
	if err != nil {
		return err
	}
	defer g.Close()
	return g.Run(stop, admin.Serve(g))
}
