// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/rewrite/pendingupload"
	"tiergate/upstream/lookup"
)

// ErrUnsupported is an offset that a broker of Kafka 3.8 or earlier does not have, and that cannot be computed.
var ErrUnsupported = errors.New("the broker has no tiered offsets (-5), and they are not read from the topic __remote_log_metadata")

// Reader reads the offsets of tiered logs from one broker. One goroutine at a time may use it.
//
// If the broker does not support -6, the offset is computed as the proxy does for clients: a rewrite.Conversation decides
// what the broker lacks, and a pendingupload.Machine builds the response from lookups. Only the transport differs: here,
// a Kafka client waits for each response.
type Reader struct {
	broker  kmsg.Requestor
	storage RemoteStorage
	uploads Uploads
	rules   rewrite.Rules
	talk    rewrite.Conversation
	// listOffsets is the broker's highest version of that API.
	listOffsets int16
	// replay responds to ListOffsets in place of the broker, unless it is nil.
	replay func(*kmsg.ListOffsetsRequest) kmsg.Response
}

// NewReader returns a reader that has sent nothing yet. uploads may be nil.
func NewReader(broker kmsg.Requestor, storage RemoteStorage, uploads Uploads) *Reader {
	r := &Reader{broker: broker, storage: storage, uploads: uploads, rules: rewrite.Rules{Uploads: uploads}}
	r.talk = rewrite.NewConversation(&r.rules)
	return r
}

// Read returns the offset for a timestamp such as -6 of each partition, in the order of the partitions. If -6 depends on
// a remote storage status that is not known, the partition has an error, as it has for a client of the proxy.
func (r *Reader) Read(ctx context.Context, partitions []lookup.Partition, timestamp int64) ([]lookup.Offset, error) {
	offsets, err := r.read(ctx, lookup.Rows(partitions, timestamp), timestamp)
	if err != nil {
		r.talk = rewrite.NewConversation(&r.rules) // The broker may come back with another version.
	}
	return offsets, err
}

// Computes reports whether the broker of the last successful Read lacks -6, so that the reader computes it.
func (r *Reader) Computes() bool {
	return r.talk.Support() == rewrite.SupportSynthesised || r.readsMetadataTopic()
}

// readsMetadataTopic reports whether that broker also lacks -5, so that the reader takes it from its Uploads.
func (r *Reader) readsMetadataTopic() bool { return r.talk.Support() == rewrite.SupportMetadataTopic }

func (r *Reader) read(ctx context.Context, rows []lookup.Row, timestamp int64) ([]lookup.Offset, error) {
	if err := r.learn(ctx); err != nil {
		return nil, err
	}
	switch {
	case r.talk.Support() != rewrite.SupportNone:
		return lookup.ListOffsets(ctx, proxied{r}, lookup.Consumer, rows)
	case r.listOffsets < firstVersionWith(timestamp):
		return nil, ErrUnsupported
	}
	return lookup.ListOffsets(ctx, r.broker, lookup.Consumer, rows)
}

// firstVersionWith returns the first version of ListOffsets that has a timestamp. Source: ListOffsetsRequest.java.
func firstVersionWith(timestamp int64) int16 {
	switch timestamp {
	case codec.EarliestLocalTimestamp:
		return codec.ListOffsetsLocal
	case codec.LatestTieredTimestamp:
		return codec.ListOffsetsTiered
	case codec.EarliestPendingUploadTimestamp:
		return codec.ListOffsetsPendingUpload
	}
	return 1
}

// learn requests what the broker supports, unless that is known.
func (r *Reader) learn(ctx context.Context) error {
	if r.talk.Support() != rewrite.SupportUnknown {
		return nil
	}
	resp, err := r.broker.Request(ctx, fixed{kmsg.NewPtrApiVersionsRequest(), 0})
	if err != nil {
		return err
	}
	r.listOffsets, _ = kversion.FromApiVersionsResponse(resp.(*kmsg.ApiVersionsResponse)).LookupMaxKeyVersion(codec.KeyListOffsets)
	frame, err := lookup.ResponseFrame(resp, codec.Classic)
	if err != nil {
		return err
	}
	return r.talk.Learn(resp.GetVersion(), frame)
}

// proxied gives a ListOffsets request the response that a client of the proxy would get.
type proxied struct{ *Reader }

func (r proxied) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(codec.ListOffsetsPendingUpload)
	request, err := lookup.RequestFrame(kmsg.NewRequestFormatter(), req)
	if err != nil {
		return nil, err
	}
	step, frame, exchange, err := r.talk.ListOffsets(request)
	switch {
	case err != nil:
		return nil, err
	case step == rewrite.LookUp:
		frame, err = r.run(ctx, exchange)
	default:
		frame, err = r.send(ctx, frame)
	}
	if err != nil {
		return nil, err
	}
	body, err := codec.ResponseBody(frame, codec.Flexible)
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(frame[body:])
}

// run makes the response to a request that the broker does not support.
func (r *Reader) run(ctx context.Context, m *pendingupload.Machine) ([]byte, error) {
	for {
		switch m.State() {
		case pendingupload.AwaitResponses:
			next, ok := m.Ready()
			if !ok {
				return nil, errors.New("no lookup is left, and the response is incomplete")
			}
			response, err := r.send(ctx, next.Frame)
			if err == nil {
				err = m.Step(response)
			}
			if err != nil {
				return nil, err
			}
		case pendingupload.AwaitRemoteStorage:
			r.storage.ObserveRemoteStorage(m.Report().Tiered) // it counts where a status cannot be read
			known := r.storage.ResolveRemoteStorage(ctx, m.Topics())
			m.SetRemoteStorage(func(topic string) codec.RemoteStorage { return known[topic] })
		case pendingupload.AwaitUploaded:
			if err := r.takeUploads(ctx, m); err != nil {
				return nil, err
			}
		case pendingupload.Done:
			report := m.Report()
			r.talk.PendingUploadDone(report)
			r.storage.ObserveRemoteStorage(report.Tiered)
			return m.Response(), nil
		}
	}
}

func (r *Reader) takeUploads(ctx context.Context, m *pendingupload.Machine) error {
	resolve := r.uploads.ResolveUploads
	wanted, again := m.Wanted()
	if again {
		resolve = r.uploads.ResolveCurrentUploads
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

// send sends a request frame with a flexible header, and returns the frame of the response.
func (r *Reader) send(ctx context.Context, frame []byte) ([]byte, error) {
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
	if list, ok := req.(*kmsg.ListOffsetsRequest); ok && r.replay != nil {
		return lookup.ResponseFrame(r.replay(list), codec.Flexible)
	}
	resp, err := r.broker.Request(ctx, fixed{req, version})
	if err != nil {
		return nil, err
	}
	if resp.GetVersion() != version {
		return nil, fmt.Errorf("the broker does not support %s version %d any more", codec.KeyName(key), version)
	}
	return lookup.ResponseFrame(resp, codec.Flexible)
}
