// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/internal/input/parse"
	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// Options are the flags of `tiergate rebuild`.
type Options struct {
	File                 string           `arg:"" optional:"" help:"The broker's server.properties."`
	BootstrapServers     []string         `short:"b" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Inter-broker listeners of other brokers. Needed while this broker is down."`
	DryRun               bool             `help:"Print what would be copied and skipped, and change nothing. Needs no privilege."`
	Topic                []string         `short:"t" placeholder:"TOPIC" help:"Only these topics skip, by name or with * and ?; may be repeated. Default: all."`
	ExcludeTopic         []string         `placeholder:"TOPIC" help:"These topics are copied as usual; may be repeated."`
	MinSaving            policy.Size      `default:"1MiB" placeholder:"SIZE" help:"A partition skips only if that saves so much (${default})."`
	TrustMetadataManager bool             `help:"Let replicas skip although the cluster has another metadata manager, whose data tiergate cannot check."`
	KeepWaiting          bool             `help:"Stay when all replicas are in sync, for further reassignments, until Ctrl-C."`
	Timeout              time.Duration    `placeholder:"DURATION" help:"Stop redirecting after this time, with exit code 2. Default: no limit."`
	JSON                 bool             `name:"json" help:"Print one JSON object per line."`
	Verbose              bool             `help:"Also print each decision of the proxy."`
	Broker               brokerfile.Flags `embed:"" group:"In place of the broker's file"`
	CertificateFlags     `embed:"" group:"With TLS, if the broker's certificate lacks the names of the other brokers"`
	login.Flags          `embed:"" group:"TLS and SASL in place of the broker's"`
}

// CertificateFlags give tiergate certificates with which the broker accepts it as a leader.
type CertificateFlags struct {
	LeaderCert         []string `placeholder:"FILE" help:"Certificate and key for the names of other brokers: PEM, PKCS #12 or JKS; may be repeated."`
	LeaderKey          []string `placeholder:"FILE" help:"Private key of a --leader-cert that has none, PEM; may be repeated."`
	IssuerCert         string   `placeholder:"FILE" help:"A CA that the broker trusts. tiergate issues the certificates with it, in memory."`
	IssuerKey          string   `placeholder:"FILE" help:"Private key of --issuer-cert, PEM. Default: the key in that file."`
	LeaderPasswordFile string   `placeholder:"FILE" help:"Contains the password of these files."`
}

func (o *Options) readBroker(ctx context.Context, note func(string)) (*brokerfile.Broker, error) {
	source := brokerfile.Source{File: o.File, Flags: o.Broker, Login: o.Flags, ReadOnly: true}
	return program.Read(ctx, func() (*brokerfile.Broker, error) {
		if err := source.Enter(note); err != nil {
			return nil, err
		}
		return source.Read(note)
	})
}

func (o *Options) readLeaders(ctx context.Context) (certificates, error) {
	return program.Read(ctx, func() (certificates, error) { return readCertificates(o.CertificateFlags) })
}

func (o *Options) policy() policy.Policy {
	return policy.Policy{Topics: o.Topic, Excluded: o.ExcludeTopic, MinSaving: int64(o.MinSaving)}
}

func (o *Options) check() (err error) {
	if err := o.policy().Check(); err != nil {
		return err
	}
	switch {
	case o.File == "" && o.Broker.Image == "" &&
		(o.Broker.NodeID == nil || len(o.BootstrapServers) == 0 || len(o.Broker.LogDir) == 0 && !o.DryRun):
		return errors.New("name the broker's file, as in \"tiergate rebuild /etc/kafka/server.properties\", or give --node-id, --log-dir and -b")
	case o.Broker.NodeID != nil && *o.Broker.NodeID < 0:
		return fmt.Errorf("invalid --node-id %d: want 0 or more", *o.Broker.NodeID)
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
	return newRun(o, out, stderr).do(stop, software)
}
