// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"fmt"
	"slices"

	"tiergate/internal/program"
	"tiergate/upstream/survey"
)

func (r row) isBuilding() bool { return r.State == survey.Building }

// markBuilding finds the followers whose logs are sound now, but which Kafka may still replace. A follower that ends below
// the leader's local log drops its own log and downloads the leader epochs. With KIP-1023, an empty follower does so too.
// That download is what can damage a replica, so the present log says nothing about the outcome.
func markBuilding(p *survey.Partition) {
	leader := p.Replica(p.Leader)
	if leader == nil {
		return
	}
	for _, r := range p.Replicas {
		startsAnew := r.End < leader.LocalStart || r.End == 0 && leader.End > 0
		if r.State == survey.Intact && !r.InSync && startsAnew {
			r.State, r.Reason = survey.Building, survey.NoEpochs
		}
	}
}

// unverified returns a line if some replicas cannot be judged yet.
func (r report) unverified() []string {
	building := slices.DeleteFunc(slices.Clone(r.rows), func(one row) bool { return !one.isBuilding() })
	if len(building) == 0 {
		return nil
	}
	first := building[0]
	return []string{fmt.Sprintf("NOT VERIFIED: Kafka is still building %s, such as %s on node %d. "+
		"A replica can be checked only when it has its leader epochs. Wait, and run this command again. "+
		"If that changes nothing, check that the broker can reach the leader and read remote storage.",
		program.Count(len(building), "replica"), name(first.of), first.Node)}
}
