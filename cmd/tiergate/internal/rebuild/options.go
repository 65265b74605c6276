// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"tiergate/internal/input/parse"
	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// Options are the flags of `tiergate rebuild`.
type Options struct {
	File             string        `arg:"" optional:"" help:"The broker's server.properties."`
	BootstrapServers []string      `short:"b" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Inter-broker listeners of other brokers. Needed while this broker is down."`
	DryRun           bool          `help:"Print what would be copied, skipped and dropped, and change nothing. Needs no privilege."`
	Topic            []string      `short:"t" placeholder:"TOPIC" help:"Only these topics skip, by name or with * and ?; may be repeated. Default: all."`
	ExcludeTopic     []string      `placeholder:"TOPIC" help:"These topics are copied as usual; may be repeated."`
	MinSaving        Size          `default:"1MiB" placeholder:"SIZE" help:"A partition skips only if that saves so much (${default})."`
	KeepWaiting      bool          `help:"Stay when all replicas are in sync, for further reassignments, until Ctrl-C."`
	Timeout          time.Duration `placeholder:"DURATION" help:"Step out after this time, with exit code 2. Default: no limit."`
	JSON             bool          `name:"json" help:"Print one JSON object per line."`
	Verbose          bool          `help:"Also print each decision of the proxy."`
	BrokerFlags      `embed:"" group:"In place of the broker's file"`
	CertificateFlags `embed:"" group:"With TLS, if the broker's certificate lacks the names of the other brokers"`
	login.Flags      `embed:"" group:"TLS and SASL in place of the broker's"`
}

// BrokerFlags replace what the broker's file says.
type BrokerFlags struct {
	NodeID    *int32   `name:"node-id" placeholder:"ID" help:"The broker's node.id."`
	LogDir    []string `placeholder:"DIR" help:"One of its log.dirs. The process that has locked it is the broker."`
	JAASFile  string   `name:"jaas-file" placeholder:"FILE" help:"Its JAAS file with the section KafkaServer. Default: that of the running broker."`
	BrokerPID int      `name:"broker-pid" placeholder:"PID" help:"Read the broker's files and variables as this process sees them, for a broker in another container."`
}

// CertificateFlags give tiergate certificates with which the broker accepts it as a leader.
type CertificateFlags struct {
	LeaderCert         []string `placeholder:"FILE" help:"Certificate and key for the names of other brokers: PEM, PKCS #12 or JKS; may be repeated."`
	IssuerCert         string   `placeholder:"FILE" help:"An authority that the broker trusts. tiergate issues the certificates with it, in memory."`
	IssuerKey          string   `placeholder:"FILE" help:"Private key of --issuer-cert, PEM. Default: the key in that file."`
	LeaderPasswordFile string   `placeholder:"FILE" help:"Contains the password of these files."`
}

// Size is a number of bytes on the command line.
type Size int64

// UnmarshalText accepts the sizes of the configuration.
func (s *Size) UnmarshalText(text []byte) error {
	n, err := parse.Size(string(text))
	if err != nil || n < 0 {
		return fmt.Errorf("invalid size %q: want bytes, or a value such as 64MiB", text)
	}
	*s = Size(n)
	return nil
}

func (o *Options) check() (err error) {
	for _, pattern := range slices.Concat(o.Topic, o.ExcludeTopic) {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" {
			return fmt.Errorf("invalid topic %q: want a name, in which * stands for any text and ? for any character", pattern)
		}
	}
	switch {
	case o.File == "" && (o.NodeID == nil || len(o.BootstrapServers) == 0 || len(o.LogDir) == 0 && !o.DryRun):
		return errors.New("name the broker's file, as in \"tiergate rebuild /etc/kafka/server.properties\", or give --node-id, --log-dir and -b")
	case o.NodeID != nil && *o.NodeID < 0:
		return fmt.Errorf("invalid --node-id %d: want 0 or more", *o.NodeID)
	case o.Timeout < 0:
		return fmt.Errorf("invalid --timeout %s: want a positive duration", o.Timeout)
	case o.IssuerKey != "" && o.IssuerCert == "":
		return errors.New("--issuer-cert is missing")
	case len(o.BootstrapServers) == 0:
		return nil
	}
	if o.BootstrapServers, err = parse.Brokers(o.BootstrapServers...); err != nil {
		return fmt.Errorf("--bootstrap-servers: %w", err)
	}
	return nil
}

// Rebuild runs the command. software is the version that is sent to brokers.
func (o *Options) Rebuild(stop program.Stop, software string, out, stderr io.Writer) error {
	if err := o.check(); err != nil {
		return &program.Exit{Code: program.ExitUsage, Err: err}
	}
	r := &run{options: o, display: newDisplay(o, out, stderr)}
	defer r.close()
	err := r.prepare(stop.Soon, software)
	switch {
	case err != nil && stop.Soon.Err() != nil:
		return &program.Exit{Code: program.ExitCutShort, Err: errors.New("stopped; nothing was changed")}
	case err != nil:
		return err
	case o.DryRun:
		return r.plan(stop.Soon)
	}
	if o.Timeout > 0 {
		var cancel context.CancelFunc
		stop.Soon, cancel = context.WithTimeoutCause(stop.Soon, o.Timeout, errTimeout)
		defer cancel()
	}
	return r.rebuild(stop)
}
