// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// FetchFront is how much of the response to a Fetch lookup is needed, in bytes: room for 1,000 aborted transactions.
const FetchFront = 16 << 10

// RoundTrip sends a request on the follower's connection to the leader, with a correlation id of its own, and
// returns the response. Of that to a Fetch, the first FetchFront bytes are enough.
type RoundTrip func(ctx context.Context, request []byte) (response []byte, err error)

// A consumer quota throttles a Fetch lookup by muting the connection, and with it all its replication.
const (
	// maxMuted is the longest that is waited for. A new connection is not muted, and costs the follower a second.
	maxMuted = 500 * time.Millisecond
	// pausePerMuted is how many times as long no Fetch lookup is sent afterwards, but at most maxPause.
	pausePerMuted = 10
	maxPause      = 10 * time.Minute
)

var (
	// ErrMuted asks the caller to close the follower's connection.
	ErrMuted = errors.New("a consumer quota has throttled a lookup")

	errPaused         = errors.New("a consumer quota has throttled an earlier lookup")
	errNoLatestTiered = errors.New("the broker does not support -5")
)

// conn sends the lookups for one request of a follower, with its client id.
type conn struct {
	follower *Follower
	send     RoundTrip
	clientID string
	// muted is set once the connection is of no further use.
	muted error
}

// Request implements kmsg.Requestor. Every broker with -4 has the versions that this package uses.
func (c *conn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	board, now := c.follower.opts.Board, c.follower.opts.Now
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case c.muted != nil:
		return nil, c.muted
	case req.Key() == codec.KeyListOffsets && req.GetVersion() > c.follower.highest:
		return nil, errNoLatestTiered
	case req.Key() == codec.KeyFetch && board.paused(c.follower.pause(Failed), now()):
		return nil, errPaused
	}
	request, err := lookup.RequestFrame(kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.clientID)), req)
	if err != nil {
		return nil, err
	}
	frame, err := c.send(ctx, request)
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	encoding := codec.Classic
	if resp.IsFlexible() && req.Key() != codec.KeyApiVersions {
		encoding = codec.Flexible
	}
	body, err := codec.ResponseBody(frame, encoding)
	if err == nil {
		if req.Key() == codec.KeyFetch {
			cutRecords(frame, body)
		}
		err = resp.ReadFrom(frame[body:])
	}
	if err != nil {
		return nil, fmt.Errorf("%s v%d response: %w", codec.KeyName(req.Key()), req.GetVersion(), err)
	}
	if fetch, ok := resp.(*kmsg.FetchResponse); ok && fetch.ThrottleMillis > 0 {
		muted := time.Duration(fetch.ThrottleMillis) * time.Millisecond
		board.pause(c.follower.pause(Failed), now().Add(min(pausePerMuted*muted, maxPause)))
		if muted > maxMuted {
			c.muted = fmt.Errorf("%w for %v", ErrMuted, muted)
		}
	}
	return resp, nil
}

// cutRecords makes the front of a Fetch response with one partition readable: its records end where the front does.
func cutRecords(front []byte, body int) {
	c := codec.NewCursor(front, codec.Classic)
	c.Skip(body + 4 + 2 + 4 + 4) // throttle time, error, session id, number of topics
	_ = c.String()
	c.Skip(4 + 4 + 2 + 8 + 8 + 8) // number of partitions, index, error, high watermark, last stable offset, log start
	const abortedLen = 16
	c.Skip(abortedLen * max(0, c.ArrayLen(abortedLen)))
	if length := c.Int32(); c.Err() == nil && int(length) > c.Left() {
		binary.BigEndian.PutUint32(front[c.Off()-4:], uint32(c.Left()))
	}
}

// learnVersions finds the leader's highest version of ListOffsets, once. Followers do not request that themselves.
func (c *conn) learnVersions(ctx context.Context) error {
	if c.follower.highest >= 0 {
		return nil
	}
	resp, err := (&kmsg.ApiVersionsRequest{}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	c.follower.highest = 0
	for _, api := range resp.ApiKeys {
		if api.ApiKey == codec.KeyListOffsets {
			c.follower.highest = max(0, api.MaxVersion)
		}
	}
	return nil
}
