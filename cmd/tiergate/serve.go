// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/cmd/tiergate/inspect/check"
	"tiergate/cmd/tiergate/server/admin"
	"tiergate/cmd/tiergate/server/gateway"
	"tiergate/cmd/tiergate/server/handover"
	"tiergate/config"
	"tiergate/config/loginconfig"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/proxy"
)

// ServeCmd is `tiergate serve`.
type ServeCmd struct {
	File               string `arg:"" optional:"" help:"YAML configuration; - is standard input. \"tiergate init\" prints one."`
	Config             string `short:"c" placeholder:"FILE" help:"The configuration file, as an alternative to the argument."`
	DryRun             bool   `help:"Check the configuration and print the map of addresses, without opening a port. It connects to the brokers only with --bootstrap-servers."`
	Trace              string `placeholder:"CLIENT" help:"Print one line for each request and response of a client, given by its client id or address. Payloads are never printed."`
	bootstrap.Features `embed:"" group:"Uploads, with --bootstrap-servers"`
	bootstrap.Ports    `embed:"" group:"Listening, with --bootstrap-servers"`
	bootstrap.Flags    `embed:""`
}

// Validate is called by kong.
func (c *ServeCmd) Validate() error {
	_, err := c.source()
	return err
}

func (c *ServeCmd) source() (bootstrap.Source, error) {
	return bootstrap.NewSource(c.Config, c.File, c.Flags, c.Ports, c.Features)
}

// Help returns the text for --help.
func (c *ServeCmd) Help() string {
	return `Listens on every address of the configuration and connects clients to their brokers until SIGTERM or SIGINT. ` +
		`If an address cannot be bound, the command fails. ` +
		`But if an outgoing connection holds the port, tiergate logs that and waits for it. ` +
		`The map of addresses is printed first. tiergate also starts while a cluster ` +
		`cannot be reached: /readyz reports it, and tiergate keeps trying.

With --bootstrap-servers, tiergate uses the configuration that "tiergate init" would print without --host: ` +
		`one port on 127.0.0.1 for each broker that it finds at the start. ` +
		`These ports have no TLS, and clients log in with their own SASL. tiergate prints the settings that clients need. ` +
		`If the login has a client certificate, all clients would use it, so tiergate starts only with --share-identity. ` +
		`The upload monitor is on, so the status page says whether uploads to remote storage are late. --no-monitor turns it off.

At the first signal /readyz returns 503, no further client is accepted, and requests in progress have limits.drain_timeout to finish. ` +
		`A second signal closes all connections at once. SIGHUP reloads the configuration and the files of all tls blocks: see "tiergate reload". SIGUSR2 starts a new process that takes over: see "tiergate upgrade".

Examples:

    tiergate serve --bootstrap-servers kafka:9092
    tiergate serve --config tiergate.yaml
    tiergate serve --config tiergate.yaml --dry-run
    tiergate serve --config tiergate.yaml --trace 10.0.0.7

Exit codes:

    0   stopped by a signal after all requests finished; or the dry run found no error
    1   the configuration is invalid, an address cannot be bound, or --bootstrap-servers cannot be reached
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
	source, _ := c.source()
	if source.File == "-" && opts.From.There() {
		return bootstrap.ErrStdin
	}
	if source.File == "" {
		source.KeptPorts = opts.From.NodePorts()
	}
	loaded, err := source.Load(stop.Soon, opts.Build.Software(), opts.Err)
	if errors.Is(err, loginconfig.ErrUndecided) && opts.From.There() {
		return fmt.Errorf("%w. An upgrade keeps the command line, so stop tiergate and start it again", err)
	}
	if err != nil {
		return err
	}
	if c.DryRun {
		return check.DryRun(opts.Out, loaded.Config, source.File)
	}
	opts.Load = loaded.Again
	opts.NodePorts = loaded.NodePorts
	opts.Login = loaded.Login
	opts.Names = loaded.Names
	// Go kills a process that writes to standard output or standard error after the reader
	// has closed the pipe, unless this signal is ignored. Then the write fails with EPIPE.
	signal.Ignore(syscall.SIGPIPE)
	if c.Trace != "" {
		lines := output.NewQueue(opts.Out)
		defer func() { _ = lines.CloseInTime(context.Background()) }()
		opts.Trace = &proxy.Trace{Client: c.Trace, Write: func(line []byte) { _, _ = lines.Write(line) }}
	}
	if source.File == "" {
		opts.Out = loaded.Announce(opts.Out, opts.Err)
	}
	err = serve(loaded.Config, stop, opts)
	if source.File == "" && errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w\nBeside another tiergate, %s", err, bootstrap.OtherPorts)
	}
	return err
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
