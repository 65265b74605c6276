// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/rewrite/pendingupload"
)

// errUnsupported is a broker of Kafka 3.8 or earlier, without earliest_pending_upload: metadata_topic.
var errUnsupported = errors.New("the broker has no tiered offsets (-5), and they are not read from the topic __remote_log_metadata")

// broker requests offsets from one broker, as a session does for a client, but waits for each
// response. One goroutine at a time may use it.
type broker struct {
	id   int32
	node *kgo.Broker
	// silence is nil if Options.Client does not implement it.
	silence silence
	// segments is the broker itself, except in tests.
	segments segments
	talk     rewrite.Conversation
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
	// swept is when the last sweep began, and sweptBelow where the next one begins.
	swept      time.Time
	sweptBelow topicPartition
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

// listOffsets returns the response that a client of tiergate would get. After an error the
// broker must not be used again: what it supports may have changed.
func (b *broker) listOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) (*kmsg.ListOffsetsResponse, error) {
	if b.talk.Support() == rewrite.SupportUnknown {
		if err := b.learn(ctx); err != nil {
			return nil, err
		}
	}
	if b.talk.Support() == rewrite.SupportNone {
		return nil, errUnsupported
	}
	req.Version = codec.ListOffsetsPendingUpload
	step, frame, exchange, err := b.talk.ListOffsets(kmsg.NewRequestFormatter().AppendRequest(nil, req, 0))
	switch {
	case err != nil:
		return nil, err
	case step == rewrite.LookUp:
		frame, err = b.run(ctx, exchange)
	default:
		frame, err = b.send(ctx, frame)
	}
	if err != nil {
		return nil, err
	}
	body, err := codec.ResponseBody(frame, codec.Flexible)
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	return resp, resp.ReadFrom(frame[body:])
}

// learn requests what the broker supports.
func (b *broker) learn(ctx context.Context) error {
	resp, err := b.request(ctx, fixed{kmsg.NewPtrApiVersionsRequest(), 0})
	if err != nil {
		return err
	}
	frame := resp.AppendTo(make([]byte, codec.ResponseFixedLen))
	codec.PutSize(frame)
	return b.talk.Learn(resp.GetVersion(), frame)
}

// run makes the response to a request that the broker does not support.
func (b *broker) run(ctx context.Context, m *pendingupload.Machine) ([]byte, error) {
	for {
		switch m.State() {
		case pendingupload.AwaitResponses:
			lookup, ok := m.Ready()
			if !ok {
				return nil, errors.New("no lookup is left, and the response is incomplete")
			}
			response, err := b.send(ctx, lookup.Frame)
			if err == nil {
				err = m.Step(response)
			}
			if err != nil {
				return nil, err
			}
		case pendingupload.AwaitRemoteStorage:
			b.storage.ObserveRemoteStorage(m.Report().Tiered) // it counts where a status cannot be read
			known := b.storage.ResolveRemoteStorage(ctx, m.Topics())
			m.SetRemoteStorage(func(topic string) codec.RemoteStorage {
				if known[topic] == codec.RemoteStorageUnknown {
					return codec.RemoteStorageUnavailable // -1 would count as uploaded
				}
				return known[topic]
			})
		case pendingupload.AwaitUploaded:
			if err := b.takeUploads(ctx, m); err != nil {
				return nil, err
			}
		case pendingupload.Done:
			report := m.Report()
			b.talk.PendingUploadDone(report)
			b.storage.ObserveRemoteStorage(report.Tiered)
			return m.Response(), nil
		}
	}
}

func (b *broker) takeUploads(ctx context.Context, m *pendingupload.Machine) error {
	resolve := b.uploads.ResolveUploads
	wanted, again := m.Wanted()
	if again {
		resolve = b.uploads.ResolveCurrentUploads
	}
	return m.Take(resolve(ctx, wanted))
}

// fixed is a request whose version is decided.
type fixed struct {
	kmsg.Request
	version int16
}

// MaxVersion keeps the client from choosing a higher version.
func (f fixed) MaxVersion() int16 { return f.version }

// request sends a request that a healthy broker responds to at once.
func (b *broker) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	b.requests.Inc()
	began := time.Now()
	resp, err := b.node.RetriableRequest(ctx, req)
	if b.silence != nil && errors.Is(err, context.DeadlineExceeded) {
		b.silence.Unanswered(b.id, time.Since(began))
	}
	return resp, err
}

// send sends a request frame with a flexible header, and returns the frame of the response.
func (b *broker) send(ctx context.Context, frame []byte) ([]byte, error) {
	key, version := codec.RequestKey(frame), codec.RequestVersion(frame)
	_, body, err := codec.RequestBody(frame, codec.Flexible)
	if err != nil {
		return nil, err
	}
	req := kmsg.RequestForKey(key)
	req.SetVersion(version)
	if err = req.ReadFrom(frame[body:]); err != nil {
		return nil, err
	}
	resp, err := b.request(ctx, fixed{req, version})
	if err != nil {
		return nil, err
	}
	if resp.GetVersion() != version {
		return nil, fmt.Errorf("the broker does not support %s version %d any more", codec.KeyName(key), version)
	}
	out := codec.AppendNoTags(make([]byte, codec.ResponseFixedLen, len(frame)), codec.Flexible)
	out = resp.AppendTo(out)
	codec.PutSize(out)
	return out, nil
}
