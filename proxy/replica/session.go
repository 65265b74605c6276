// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import "time"

// renameAfter is the default of replica.fetch.backoff.ms.
const renameAfter = time.Second

// session follows the follower's fetch session (KIP-227), in which a Fetch names only the partitions that have
// changed. After an error a follower takes the partition out, and names it again after its backoff. But without a
// backoff it does neither, and the leader keeps the epoch that hides the partition, for ever. The session is ended
// then, and the next Fetch names every partition.
type session struct {
	// byID: the last Fetch had topic ids.
	byID bool
	// awaited are the partitions that must be named again, or taken out.
	awaited map[key]awaited
	// stuck: one of them has done neither for renameAfter.
	stuck bool
}

type awaited struct {
	// p is nil for a partition that has no state.
	p     *partition
	since time.Time
}

func (s *session) await(k key, p *partition, now time.Time) {
	if s.awaited == nil {
		s.awaited = map[key]awaited{}
	}
	if _, ok := s.awaited[k]; !ok && len(s.awaited) < maxPartitions && len(k.topic) <= maxTopicName {
		s.awaited[k] = awaited{p, now}
	}
}

// awaitServed awaits a partition that has requested its start.
func (s *session) awaitServed(p *partition, now time.Time) {
	switch {
	case !s.byID:
		s.await(key{p.topic, p.index}, p, now)
	case p.topicID != "":
		s.await(key{p.topicID, p.index}, p, now)
	}
}

// follow takes each Fetch.
func (s *session) follow(frame []byte, h head, now time.Time) {
	s.byID, s.stuck = h.version >= fetchTopicIDs, false
	if len(s.awaited) == 0 || !h.incremental() {
		s.awaited = nil
		return
	}
	done := func(topic []byte, index int32) { delete(s.awaited, key{string(topic), index}) }
	walkFetch(frame, func(r row) { done(r.topic, r.index()) }, done)
	for _, a := range s.awaited {
		s.stuck = s.stuck || now.Sub(a.since) >= renameAfter
		if a.p != nil {
			a.p.retried = true // the session still has it, with the same topic id
		}
	}
}
