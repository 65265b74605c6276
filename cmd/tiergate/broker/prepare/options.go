// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/internal/input/parse"
	"tiergate/internal/program"
	"tiergate/upstream/login"
	"tiergate/upstream/lookup"
)

// Options are the flags of `tiergate prepare`.
type Options struct {
	File                 string        `arg:"" optional:"" help:"The broker's server.properties. Not needed with --image."`
	BootstrapServers     []string      `short:"b" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Inter-broker listeners of other brokers. Needed while this broker is down."`
	Plan                 []string      `sep:"none" placeholder:"FILE" help:"The broker is running: prepare the replicas that this reassignment plan, or these proposals of Cruise Control, bring to it. May be repeated; - is standard input."`
	Replace              bool          `help:"Also replace logs of a stopped broker that are far behind. Kafka deletes them."`
	DryRun               bool          `help:"Print what would be prepared, and change nothing."`
	KeepLocal            Keep          `placeholder:"SIZE|TIME" help:"Copy at least so much of each partition, as in 10GiB or 6h, so that recent reads stay local."`
	Topic                []string      `short:"t" placeholder:"TOPIC" help:"Only these topics are prepared, by name or with * and ?; may be repeated. Default: all, but with --protect no replica skips."`
	ExcludeTopic         []string      `placeholder:"TOPIC" help:"These topics are left to Kafka; may be repeated."`
	MinSaving            policy.Size   `default:"1MiB" placeholder:"SIZE" help:"A partition is prepared only if that saves so much (${default})."`
	TrustMetadataManager bool          `help:"Let replicas skip although the cluster has another metadata manager, whose data tiergate cannot check."`
	Wait                 time.Duration `default:"40s" placeholder:"DURATION" help:"How long to wait until a broker that has just died is fenced, and new leaders know their uploads. With --protect, also for other brokers to start (${default})."`
	Timeout              time.Duration `placeholder:"DURATION" help:"Stop after this time, with exit code 2. Default: no limit."`
	JSON                 bool          `name:"json" help:"Print one JSON object per line."`

	Restore      bool     `group:"Partitions that have lost their replicas" help:"Restore partitions without a leader from remote storage. Also TIERGATE_RESTORE=true."`
	Checked      *[]int32 `group:"Partitions that have lost their replicas" placeholder:"NODE" help:"With --restore, directly before a start: the ids of the nodes on which this command has run. A stopped broker that is missing holds this one back. Also TIERGATE_CHECKED."`
	Elect        bool     `group:"Partitions that have lost their replicas" help:"If a running replica has more records than this broker, make it the leader by an unclean election. Also TIERGATE_ELECT=true."`
	DiscardLocal []string `group:"Partitions that have lost their replicas" placeholder:"TOPIC[:N]" help:"With --restore: set these logs aside, although they have records that only this disk has. Also TIERGATE_DISCARD_LOCAL."`
	AcceptLoss   []string `group:"Partitions that have lost their replicas" placeholder:"TOPIC[:N]" help:"Let the broker start, although that can lose records of these partitions. Also TIERGATE_ACCEPT_LOSS."`

	Protect        bool   `group:"Before every start" help:"Exit with 0 after any failure, except with 2 if a start would lose a partition, and with 64 for an invalid flag. A replica skips only if --topic selects its topic. For init containers and ExecStartPre."`
	BestEffort     bool   `group:"Before every start" help:"Exit with 0 whatever went wrong, also if a start would lose a partition."`
	TerminationLog string `group:"Before every start" placeholder:"FILE" help:"Write the result to this file too, in at most 2,048 bytes, and give advice that fits a pod."`

	Broker      brokerfile.Flags `embed:"" group:"In place of the broker's file"`
	login.Flags `embed:"" group:"TLS and SASL in place of the broker's"`

	// Args are the arguments of the program, with which the output repeats the command.
	Args []string `kong:"-"`
	// stale are the variables, as NAME=value, that are left of an earlier hold.
	stale []string
}

var (
	errTimeout = errors.New("--timeout is over")
	// errOmitted marks a command line that is invalid because it lacks a value, as when a pod's variable is empty.
	errOmitted = errors.New("a value is missing")
)

func (o *Options) policy() policy.Policy {
	return policy.Policy{Topics: o.Topic, Excluded: o.ExcludeTopic, MinSaving: int64(o.MinSaving)}
}

// onlyProtects reports whether no replica may skip. A skip has risks of its own, which whoever installs a guard has not accepted.
func (o *Options) onlyProtects() bool { return o.Protect && len(o.Topic) == 0 }

// flagsFor returns what the operator has allowed for a partition.
func (o *Options) flagsFor(p lookup.Partition) recovery.Flags {
	matches := func(patterns []string) bool {
		return lookup.Matches(p.Topic, patterns...) || lookup.Matches(outcome.NameOf(p).Pattern(), patterns...)
	}
	return recovery.Flags{
		Restore:      o.Restore && o.policy().Chosen(p.Topic),
		DiscardLocal: matches(o.DiscardLocal),
		AcceptLoss:   matches(o.AcceptLoss),
	}
}

// leavesOut reports whether a node is missing from --checked.
func (o *Options) leavesOut(node int32) bool {
	return o.Checked == nil || !slices.Contains(*o.Checked, node)
}

func (o *Options) acceptsEveryLoss() bool { return slices.Contains(o.AcceptLoss, "*") }

// check examines the flags together with all variables, also those that will not count.
func (o *Options) check() error {
	all := *o
	if err := all.applyVariables(o.variables()); err != nil {
		return err
	}
	if err := all.checkFlags(); err != nil {
		return err
	}
	if o.Checked != nil && !all.Restore {
		return errors.New("--checked needs --restore")
	}
	return o.checkServers()
}

func (o *Options) checkFlags() error {
	switch {
	case o.File == "" && o.Broker.Image == "":
		return fmt.Errorf(`%w: name the broker's file, as in "tiergate prepare /etc/kafka/server.properties", `+
			`or its container image with --image`, errOmitted)
	case len(o.Plan) > 0 && (o.Restore || o.Replace):
		return errors.New("--plan is for a broker that runs, and --restore and --replace for one that is stopped")
	case len(o.Plan) > 0 && (o.Protect || len(o.DiscardLocal)+len(o.AcceptLoss) > 0):
		return errors.New("--plan is for a broker that runs, and --protect, --discard-local and --accept-loss for one that is stopped")
	case len(o.Plan) > 0 && o.Elect:
		return errors.New("--plan is for a broker that runs, and --elect for one that is stopped")
	case o.Broker.NodeID != nil && *o.Broker.NodeID < 0:
		return fmt.Errorf("invalid --node-id %d: want 0 or more", *o.Broker.NodeID)
	case o.Timeout < 0:
		return fmt.Errorf("invalid --timeout %s: want a positive duration", o.Timeout)
	case o.Wait < 0:
		return fmt.Errorf("invalid --wait %s: want 0s or more", o.Wait)
	}
	for _, pattern := range slices.Concat(o.DiscardLocal, o.AcceptLoss) {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" {
			return fmt.Errorf("invalid partition %q: want a topic such as orders, or a partition such as orders:0, with * and ? if needed", pattern)
		}
	}
	return o.policy().Check()
}

func (o *Options) checkServers() error {
	if len(o.BootstrapServers) == 0 {
		return nil
	}
	servers, err := parse.Brokers(o.BootstrapServers...)
	lacksPart := func(address string) bool {
		return address == "" || strings.HasPrefix(address, ":") || strings.HasPrefix(address, ".") || strings.HasSuffix(address, ":")
	}
	switch {
	case err == nil:
		o.BootstrapServers = servers
		return nil
	case slices.ContainsFunc(o.BootstrapServers, lacksPart):
		return fmt.Errorf("--bootstrap-servers: %w: %w", errOmitted, err)
	}
	return fmt.Errorf("--bootstrap-servers: %w", err)
}

// Prepare runs the command. software is the version that is sent to brokers.
func (o *Options) Prepare(stop program.Stop, software string, out, stderr io.Writer) error {
	r := newRun(&site{
		options: new(*o), software: software, display: &display{json: o.JSON, out: out, stderr: stderr}, began: time.Now(),
	})
	if err := r.options.check(); err != nil {
		return r.exit(program.ExitUsage, err)
	}
	if !signal.Ignored(syscall.SIGHUP) { // A terminal that closes should not leave unused directories.
		var done context.CancelFunc
		stop.Soon, done = signal.NotifyContext(stop.Soon, syscall.SIGHUP)
		defer done()
	}
	if o.Timeout > 0 {
		var cancel context.CancelFunc
		stop.Soon, cancel = context.WithTimeoutCause(stop.Soon, o.Timeout, errTimeout)
		defer cancel()
	}
	return r.exit(r.run(stop))
}

// printableOverrides are the properties whose values are known to have no secret.
var printableOverrides = []string{
	"node.id", "process.roles", "log.dir", "log.dirs", "metadata.log.dir", "listeners", "advertised.listeners",
}

// command returns the words of this run. Without an override they would be another command, so it then returns none.
func (o *Options) command() []string {
	mayHaveSecret := func(override string) bool {
		key, _, _ := strings.Cut(override, "=")
		return !slices.Contains(printableOverrides, key)
	}
	if len(o.Args) == 0 || slices.ContainsFunc(o.Broker.Override, mayHaveSecret) {
		return nil
	}
	return append([]string{"tiergate"}, o.Args...)
}

// inPod reports whether advice is for a pod, whose broker is formatted and started by its container.
func (o *Options) inPod() bool { return o.TerminationLog != "" }
