// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"tiergate/codec"
	"tiergate/internal/replication"
	"tiergate/loadtest/kafka"
)

// unevenSegments returns a partition whose only replica, broker 2, has one segment from offset 40 on.
// The leader before it had smaller segments, and has uploaded them up to 100. So the next upload
// overlaps these.
func unevenSegments(c *cluster, topic string) *partition {
	all := c.createTopic(topic, 1, smallSegment, 1, 2)
	p := all[0]
	c.fill(p, 4, smallBatch, smallRecord)
	c.deleteLocally(all, 1, 2)
	c.removeFollower(p)
	c.fill(p, 7, smallBatch, smallRecord)
	if got := c.awaitUploads(p); got != 100 {
		c.t.Fatalf("uploaded up to %d, want 100", got)
	}
	c.configure(topic, segmentBytes, "65536")
	c.must(c.SetMode(c.ctx, replication.Off))
	c.addFollower(p)
	c.must(c.SetMode(c.ctx, replication.Always))
	c.elect(all, 2)
	c.removeFollower(p)
	c.must(c.reaches(2, p, codec.LatestTieredTimestamp, 99))
	if got := c.segments(2, p); len(got) != 1 || got[0] != 40 {
		c.t.Fatalf("the new leader has the segments %v, want one from 40 on", got)
	}
	return p
}

// startSegment writes a batch into a new segment. The size of segments stays large, because a
// follower refuses a response that exceeds it.
func (c *cluster) startSegment(p *partition) {
	c.t.Helper()
	c.configure(p.topic, segmentBytes, "4096")
	c.fill(p, 1, smallBatch, smallRecord)
	c.configure(p.topic, segmentBytes, "65536")
}

// overlappingSegments rebuilds a replica after a new leader has uploaded records a second time.
func overlappingSegments(c *cluster) {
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
// given offset 100 would start at that end, where the guard has not looked.
func uploadAfterDecision(c *cluster, r *relay) {
	p := unevenSegments(c, "late-upload")
	w, err := c.transactionalProducer(p)
	c.must(err)
	c.must(w.write(3, 10))
	c.startSegment(p) // the open transaction delays the upload
	barrier := c.partlyLocal("barrier", 1)

	// The delay stops all replication from broker 2.
	c.must(c.Elect(c.ctx, 1, "__remote_log_metadata", "__transaction_state"))
	delayed, release := r.delayListOffsets()
	defer release()
	c.reassign([]*partition{p}, 2, 1)
	select {
	case <-delayed:
	case <-c.ctx.Done():
		c.t.Fatal("the follower has sent no ListOffsets request")
	}
	c.must(w.abort())
	c.awaitUploads(p)
	// A broker reads the metadata of all uploads in order, and its own upload waits for that. So
	// after this one, broker 1 knows the overlapping segment.
	c.fill(barrier, 4, smallBatch, smallRecord)
	c.awaitUploads(barrier)
	release()

	c.awaitISR([]*partition{p}, 1, 2)
	c.wantDecision(p, 1, "segment_overlap", 40)
	c.elect([]*partition{p}, 1)
	c.wantRecords(p)
}

// relay forwards connections, and can delay the response to a ListOffsets request.
type relay struct {
	next atomic.Pointer[delay]
}

type delay struct{ began, released chan struct{} }

// startRelay returns a relay to a target, and its address.
func startRelay(t *testing.T, target string) (*relay, string, error) {
	ports, err := kafka.FreePorts(1)
	if err != nil {
		return nil, "", err
	}
	listener, err := net.Listen("tcp", kafka.Loopback(ports[0]))
	if err != nil {
		return nil, "", err
	}
	t.Cleanup(func() { listener.Close() })
	r := new(relay)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go r.serve(client, target)
		}
	}()
	return r, listener.Addr().String(), nil
}

// delayListOffsets delays the response to the next ListOffsets request until release is called.
// delayed is closed when the relay has that response.
func (r *relay) delayListOffsets() (delayed <-chan struct{}, release func()) {
	d := &delay{make(chan struct{}), make(chan struct{})}
	r.next.Store(d)
	return d.began, sync.OnceFunc(func() { close(d.released) })
}

// serve relies on followers having one request in flight.
func (r *relay) serve(client net.Conn, target string) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	var pending atomic.Pointer[delay]
	go func() {
		defer server.Close()
		forward(server, client, func(request []byte) {
			if int16(binary.BigEndian.Uint16(request[codec.SizeLen:])) == int16(codec.KeyListOffsets) {
				pending.Store(r.next.Swap(nil))
			}
		})
	}()
	forward(client, server, func([]byte) {
		if d := pending.Swap(nil); d != nil {
			close(d.began)
			<-d.released
		}
	})
}

// forward copies frames until an error, and calls before with each.
func forward(to io.Writer, from io.Reader, before func(frame []byte)) {
	for {
		frame := make([]byte, codec.SizeLen)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, codec.Size(frame))...)
		if _, err := io.ReadFull(from, frame[codec.SizeLen:]); err != nil {
			return
		}
		before(frame)
		if _, err := to.Write(frame); err != nil {
			return
		}
	}
}
