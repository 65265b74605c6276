// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

// maxPodServers keeps a command short enough for a termination message.
const maxPodServers = 4

// site is the broker and its cluster, as far as they are open. It has no results, so the parts of a run can share it.
type site struct {
	options  *Options
	software string
	display  *display
	began    time.Time

	broker *brokerfile.Broker
	dirs   *logdir.Set
	disk   disk

	cluster *placement.Cluster
	// metadata is the latest of all topics.
	metadata *metadata
	// quorum is the controllers' latest response, or nil if they were not asked.
	quorum *placement.Quorum
	// checkedQuorum is the response on which the advice rests. It is nil if no broker has responded.
	checkedQuorum *placement.Quorum
	// servers are those of -b. If --protect has tried them, they begin with one that listens.
	servers []string
	// presumesFencing means that silent brokers count as fenced, since no controller was there to fence them.
	presumesFencing bool
}

// disk is what the log directories were like before the run changed them.
type disk struct {
	used, allNew, crashed, latched bool
	mark                           recovery.Mark
	// missing are the partitions whose log is known to be gone.
	missing map[lookup.Partition]bool
}

func examine(dirs *logdir.Set) disk {
	d := disk{used: dirs.Used(), allNew: dirs.AllNew(), crashed: dirs.Crashed(), missing: dirs.Missing()}
	if hold, held := dirs.HeldBack(); hold.EmptyCluster {
		d.mark = recovery.EmptyClusterMark
	} else if held {
		d.mark = recovery.HeldMark
	}
	return d
}

// isStopped reports whether the log directories are open, and no broker runs on them.
func (s *site) isStopped() bool { return s.dirs != nil && !s.dirs.Running }

// isOrdinaryStart reports whether only proof of a loss may delay the broker.
func (s *site) isOrdinaryStart() bool {
	return s.options.Protect && !s.options.Restore && s.disk.used && s.disk.mark == recovery.NoMark
}

// trusts reports whether an empty or absent log of a partition is taken for normal.
func (s *site) trusts(p *partition) bool { return s.isOrdinaryStart() && !s.disk.missing[p.Partition] }

// waitsFor reports whether --protect may still wait for other nodes.
func (s *site) waitsFor(limit time.Duration) bool {
	return s.options.Protect && time.Since(s.began) < limit
}

func (s *site) close() {
	if s.cluster != nil {
		s.cluster.Close()
		s.cluster = nil
	}
	if s.dirs != nil {
		s.dirs.Close()
		s.dirs = nil
	}
}

// lookAfter waits, and then reads the metadata again.
func (s *site) lookAfter(ctx context.Context, pause time.Duration) error {
	if err := program.Sleep(ctx, pause); err != nil {
		return err
	}
	return s.look(ctx)
}

func (s *site) look(ctx context.Context) error {
	m, err := describe(ctx, s.cluster.Client, nil)
	if err != nil {
		return err
	}
	if s.presumesFencing {
		s.askControllers(ctx)
		m.fence(s.silentBrokers(ctx, m))
	}

	// A stopped broker does not return to the list, so such a response is from a broker that lags behind.
	wasFenced := s.metadata != nil && !s.metadata.lists(s.broker.ID) && !s.dirs.Running
	if wasFenced && m.lists(s.broker.ID) {
		return nil
	}
	s.metadata = m
	return nil
}

// replicas returns the partitions of the broker for which keep is true, sorted.
func (s *site) replicas(keep func(*partition) bool) []*partition {
	return s.metadata.where(func(p *partition) bool { return p.isOn(s.broker.ID) && keep(p) })
}

// lacksLog reports whether a replica has no directory, or one that --replace may give up. Whether Kafka may elect the
// replica is checked later.
func (s *site) lacksLog(p *partition) bool {
	pd := s.dirs.PartitionDir(p.Partition)
	if pd == nil {
		return true
	}
	return s.options.Replace && p.leader >= 0 && !slices.Contains(p.isr, s.broker.ID) && !pd.Moving && pd.HasTopic(p.topicID)
}

// hasOtherMetadataManager reports whether the broker keeps the metadata of remote segments outside __remote_log_metadata.
func (s *site) hasOtherMetadataManager() bool {
	manager := strings.TrimSpace(s.broker.Properties["remote.log.metadata.manager.class.name"])
	return manager != "" && manager != topicBasedManager
}

// checkCluster returns an error if the brokers are too old, or the client lacks a permission for the partitions.
func (s *site) checkCluster(ctx context.Context, partitions []*partition) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	p := s.options.policy()
	for _, note := range p.Unmatched(s.broker.ID, topicsOf(partitions)) {
		s.display.note(note)
	}
	defer program.Waiting(s.display.stderr, func() string { return "the brokers' versions, and the permissions" })()
	if err := s.cluster.CheckVersions(ctx); err != nil {
		return err
	}
	return s.cluster.CheckPermissions(ctx, s.metadata.view(s.broker.ID, partitions), p.Chosen)
}

// bootstrap returns the addresses for the commands that the output suggests. Any one of them may be of a stopped broker.
func (s *site) bootstrap() string {
	servers := s.options.BootstrapServers
	if s.options.inPod() && len(s.servers) > maxPodServers {
		servers = s.servers[:maxPodServers]
	}
	return cmp.Or(strings.Join(servers, ","), s.broker.Address)
}
