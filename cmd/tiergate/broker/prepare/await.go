// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// clusterState returns "" if the controllers were not asked.
func (s *site) clusterState() outcome.ClusterState {
	switch q := s.quorum; {
	case q == nil:
		return ""
	case q.History == placement.ExistingCluster:
		return outcome.ClusterExists
	// With another manager, brokers create no topic by which the controllers could tell.
	case q.History == placement.NewCluster && !s.hasOtherMetadataManager():
		return outcome.ClusterNew
	case q.Responding > 0 && !q.Active:
		return outcome.ClusterNoQuorum
	}
	return outcome.ClusterUnknown
}

func (s *site) askControllers(ctx context.Context) {
	q := s.describeQuorum(ctx)
	if ctx.Err() == nil {
		s.quorum = &q
	}
}

// describeQuorum turns to a broker if the settings lead to no controller that responds.
func (s *site) describeQuorum(ctx context.Context) placement.Quorum {
	q := placement.DescribeQuorum(ctx, s.broker, s.clientOptions())
	mayNeedVoters := s.broker.IsController() || !s.disk.used && len(q.Silent) > 0
	if mayNeedVoters && q.Responding == 0 && s.cluster != nil {
		s.cluster.AskLeader(ctx, s.broker, &q)
	}
	return q
}

// awaitBroker is connect. On a disk that may have lost its logs, --protect waits until another broker responds: when
// a whole cluster starts, the intact brokers go first. In a new cluster, it returns nil without a connection.
func (s *site) awaitBroker(ctx context.Context) error {
	o := s.options
	needsCheck := o.Protect && (!s.disk.used || s.disk.mark != recovery.NoMark) && !s.dirs.Running && !o.acceptsEveryLoss()
	for {
		err := s.connect(ctx)
		if !needsCheck && s.findsNewCluster(ctx, err) {
			return nil
		}
		if s.metadata != nil || !needsCheck {
			return err
		}

		s.askControllers(ctx)
		if s.clusterState() == outcome.ClusterNew {
			return nil
		}
		limit := s.patienceWithoutBroker()
		if !s.waitsFor(limit) {
			return s.explainWait(err)
		}
		why := "may have lost its logs"
		if s.disk.mark == recovery.EmptyClusterMark {
			why = "is kept out of an empty cluster"
		}
		s.display.progress("connecting", 0, 1, fmt.Sprintf(
			"Node %d %s. Waiting up to %s for another broker to respond.", s.broker.ID, why, output.Duration(limit)))
		if program.Sleep(ctx, 2*lookEvery) != nil {
			return s.explainWait(err)
		}
	}
}

// explainWait adds what the controllers have said to the error of a wait for brokers.
func (s *site) explainWait(err error) error {
	switch {
	case s.quorum != nil && s.quorum.Refusal != nil:
		return errors.Join(err, s.quorum.Refusal)
	case s.mustAwaitBroker(err) && s.clusterState() == outcome.ClusterExists && s.options.inPod():
		return fmt.Errorf("%w\nIf other brokers are running, -b is wrong. The chart takes it from prepare.bootstrapServers", err)
	}
	return err
}

// isOnlyController reports whether the cluster is known to have no other controller. The bootstrap servers of a dynamic
// quorum may be incomplete, so there -b must name no other node either.
func (s *site) isOnlyController() bool {
	controllers := s.broker.Controllers()
	if len(controllers) != 1 || !controllers[0].IsSelf {
		return false
	}
	isOther := func(address string) bool { return !s.broker.IsOwnAddress(address) }
	return !s.broker.HasDynamicQuorum() || !slices.ContainsFunc(s.options.BootstrapServers, isOther)
}

func (s *site) patienceWithoutBroker() time.Duration {
	switch {
	case s.isOnlyController():
		return 0 // No broker starts without the only controller.
	case s.broker.IsController() && s.clusterState() == outcome.ClusterNoQuorum && !s.quorum.NeedsFirst(s.broker.ID):
		return s.options.Wait * 3 / 2 // The voter that is needed starts after --wait.
	}
	return s.options.Wait
}

// mustAwaitBroker reports whether a new disk stays held back after awaitBroker has failed. A wrong login or an added
// disk could concern every broker, and a quorum may need this node, so none of these is a reason.
func (s *site) mustAwaitBroker(err error) bool {
	state := s.clusterState()
	quorumWillTell := state == outcome.ClusterNoQuorum && !s.broker.IsController() && !s.hasOtherMetadataManager()
	return (state == outcome.ClusterExists || quorumWillTell) && s.disk.allNew && errors.Is(err, placement.ErrNoBroker)
}

// awaitFenced waits until the cluster has noticed that the broker is down. Until then it leads, and is in sync.
// Without a quorum nobody is fenced, so a voter goes on with the state that its start will bring about.
func (s *site) awaitFenced(ctx context.Context) error {
	self := s.broker.ID
	deadline := time.Now().Add(s.options.Wait)
	waitedForQuorum := false
	for {
		if s.broker.IsController() {
			s.askControllers(ctx)
		}
		noQuorum := s.broker.IsController() && s.clusterState() == outcome.ClusterNoQuorum
		if !noQuorum && !s.metadata.lists(self) {
			return nil
		}

		isOver := !time.Now().Before(deadline)
		if noQuorum && s.quorum.NeedsFirst(self) || isOver && s.quorumMayWait() {
			s.presumesFencing = true
			if err := s.look(ctx); err != nil || !s.metadata.lists(self) {
				return err
			}
		}
		if isOver && waitedForQuorum && !noQuorum {
			return fmt.Errorf("the controllers have only just got their quorum back, and have not fenced node %d yet", self)
		}
		if isOver {
			return fmt.Errorf("node %d is still in the broker list after %s, but no process has locked %s. "+
				"If it runs, these are not its log directories. If it has just died, run this again, or raise --wait",
				self, output.Duration(s.options.Wait), output.Listed(s.broker.LogDirs))
		}

		text := fmt.Sprintf("Waiting for the cluster to notice that node %d is down.", self)
		if noQuorum {
			waitedForQuorum = true
			text = "The controllers have no quorum. Waiting to see whether another one brings it back."
		}
		s.display.progress("fencing", 0, 1, text)
		if err := s.lookAfter(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// quorumMayWait reports whether this node is a voter, and no controller was seen to lead.
func (s *site) quorumMayWait() bool {
	return s.broker.IsController() && s.quorum != nil && !s.quorum.Active
}

// silentBrokers returns the brokers of a broker list that do not respond.
func (s *site) silentBrokers(ctx context.Context, m *metadata) (silent []int32) {
	ctx, cancel := context.WithTimeout(ctx, routineTimeout)
	defer cancel()

	responds := make([]bool, len(m.brokers))
	var requests sync.WaitGroup
	for i, n := range m.brokers {
		requests.Go(func() { responds[i] = s.cluster.Responds(ctx, n.NodeID) })
	}
	requests.Wait()

	for i, n := range m.brokers {
		if !responds[i] {
			silent = append(silent, n.NodeID)
		}
	}
	return silent
}
