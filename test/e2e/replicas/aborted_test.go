// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"fmt"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

// A replica that is rebuilt from remote storage has no producer state. If it starts inside a
// transaction that is aborted later, it does not know where that transaction began.
func TestAbortedTransaction(t *testing.T) {
	stand.Tier(t, stand.Release)
	c := launchWithLastTieredOffset(t, kafka.Kafka44)
	c.run("tiergate keeps them hidden", func(c *proxiedLab) {
		c.Must(c.proxies.SetMode(c.Ctx, replication.Always))
		p := rebuildAcrossAbort(c, "guarded")
		c.wantDecision(p, 2, "aborted_transaction", 1200)
		c.elect([]*partition{p}, 2)
		c.wantRecords(p)
	})
	c.mode = replication.Always
	c.run("no remote segment before the local start", whollyLocalAboveZero)
}

func launchWithLastTieredOffset(t *testing.T, version string) *proxiedLab {
	return launch(t, replication.Options{
		Version: version, Mode: replication.Off,
		Properties: map[string]string{replication.LastTieredOffset: "true"},
	})
}

// whollyLocalAboveZero has a follower with KIP-1023 that must not start at X. It would look for a remote
// segment at any other offset too, and the leader's local start has none before it.
func whollyLocalAboveZero(c *proxiedLab) {
	p := c.createTopic("local-"+string(c.mode), 1, smallSegment, 1)[0]
	c.fill(p, 9, smallBatch, smallRecord)
	w, err := c.transactionalProducer(p)
	c.Must(err)
	c.Must(w.write(3, 10))
	c.fill(p, 1, smallBatch, smallRecord)
	c.Must(w.abort())
	pending := c.awaitUploads(p)
	p.start = 30
	c.deleteBefore(p.topic, p.start)
	c.Await("the first remote segment to be deleted", func(context.Context) error {
		if first := c.remoteSegments(p)[0]; first != p.start {
			return fmt.Errorf("it begins at %d", first)
		}
		return nil
	})
	c.addFollower(p)
	if c.mode == replication.Off {
		c.wantStart(2, p, pending)
		return
	}
	c.wantDecision(p, 2, "aborted_transaction", p.start)
	c.elect([]*partition{p}, 2)
	c.wantRecords(p)
}

// rebuildAcrossAbort writes 3,000 records, and a transaction of 3 that begins in the last uploaded
// segment and is aborted in the active one. Then it wipes broker 2 and waits until that is in sync.
func rebuildAcrossAbort(c *proxiedLab, topic string) *partition {
	const batch, size = 100, 2500 // a segment holds four such batches
	all := c.createTopic(topic, 1, 1<<20, 1, 2)
	p := all[0]
	c.fill(p, 12, batch, size)
	c.deleteLocally(all, 1, 2)
	c.fill(p, 16, batch, size)
	w, err := c.transactionalProducer(p)
	c.Must(err)
	c.Must(w.write(3, 10))
	c.fill(p, 2, batch, size)
	c.Must(w.abort())
	if pending, committed := c.awaitUploads(p), len(p.want(readCommitted)); pending != 2803 || committed != 3000 {
		c.T.Fatalf("uploaded up to %d, with %d committed records: want 2803 and 3000", pending, committed)
	}
	c.wantRecords(p)
	c.rebuild(2, all)
	return p
}
