// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"fmt"
	"strings"

	"tiergate/cmd/tiergate/internal/broker/brokerfile"
	"tiergate/cmd/tiergate/internal/broker/logdir"
	"tiergate/cmd/tiergate/internal/broker/placement"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/input/parse"
	"tiergate/internal/program"
)

// open reads the broker's settings, locks its log directories, and connects to its cluster.
func (r *run) open(ctx context.Context) error {
	if err := r.readBroker(ctx); err != nil {
		return err
	}
	if err := r.openLogDirs(); err != nil {
		return err
	}
	if err := r.connect(ctx); err != nil {
		return err
	}
	if err := r.broker.CheckCluster(r.metadata.clusterID); err != nil {
		return err
	}
	return r.checkNodeID()
}

func (r *run) readBroker(ctx context.Context) error {
	o := r.options
	source := brokerfile.Source{File: o.File, Flags: o.Broker, Login: o.Flags}
	b, err := program.Read(ctx, func() (*brokerfile.Broker, error) {
		if err := source.Enter(r.display.note); err != nil {
			return nil, err
		}
		return source.Read(r.display.note)
	})
	if err != nil {
		return err
	}
	r.broker = b
	hasRoles := strings.TrimSpace(b.Properties["process.roles"]) != ""
	switch all := parse.List(b.Properties["log.dirs"]); {
	case !hasRoles && o.Broker.Image != "":
		return fmt.Errorf("%s has no process.roles. If a shell command sets that property, give it with --override. "+
			"If the broker runs with ZooKeeper, use \"tiergate rebuild\"", b.File)
	case !hasRoles:
		return fmt.Errorf("%s has no process.roles, so the broker runs with ZooKeeper, "+
			"where it would keep the directory of a topic that is deleted meanwhile. Use \"tiergate rebuild\" for it", b.File)
	case len(b.LogDirs) < len(all):
		return fmt.Errorf("the broker has %d log directories: give --log-dir for each, or for none", len(all))
	}
	return nil
}

func (r *run) openLogDirs() error {
	o := r.options
	access := logdir.Write
	if o.DryRun {
		access = logdir.Read
	}
	dirs, err := logdir.Open(r.broker.LogDirs, access)
	if err != nil {
		return err
	}
	r.dirs = dirs
	r.cordonAsConfigured()
	if !dirs.Running && len(o.Plan) > 0 {
		return fmt.Errorf("no broker runs on %s, and a broker that starts drops the directories of partitions "+
			"that are not its replicas yet. Start it first",
			terminal.Listed(r.broker.LogDirs))
	}
	if !dirs.Running && len(o.BootstrapServers) == 0 {
		return fmt.Errorf("node %d is stopped: name the listener %s of another broker with -b HOST:PORT", r.broker.ID, r.broker.Listener)
	}
	return nil
}

// connect connects to the cluster, and reads its metadata.
func (r *run) connect(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	stopWaiting := program.Waiting(r.display.stderr, func() string { return "the cluster" })
	defer stopWaiting()
	options := placement.Options{Servers: r.options.BootstrapServers, Command: "prepare", Software: r.software}
	cluster, err := placement.Connect(limited, r.broker, options)
	if err != nil {
		return err
	}
	r.cluster = cluster
	return r.look(ctx)
}

// checkNodeID examines a --node-id that contradicts the broker's properties. The flag may be right: brokers can share
// a file, and get their ids as overrides. So it is accepted, unless the cluster speaks against it.
func (r *run) checkNodeID() error {
	if r.broker.ConflictingID == nil {
		return nil
	}
	given := r.broker.ID
	configured := *r.broker.ConflictingID
	contradiction := fmt.Sprintf("--node-id gives the id %d, but %s has node.id=%d", given, r.broker.File, configured)
	var evidence string
	switch {
	case !r.hasReplicas(given):
		evidence = fmt.Sprintf("node %d has no replicas", given)
	case r.hasReplicas(configured) && !r.metadata.lists(configured):
		evidence = fmt.Sprintf("node %d is down", configured)
	default:
		r.display.note(fmt.Sprintf("%s. Going on as node %d.", contradiction, given))
		return nil
	}
	return fmt.Errorf("%s, and %s\nLeave out --node-id. If the broker does start as node %d, give --override node.id=%[3]d instead",
		contradiction, evidence, given)
}

func (r *run) hasReplicas(node int32) bool {
	return len(r.metadata.where(func(p *partition) bool { return p.isOn(node) })) > 0
}
