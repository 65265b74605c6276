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
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/cmd/tiergate/inspect/offsets"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/login"
	"tiergate/upstream/survey"
)

// repeats is how often a partition is examined again after a leader change. A rolling restart or a rebalance changes leaders
// for minutes, but each of them only once or twice.
const repeats = 4

// Options are the flags of `tiergate replicas`.
type Options struct {
	bootstrap.ConfigFile `embed:""`

	BootstrapServers []string      `short:"b" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Brokers, or tiergate's bootstrap address."`
	Topic            []string      `placeholder:"TOPIC" short:"t" help:"Topics to list, by name or with * and ?; may be repeated. Default: all with remote storage."`
	Node             *int32        `placeholder:"ID" help:"List only the replicas on this node."`
	Read             bool          `help:"Read the oldest and the newest batch that is only in remote storage for a sample of each broker's replicas, and compare the replicas' transactions. Needs READ on the topics."`
	Sample           int           `default:"10" placeholder:"N" help:"Maximum number of replicas that --read reads through one broker (${default})."`
	JSON             bool          `name:"json" help:"Print one JSON object per line, one line per replica."`
	Timeout          time.Duration `default:"30s" help:"Timeout of the whole command (${default}); with --watch, of each table. A broker gets a sixth of it for each response, and two thirds to become ready for a read of remote storage."`
	Watch            bool          `help:"Keep printing the replicas until Ctrl-C."`
	Every            time.Duration `default:"5s" help:"Time between two tables with --watch (${default})."`

	bootstrap.Forwards `embed:""`
	login.Flags        `embed:"" group:"Connecting with TLS and SASL"`
}

// row is a line of the table.
type row struct {
	*survey.Replica
	of *survey.Partition
}

func (r row) isProblem() bool { return r.State != survey.Intact && r.State != survey.Building }

func (r row) lacksLeader() bool { return r.of.Leader < 0 }

func (r row) lacksMetadata() bool { return r.Reason == survey.NoMetadata }

// states returns the states that this command can report, the worst first.
func states() []survey.State {
	all := survey.States()
	return slices.Insert(all, slices.Index(all, survey.Suspect), survey.Inconsistent)
}

// report is the result of one survey.
type report struct {
	// rows have the worst replicas first.
	rows   []row
	hidden survey.Hidden
	// login says how to give a login to the commands, unless they have one.
	login string
	// partitions are those of the rows, in the order of the survey.
	partitions []*survey.Partition
	// checkedAt is the time of the oldest verdict about a remote log. Only --watch sets it.
	checkedAt time.Time
	untiered  untiered
	// noQuorum means that the controllers seem to have no leader.
	noQuorum bool
	// warnings do not change the exit code.
	warnings []string
	node     *int32
	read     bool
	tools    tools
	// withoutRead is monitor.without_read of the configuration.
	withoutRead bool
}

func (r report) isComplete() bool {
	needsAction := func(one row) bool {
		return one.isProblem() || one.isBuilding() || one.lacksLeader() || one.lacksUploads() || one.of.LacksRemoteLogCheck()
	}
	return !r.hidden.Any() && !r.untiered.any() && !r.noQuorum && !slices.ContainsFunc(r.rows, needsAction)
}

// Validate implements kong's hook.
func (c *Options) Validate() error {
	switch {
	case c.Node != nil && *c.Node < 0:
		return fmt.Errorf("invalid --node %d: want a node id", *c.Node)
	case c.Sample < 1:
		return fmt.Errorf("invalid --sample %d: want at least 1", c.Sample)
	}
	return c.Check(bootstrap.Flags{BootstrapServers: c.BootstrapServers, Forwards: c.Forwards, Flags: c.Flags})
}

// List surveys the replicas and prints them. software is the version that is sent to brokers.
func (c *Options) List(ctx context.Context, software string, out, stderr io.Writer) error {
	options := bootstrap.Options{ClientID: "tiergate-replicas", Software: software, Timeout: c.Timeout, Forwards: c.Forwards}
	client, err := c.Open(ctx, c.BootstrapServers, c.Flags, options)
	if err != nil {
		return err
	}
	if client.Note != "" {
		fmt.Fprintln(stderr, "note:", program.Printable(client.Note))
	}
	defer client.Close()
	if c.Read && client.WithoutRead {
		return &program.Exit{Code: program.ExitUsage, Err: errReadForbidden}
	}
	if c.Watch {
		return c.watch(ctx, client, out, stderr)
	}
	progress := stderr
	if c.JSON {
		progress = io.Discard
	}
	update, stop := showProgress(ctx, progress)
	found, err := c.request(ctx, client, nil, update)
	stop()
	switch {
	case err != nil:
	case c.JSON:
		err = found.printJSON(out, stderr)
	default:
		_, err = io.WriteString(out, found.text(output.SizeOf(out)))
	}
	if err == nil && !found.isComplete() {
		return &program.Exit{Code: program.ExitIncomplete}
	}
	return err
}

// request returns the report, within Timeout. earlier is for survey.Options.
func (c *Options) request(ctx context.Context, client *bootstrap.Client, earlier []*survey.Partition, onProgress func(survey.Progress)) (report, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	found := report{node: c.Node, read: c.Read, tools: tools{client.Tools()}, login: client.ToolsLogin(), withoutRead: client.WithoutRead}
	opts := survey.Options{
		Timeout: c.Timeout / 6, Node: c.Node, OnProgress: onProgress,
		Read: c.Read, Sample: c.Sample, Probe: !client.WithoutRead, Transactions: c.Read, RemoteLog: true, Earlier: earlier,
		Elections: true, Repeats: repeats,
		Patience: c.Timeout * 2 / 3, // With --read, other checks follow the wait.
	}
	seen, err := offsets.Topics(ctx, client, c.Topic)
	if err != nil {
		return report{}, client.Explain(err)
	}
	// At the same time, since each may wait for a silent broker.
	var others sync.WaitGroup
	var hiddenErr, untieredErr, risksErr error
	others.Go(func() { found.hidden, hiddenErr = survey.FindHidden(ctx, client, c.Topic, seen, opts) })
	topics, err := survey.Tiered(ctx, client, seen)
	if len(c.Topic) == 0 && err == nil {
		others.Go(func() { found.untiered, untieredErr = findUntiered(ctx, client, topics, opts) })
	}
	if len(topics) > 0 {
		others.Go(func() { found.warnings, risksErr = survey.RestoreRisks(ctx, client) })
		found.partitions, err = survey.Take(ctx, client, topics, opts)
	}
	others.Wait()
	if err = cmp.Or(err, hiddenErr); err != nil {
		return report{}, client.Explain(err)
	}
	for _, unchecked := range []error{risksErr, untieredErr} {
		if unchecked != nil {
			found.warnings = append(found.warnings, sentence(unchecked)+".")
		}
	}
	if witness, isSuspect := quorumWitness(found.partitions); isSuspect {
		found.noQuorum = lacksQuorum(ctx, client.Broker(int(witness)), opts.Timeout)
	}
	for _, p := range found.partitions {
		markBuilding(p)
		for _, r := range p.Replicas {
			if c.Node == nil || r.Node == *c.Node {
				found.rows = append(found.rows, row{r, p})
			}
		}
	}
	if c.Node != nil && len(found.rows) == 0 {
		if err := requireNode(ctx, client, *c.Node); err != nil {
			return report{}, err
		}
	}
	order := states()
	rank := func(r row) int {
		if r.State == survey.Intact && r.InSync {
			return len(order)
		}
		return slices.Index(order, r.State)
	}
	slices.SortStableFunc(found.rows, func(a, b row) int { return cmp.Compare(rank(a), rank(b)) })
	return found, nil
}

// requireNode keeps a mistyped id from looking like a node without problems.
func requireNode(ctx context.Context, client *bootstrap.Client, id int32) error {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, client)
	if err != nil {
		return client.Explain(err)
	}
	if !slices.ContainsFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id }) {
		return fmt.Errorf("node %d is not in the broker list, and has no replica of these topics", id)
	}
	return nil
}
