// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"syscall"
	"time"

	"tiergate/cmd/tiergate/internal/brokerfile"
	"tiergate/cmd/tiergate/internal/policy"
	"tiergate/internal/input/parse"
	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// Options are the flags of `tiergate prepare`.
type Options struct {
	File             string        `arg:"" help:"The broker's server.properties."`
	BootstrapServers []string      `short:"b" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Inter-broker listeners of other brokers. Needed while this broker is down."`
	Plan             []string      `sep:"none" placeholder:"FILE" help:"The broker is running: prepare the replicas that this reassignment plan brings to it."`
	Restore          bool          `help:"Also prepare partitions that have lost all replicas, from what remote storage has."`
	Replace          bool          `help:"Also replace logs of a stopped broker that are far behind. Kafka deletes them."`
	DryRun           bool          `help:"Print what would be prepared, and change nothing."`
	KeepLocal        Keep          `placeholder:"SIZE|TIME" help:"Copy at least so much of each partition, as in 10GiB or 6h, so that recent reads stay local."`
	Topic            []string      `short:"t" placeholder:"TOPIC" help:"Only these topics are prepared, by name or with * and ?; may be repeated. Default: all."`
	ExcludeTopic     []string      `placeholder:"TOPIC" help:"These topics are left to Kafka; may be repeated."`
	MinSaving        policy.Size   `default:"1MiB" placeholder:"SIZE" help:"A partition is prepared only if that saves so much (${default})."`
	Wait             time.Duration `default:"40s" placeholder:"DURATION" help:"How long to wait until a broker that has just died is fenced, and new leaders know their uploads (${default})."`
	Timeout          time.Duration `placeholder:"DURATION" help:"Stop after this time, with exit code 2. Default: no limit."`
	BestEffort       bool          `help:"Exit with 0 whatever went wrong, so that the broker starts. For init containers and ExecStartPre."`
	JSON             bool          `name:"json" help:"Print one JSON object per line."`

	Broker      brokerfile.Flags `embed:"" group:"In place of the broker's file"`
	login.Flags `embed:"" group:"TLS and SASL in place of the broker's"`
}

var errTimeout = errors.New("--timeout is over")

func (o *Options) policy() policy.Policy {
	return policy.Policy{Topics: o.Topic, Excluded: o.ExcludeTopic, MinSaving: int64(o.MinSaving)}
}

func (o *Options) check() (err error) {
	switch {
	case o.File == "":
		return errors.New(`name the broker's file, as in "tiergate prepare /etc/kafka/server.properties"`)
	case len(o.Plan) > 0 && (o.Restore || o.Replace):
		return errors.New("--plan is for a broker that runs, and --restore and --replace for one that is stopped")
	case o.Broker.NodeID != nil && *o.Broker.NodeID < 0:
		return fmt.Errorf("invalid --node-id %d: want 0 or more", *o.Broker.NodeID)
	case o.Timeout < 0:
		return fmt.Errorf("invalid --timeout %s: want a positive duration", o.Timeout)
	case o.Wait < 0:
		return fmt.Errorf("invalid --wait %s: want 0s or more", o.Wait)
	case len(o.BootstrapServers) > 0:
		if o.BootstrapServers, err = parse.Brokers(o.BootstrapServers...); err != nil {
			return fmt.Errorf("--bootstrap-servers: %w", err)
		}
	}
	return o.policy().Check()
}

// Prepare runs the command. software is the version that is sent to brokers.
func (o *Options) Prepare(stop program.Stop, software string, out, stderr io.Writer) error {
	if err := o.check(); err != nil {
		return &program.Exit{Code: program.ExitUsage, Err: err}
	}
	if !signal.Ignored(syscall.SIGHUP) { // a terminal that closes should not leave unused folders
		var done context.CancelFunc
		stop.Soon, done = signal.NotifyContext(stop.Soon, syscall.SIGHUP)
		defer done()
	}
	if o.Timeout > 0 {
		var cancel context.CancelFunc
		stop.Soon, cancel = context.WithTimeoutCause(stop.Soon, o.Timeout, errTimeout)
		defer cancel()
	}
	r := &run{options: o, software: software, display: &display{json: o.JSON, out: out, stderr: stderr}}
	code, err := r.run(stop)
	if o.BestEffort && code != program.ExitOK {
		code, err = program.ExitOK, errors.Join(err, errors.New("the exit code is 0 because of --best-effort"))
	}
	if code == program.ExitOK && err == nil {
		return nil
	}
	return &program.Exit{Code: code, Err: err}
}
