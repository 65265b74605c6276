// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"fmt"
	"strings"
	"time"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/internal/input/parse"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// ordinaryDialTimeout is how long an intact broker looks for another one. It allows for one lost SYN.
const ordinaryDialTimeout = 1500 * time.Millisecond

// open reads the broker's settings, and locks its log directories.
func (s *site) open(ctx context.Context) error {
	if err := s.readBroker(ctx); err != nil {
		return err
	}
	return s.openLogDirs()
}

func (s *site) readBroker(ctx context.Context) error {
	o := s.options
	source := brokerfile.Source{File: o.File, Flags: o.Broker, Login: o.Flags}
	b, err := program.Read(ctx, func() (*brokerfile.Broker, error) {
		if err := source.Enter(s.display.note); err != nil {
			return nil, err
		}
		return source.Read(s.display.note)
	})
	if err != nil {
		return err
	}
	s.broker = b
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

func (s *site) openLogDirs() error {
	o := s.options
	access := logdir.Write
	if o.DryRun {
		access = logdir.Read
	}
	dirs, err := logdir.Open(s.broker.LogDirs, access)
	if err != nil {
		return err
	}
	dirs.MetadataDir = s.broker.MetadataDir()
	s.dirs = dirs
	s.disk = examine(dirs)
	o.admitVariables(dirs, s.display.note)
	s.cordonAsConfigured()
	if !dirs.Running && len(o.Plan) > 0 {
		return fmt.Errorf("no broker runs on %s, and a broker that starts drops the directories of partitions "+
			"that are not its replicas yet. Start it first",
			output.Listed(s.broker.LogDirs))
	}
	if !dirs.Running && len(o.BootstrapServers) == 0 {
		return fmt.Errorf("node %d is stopped: name the listener %s of another broker with -b HOST:PORT", s.broker.ID, s.broker.Listener)
	}
	return nil
}

// connect connects to the cluster, and reads its metadata.
func (s *site) connect(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	stopWaiting := program.Waiting(s.display.stderr, func() string { return "the cluster" })
	defer stopWaiting()

	options := s.clientOptions()
	if s.options.Protect && len(options.Servers) > 0 {
		timeout := routineTimeout
		if s.isOrdinaryStart() {
			timeout = ordinaryDialTimeout
		}
		servers, err := placement.Reach(ctx, options.Servers, timeout)
		if err != nil {
			return err
		}
		options.Servers = servers
	}
	s.servers = options.Servers

	cluster, err := placement.Connect(limited, s.broker, options)
	if err != nil {
		return err
	}
	s.cluster = cluster
	if err := s.look(ctx); err != nil {
		cluster.Close()
		s.cluster = nil
		return err
	}

	if err := s.broker.CheckCluster(s.metadata.clusterID); err != nil {
		return err
	}
	return s.checkNodeID()
}

func (s *site) clientOptions() placement.Options {
	return placement.Options{Servers: s.options.BootstrapServers, Command: "prepare", Software: s.software}
}

// checkNodeID examines a --node-id that contradicts the broker's properties. The flag may be right: brokers can share
// a file, and get their ids as overrides. So it is accepted, unless the cluster speaks against it.
func (s *site) checkNodeID() error {
	if s.broker.ConflictingID == nil {
		return nil
	}
	given := s.broker.ID
	configured := *s.broker.ConflictingID
	contradiction := fmt.Sprintf("--node-id gives the id %d, but %s has node.id=%d", given, s.broker.File, configured)
	var evidence string
	switch {
	case !s.hasReplicas(given):
		evidence = fmt.Sprintf("node %d has no replicas", given)
	case s.hasReplicas(configured) && !s.metadata.lists(configured):
		evidence = fmt.Sprintf("node %d is down", configured)
	default:
		s.display.note(fmt.Sprintf("%s. Going on as node %d.", contradiction, given))
		return nil
	}
	return fmt.Errorf("%s, and %s\nLeave out --node-id. If the broker does start as node %d, give --override node.id=%[3]d instead",
		contradiction, evidence, given)
}

func (s *site) hasReplicas(node int32) bool {
	return len(s.metadata.where(func(p *partition) bool { return p.isOn(node) })) > 0
}
