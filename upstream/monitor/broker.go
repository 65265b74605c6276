// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/tieredoffsets"
)

// broker is what the monitor knows of one broker. One goroutine at a time may use it.
type broker struct {
	id   int32
	node *kgo.Broker
	// silence is nil if Options.Client does not implement it.
	silence silence
	// segments is the broker itself, except in tests.
	segments segments
	reader   *tieredoffsets.Reader
	storage  RemoteStorage
	uploads  Uploads
	requests prometheus.Counter
	// lastFetched is the partition whose age was requested last. The next round begins after it.
	lastFetched topicPartition
	// configs are those of the monitored topics. They are not changed.
	configs map[string]topicConfig
	// denied is when a Fetch of a topic was last denied.
	denied map[string]time.Time
	// sizesDenied is true if the last DescribeLogDirs was denied. The next one is not sent before sizesAfter.
	sizesDenied bool
	sizesAfter  time.Time
	// dirs are the log directories of the last round.
	dirs []LogDir
	// latency is how long the offsets took in the last round.
	latency time.Duration
	// throttled is true if a quota has throttled the last probe that got a response.
	throttled bool
	// failed is true if the last round got no offsets from the broker.
	failed bool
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
	b.requests.Inc()
	began := time.Now()
	resp, err := b.node.RetriableRequest(ctx, req)
	if b.silence != nil && errors.Is(err, context.DeadlineExceeded) {
		b.silence.Unanswered(b.id, time.Since(began))
	}
	return resp, err
}
