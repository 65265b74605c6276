// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
)

// This file simulates the way from a fetcher to its leader: the tiergates, as package proxy calls them, and a broker
// that leads several topics.

// gate is one tiergate.
type gate struct {
	mode     rewrite.ReplicaBootstrap
	mover    Mover
	board    Board
	follower *Follower
	events   []Event
}

// addGate adds a tiergate that is nearer to the leader.
func (f *fetcher) addGate(mode rewrite.ReplicaBootstrap, mover Mover) *gate {
	g := &gate{mode: mode, mover: mover}
	g.connect(f)
	f.gates = append(f.gates, g)
	return g
}

func (g *gate) connect(f *fetcher) {
	g.follower = NewFollower(Options{
		Brokers: cluster{f}, Mover: g.mover, Board: &g.board, Now: func() time.Time { return f.now },
		Report: func(e Event) { g.events = append(g.events, e) },
	})
}

// story lists the events in words.
func (g *gate) story() (all []string) {
	for _, e := range g.events {
		all = append(all, [...]string{
			Decided: fmt.Sprint(e.Decision.Outcome, " ", e.Decision.Start), Built: fmt.Sprint("built ", e.Decision.Start),
			HeldBack: "held " + e.Reason.String(), Released: "released", Unchecked: "unchecked " + e.Reason.String(),
		}[e.Kind])
	}
	return all
}

// via returns the connection from a tiergate to the leader.
func (f *fetcher) via(gates []*gate) RoundTrip {
	return func(ctx context.Context, frame []byte) ([]byte, error) { return f.send(ctx, gates, frame) }
}

// roundTrip sends a request to the leader itself.
func (f *fetcher) roundTrip(ctx context.Context, frame []byte) ([]byte, error) {
	resp, err := f.Request(ctx, parse(frame))
	if err != nil {
		return nil, err
	}
	header := codec.ResponseFixedLen
	if resp.IsFlexible() {
		header++
	}
	out := resp.AppendTo(make([]byte, header))
	if resp.Key() == codec.KeyFetch {
		return out[:min(len(out), FetchFront)], nil
	}
	return out, nil
}

// send sends any request but the follower's Fetch.
func (f *fetcher) send(ctx context.Context, gates []*gate, frame []byte) ([]byte, error) {
	if len(gates) == 0 {
		return f.roundTrip(ctx, frame)
	}
	switch g, key := gates[0], codec.RequestKey(frame); {
	case g.mode == rewrite.ReplicaBootstrapOff:
	case key == codec.KeyListOffsets && codec.RequestVersion(frame) >= codec.ListOffsetsLocal:
		if l := g.follower.Take(frame, g.mode); l != nil {
			if out, err := g.follower.Serve(ctx, f.via(gates[1:]), l); out != nil || err != nil {
				return out, err
			}
		}
	}
	return f.send(ctx, gates[1:], frame)
}

func (f *fetcher) sendFetch(gates []*gate, frame []byte) map[*world]int16 {
	if len(gates) == 0 {
		return f.serveFetch(frame)
	}
	var edits *Edits
	if g := gates[0]; g.mode != rewrite.ReplicaBootstrapOff && !g.follower.Passes(frame) {
		edits, _ = g.follower.Fetch(context.Background(), f.via(gates[1:]), frame)
	}
	codes := f.sendFetch(gates[1:], frame)
	for w, code := range codes {
		if id, fields := w.id(), make([]byte, 30); edits != nil {
			fields[5] = byte(code)
			edits.Topic(id[:])
			edits.Partition(fields)
			codes[w] = int16(fields[5])
		}
	}
	return codes
}

func parse(frame []byte) kmsg.Request {
	req := kmsg.RequestForKey(codec.RequestKey(frame))
	req.SetVersion(codec.RequestVersion(frame))
	encoding := codec.Classic
	if req.IsFlexible() {
		encoding = codec.Flexible
	}
	_, body, err := codec.RequestBody(frame, encoding)
	if err = errors.Join(err, req.ReadFrom(frame[body:])); err != nil {
		panic(err)
	}
	return req
}

// find returns the replica of a topic's name, or else its id. Without one it returns nil.
func (f *fetcher) find(name *string, id [16]byte) *world {
	for _, w := range f.replicas {
		if name != nil && *name == w.name || name == nil && id == w.id() {
			return w
		}
	}
	return nil
}

// Request implements kmsg.Requestor with the permissions of the brokers. Each topic has a leader that knows only "t".
func (f *fetcher) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return f.request(ctx, request, func(w *world) bool { return slices.Contains(w.denies, kmsg.Key(request.Key())) })
}

// Request is that of the leader alone.
func (w *world) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return w.leader.Request(ctx, request)
}

func (f *fetcher) request(ctx context.Context, request kmsg.Request, denies func(*world) bool) (kmsg.Response, error) {
	if wantsMetadataTopic(request) {
		return f.replicas[0].Request(ctx, request)
	}
	denial := kerr.TopicAuthorizationFailed.Code
	switch req := request.(type) {
	case *kmsg.MetadataRequest:
		all := req.ResponseKind().(*kmsg.MetadataResponse)
		for _, t := range req.Topics {
			w := f.find(t.Topic, t.TopicID)
			if w == nil {
				continue
			}
			resp, _ := req.RequestWith(ctx, w)
			if len(resp.Topics) == 0 {
				continue
			}
			got := resp.Topics[0]
			if got.Topic, got.TopicID, all.Brokers = &w.name, w.id(), resp.Brokers; denies(w) {
				got = kmsg.MetadataResponseTopic{ErrorCode: denial, Topic: t.Topic, TopicID: t.TopicID}
			}
			all.Topics = append(all.Topics, got)
		}
		if !f.fenced {
			all.Brokers = append(all.Brokers, kmsg.MetadataResponseBroker{NodeID: self})
		}
		return all, nil
	case *kmsg.ListOffsetsRequest:
		all := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		for _, t := range req.Topics {
			w, one := f.find(&t.Topic, topicID), *req
			one.Topics = []kmsg.ListOffsetsRequestTopic{t}
			resp, err := one.RequestWith(ctx, w)
			if err != nil {
				return nil, err
			}
			for _, got := range resp.Topics {
				if got.Topic = w.name; denies(w) {
					got.Partitions[0].ErrorCode = denial
				}
				all.Topics = append(all.Topics, got)
			}
		}
		return all, nil
	case *kmsg.DescribeConfigsRequest:
		all := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		for _, r := range req.Resources {
			w := f.find(&r.ResourceName, topicID)
			resp, _ := req.RequestWith(ctx, w)
			for _, got := range resp.Resources {
				if got.ResourceName = w.name; denies(w) {
					got.Configs, got.ErrorCode = nil, denial
				}
				all.Resources = append(all.Resources, got)
			}
		}
		return all, nil
	case *kmsg.FetchRequest:
		w := f.find(&req.Topics[0].Topic, topicID)
		resp, _ := req.RequestWith(ctx, w)
		for i := range resp.Topics {
			if resp.Topics[i].Topic = w.name; denies(w) {
				resp.Topics[i].Partitions[0].ErrorCode = denial
			}
		}
		return resp, nil
	case *kmsg.OffsetForLeaderEpochRequest:
		return f.find(&req.Topics[0].Topic, topicID).Request(ctx, req)
	}
	return f.replicas[0].Request(ctx, request)
}

// cluster implements Brokers.
type cluster struct{ *fetcher }

func (c cluster) Request(ctx context.Context, node int32, request kmsg.Request) (kmsg.Response, error) {
	if c.ownRequests++; c.ownErr != nil {
		if errors.Is(c.ownErr, context.DeadlineExceeded) {
			c.now = c.now.Add(ownTimeout)
		}
		return nil, c.ownErr
	}
	switch req := request.(type) {
	case *kmsg.MetadataRequest, *kmsg.DescribeConfigsRequest:
		return c.request(ctx, req, func(*world) bool { return false })
	case *kmsg.ListOffsetsRequest:
		if node == self {
			resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
			for _, t := range req.Topics {
				w := c.find(&t.Topic, topicID)
				offset := map[int64]int64{-1: w.logEnd, -2: w.logStart, -4: w.base}[t.Partitions[0].Timestamp]
				if c.followerErr != 0 {
					offset = -1
				}
				resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{
					Topic: t.Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: c.followerErr, Offset: offset}},
				})
			}
			return resp, nil
		}
	}
	return ownClient{c.replicas[0].leader}.Request(ctx, node, request)
}

// always is a Mover with one choice.
type always struct{ choice Choice }

func (a *always) Choose(_ context.Context, all []Candidate) []Choice {
	return slices.Repeat([]Choice{a.choice}, len(all))
}

func (*always) Observe(Event) {}
