// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"tiergate/codec"
	"tiergate/loadtest/rig/replication"
)

// unevenSegments returns a partition whose only replica, broker 2, has one segment from offset 40 on.
// The leader before it had smaller segments, and has uploaded them up to 100. So the next upload
// overlaps these.
func unevenSegments(c *proxiedLab, topic string) *partition {
	all := c.createTopic(topic, 1, smallSegment, 1, 2)
	p := all[0]
	c.fill(p, 4, smallBatch, smallRecord)
	c.deleteLocally(all, 1, 2)
	c.removeFollower(p)
	c.fill(p, 7, smallBatch, smallRecord)
	if got := c.awaitUploads(p); got != 100 {
		c.T.Fatalf("uploaded up to %d, want 100", got)
	}
	c.configure(topic, segmentBytes, "65536")
	c.Must(c.proxies.SetMode(c.Ctx, replication.Off))
	c.addFollower(p)
	c.Must(c.proxies.SetMode(c.Ctx, replication.Always))
	c.elect(all, 2)
	c.removeFollower(p)
	c.Must(c.reaches(2, p, codec.LatestTieredTimestamp, 99))
	if got := c.segments(2, p); len(got) != 1 || got[0] != 40 {
		c.T.Fatalf("the new leader has the segments %v, want one from 40 on", got)
	}
	return p
}

// startSegment writes a batch into a new segment. The size of segments stays large, because a
// follower refuses a response that exceeds it.
func (c *proxiedLab) startSegment(p *partition) {
	c.T.Helper()
	c.configure(p.topic, segmentBytes, "4096")
	c.fill(p, 1, smallBatch, smallRecord)
	c.configure(p.topic, segmentBytes, "65536")
}

// overlappingSegments rebuilds a replica after a new leader has uploaded records a second time.
func overlappingSegments(c *proxiedLab) {
	p := unevenSegments(c, "overlap")
	c.fill(p, 1, smallBatch, smallRecord)
	c.startSegment(p)
	c.awaitUploads(p)
	c.addFollower(p)
	c.wantDecision(p, 1, "skipped", 120)
	c.elect([]*partition{p}, 1)
	c.wantRecords(p)
}

// uploadAfterDecision has the leader upload an overlapping segment after tiergate's response and
// before the follower uses it. That segment ends inside an aborted transaction. A follower that was
// given offset 100 starts at that end, where nothing was checked, and must be rewound.
func uploadAfterDecision(c *proxiedLab, r *relay) {
	p := unevenSegments(c, "late-upload")
	w, err := c.transactionalProducer(p)
	c.Must(err)
	c.Must(w.write(3, 10))
	c.startSegment(p) // the open transaction delays the upload
	barrier := c.partlyLocal("barrier", 1)

	// The delay stops all replication from broker 2.
	c.Must(c.Elect(c.Ctx, 1, "__remote_log_metadata", "__transaction_state"))
	delayed, release := r.delayListOffsets()
	defer release()
	c.reassign([]*partition{p}, 2, 1)
	select {
	case <-delayed:
	case <-c.Ctx.Done():
		c.T.Fatal("the follower has sent no ListOffsets request")
	}
	c.Must(w.abort())
	c.awaitUploads(p)
	// A broker reads the metadata of all uploads in order, and its own upload waits for that. So
	// after this one, broker 1 knows the overlapping segment.
	c.fill(barrier, 4, smallBatch, smallRecord)
	c.awaitUploads(barrier)
	release()

	c.awaitISR([]*partition{p}, 1, 2)
	c.wantDecision(p, 1, "aborted_transaction", 40)
	c.wantLogged(2, p, "replica held back", `"reason":"unchecked_start"`)
	c.elect([]*partition{p}, 1)
	c.wantRecords(p)
}
