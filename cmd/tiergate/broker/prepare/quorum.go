// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/broker/placement"
)

// ordinaryControllersTimeout is how long an intact broker waits for the controllers, whose response cannot hold it back.
const ordinaryControllersTimeout = 750 * time.Millisecond

// membership is how the node stands with the quorum of controllers.
type membership struct {
	// refusal is placement.Quorum.Refusal.
	refusal error
	// unknown means that the node may need to become a voter again, but no leader has said so.
	unknown bool
	// servers are the other voters, if the node's own bootstrap servers would not lead its new disk to the quorum.
	servers []string
	// settingsFile is the file in which the operator can set them, or "".
	settingsFile string
	// join is nil unless the node is a controller of a dynamic quorum, and does not vote.
	join *join
}

// join is what it takes to make the node a voter.
type join struct {
	// oldID is the directory id with which the quorum lists the node, or "".
	oldID string
	// isAutomatic means that Kafka replaces the old voter by itself.
	isAutomatic            bool
	dir, listener, address string
	// others are the addresses of the other voters. needsLogin means that they have TLS or SASL.
	others     []string
	needsLogin bool
}

// checkControllers asks the controllers in every run, so that a refusal shows before a disk is lost.
func (s *site) checkControllers(ctx context.Context) {
	q := s.quorum
	if q == nil || !q.Active && !s.presumesFencing {
		limited := ctx
		if s.isOrdinaryStart() {
			var cancel context.CancelFunc
			limited, cancel = context.WithTimeout(ctx, ordinaryControllersTimeout)
			defer cancel()
		}
		q = new(s.describeQuorum(limited))
	}
	s.checkedQuorum = q
	if q.Refusal != nil {
		s.display.note(refusalText(q.Refusal))
	}
}

// lacksDirectoryID reports whether formatting is about to decide if the node votes.
func (s *site) lacksDirectoryID() bool {
	return s.broker.IsController() && s.broker.HasDynamicQuorum() && s.broker.MetadataDirID() == ""
}

// checkFormatIsSafe refuses to advise the format of a voter's disk while the quorum has no leader. Only a leader can
// admit the new directory id, so the quorum would stay down. --protect and the start scripts go on, because their
// format may keep the old id, and the quorum then needs the node.
func (s *site) checkFormatIsSafe(ctx context.Context) error {
	if !s.lacksDirectoryID() || s.options.Protect || s.options.inPod() || s.broker.StartScriptFormats() {
		return nil
	}
	if s.quorum == nil {
		s.askControllers(ctx)
	}
	if s.quorum == nil || s.quorum.Active {
		return ctx.Err()
	}
	return fmt.Errorf("DO NOT FORMAT %s: the controllers have no leader, and with a new directory id node %d cannot vote for one\n"+
		"If a disk is not mounted, mount it. If a stopped controller still has its disk, run this command there, "+
		"and count node %[2]d as checked. Come back here when the controllers have a leader\n"+
		"If half of the voters have lost their disks, see docs/quorum.md", s.broker.MetadataDir(), s.broker.ID)
}

func (s *site) membership() membership {
	q := s.checkedQuorum
	if q == nil {
		return membership{}
	}
	m := membership{refusal: q.Refusal, unknown: !q.Active && s.lacksDirectoryID(), join: s.joinTo(q)}
	if s.disk.allNew || s.broker.MetadataDirID() == "" {
		m.servers = s.missingServers(q)
	}
	if !s.options.inPod() && !s.broker.StartScriptFormats() {
		m.settingsFile = s.options.File
	}
	return m
}

func (s *site) joinTo(q *placement.Quorum) *join {
	b := s.broker
	if !b.IsController() || len(q.Voters) == 0 {
		return nil
	}
	id := b.MetadataDirID()
	old, isListed := q.Voter(b.ID)
	if isListed && old.DirectoryID == id {
		return nil
	}
	client, err := b.ForControllers()
	return &join{
		others: otherVoters(q, b.ID), needsLogin: err != nil || client.Client.TLS != nil || client.Client.SASL != nil,
		oldID: old.DirectoryID, isAutomatic: b.WantsAutoJoin() && q.CanAutoJoin,
		dir: b.MetadataDir(), listener: b.ControllerListener(), address: cmp.Or(b.OwnController(), old.Address, b.BoundController()),
	}
}

// missingServers returns the addresses of the other voters, if the settings lead to none of them. A disk that Kafka has
// used has the voters in its log, so such settings work until the disk is replaced.
func (s *site) missingServers(q *placement.Quorum) []string {
	if !s.broker.HasDynamicQuorum() || q.Responding > 0 || q.Refusal != nil {
		return nil
	}
	others := otherVoters(q, s.broker.ID)
	if slices.ContainsFunc(s.broker.Controllers(), func(c brokerfile.Controller) bool { return slices.Contains(others, c.Address) }) {
		return nil
	}
	return others
}

func otherVoters(q *placement.Quorum, self int32) (addresses []string) {
	for _, voter := range q.Voters {
		if voter.ID != self && voter.Address != "" {
			addresses = append(addresses, voter.Address)
		}
	}
	slices.Sort(addresses)
	return addresses
}
