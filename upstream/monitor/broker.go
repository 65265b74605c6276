// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// broker is what the monitor knows of one broker. One goroutine at a time may use it.
type broker struct {
	budget
	id   int32
	node node
	// silence is nil if Options.Client does not implement it.
	silence silence
	// segments is the broker itself, except in tests.
	segments segments
	reader   *Reader
	storage  RemoteStorage
	uploads  Uploads
	// partitions are the tiered ones that the broker leads in this round.
	partitions []*Partition
	// pilot is nil unless batches are large. No search for one begins before pilotAfter, and none in
	// __remote_log_metadata before metadataAfter.
	pilot                     *question
	pilotAfter, metadataAfter instant
	// configs are those of the monitored topics. They are not changed.
	configs map[string]topicConfig
	// sizesDenied is true if the last DescribeLogDirs was denied. The next one is not sent before sizesAfter.
	sizesDenied bool
	sizesAfter  instant
	// dirs are the log directories of the last round. hasAllDirs is true if the space of each one is known.
	dirs       []LogDir
	hasAllDirs bool
	// latency is how long the last response with offsets took, and transfer how long the downloads of recent probes did.
	latency, transfer time.Duration
	// crowded is true if latency includes the wait behind the responses of many other leaders.
	crowded bool
	// belowFetchMax is the most bytes that are known to be less than the broker's fetch.max.bytes.
	belowFetchMax int
	// suspects have a closed segment among them, which the budget did not allow to find.
	suspects map[identity]bool
	// agesLackBytes is true once the budget of bytes has left a partition without its age.
	agesLackBytes bool
	// takesTurns is true if work may be left to the next round (turns.go).
	takesTurns bool
	// failed is true if the last round got no offsets from the broker.
	failed bool
}

func newBroker(id int32) *broker {
	b := &broker{id: id, belowFetchMax: leastFetchMax - 1}
	b.least = overdue.FetchBudget
	b.segments = b
	return b
}

// node sends requests to one broker.
type node struct {
	connection
	requests prometheus.Counter
	clock    *lookup.FetchClock
}

// connection is a kgo.Broker, except in tests.
type connection interface {
	kmsg.Requestor
	RetriableRequest(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}

// node returns a broker for the requests of this round. That of the last round may be invalid.
func (pr *Prober) node(id int32) node {
	if pr.clocks[id] == nil {
		pr.clocks[id] = &lookup.FetchClock{}
	}
	return node{pr.connect(id), pr.requests, pr.clocks[id]}
}

func (n node) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	n.requests.Inc()
	return lookup.Reconnecting{Requestor: n.connection}.Request(n.clock.In(ctx), req)
}

// silence is a Client that avoids brokers that do not respond.
type silence interface {
	Unanswered(nodeID int32, waited time.Duration)
}

// counted counts the requests that it sends.
type counted struct {
	to       kmsg.Requestor
	requests prometheus.Counter
}

func (c counted) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	c.requests.Inc()
	return c.to.Request(ctx, req)
}

// Request sends a request that a healthy broker responds to at once.
func (b *broker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	b.node.requests.Inc()
	began := time.Now()
	resp, err := b.node.RetriableRequest(ctx, req)
	if err == nil {
		b.latency = time.Since(began)
	}
	if b.silence != nil && errors.Is(err, context.DeadlineExceeded) {
		b.silence.Unanswered(b.id, time.Since(began))
	}
	return resp, err
}

// timeFor is overdue.TimeFor for the slowest leader. A silent one does not count.
func (pr *Prober) timeFor(requests int, least time.Duration) time.Duration {
	for _, b := range pr.brokers {
		least = overdue.TimeFor(requests, b.latency, least)
	}
	return least
}
