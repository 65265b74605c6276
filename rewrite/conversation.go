// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"tiergate/codec"
	"tiergate/rewrite/pendingupload"
)

// Treatment is what a session does with a frame.
type Treatment uint8

const (
	// Opaque frames stream through unchanged. Only their header is read.
	Opaque Treatment = iota
	// Hold frames are collected completely, because they may be changed.
	Hold
	// Front frames are collected up to the last byte that may change, and the rest streams through. See
	// Conversation.Front.
	Front
	// Walk frames stream through while their structure is parsed, because a field at their end may change. See
	// Stream.
	Walk
)

// ErrUnrewritable is the error for a request whose response would carry broker addresses in a form that tiergate
// cannot rewrite. The proxy did not advertise that version of the request in ApiVersions.
var ErrUnrewritable = errors.New("its response carries broker addresses that cannot be rewritten")

// brokerVersions is what the broker has reported in ApiVersions on one connection.
type brokerVersions struct {
	support     Support
	listOffsets int16
	metadata    int16
}

// Conversation is the state that the rules need for one session, mainly the versions that the broker reported in
// ApiVersions. Only the session's event loop may use it.
type Conversation struct {
	rules *Rules
	// latest are the rules for addresses in responses, and for replicas: see Advertise.
	latest *Rules
	broker brokerVersions
	plan   pendingupload.Plan
	// refused lists up to maxScratch nodes that had an address that refuses connections, in the last Metadata response or since.
	// The later responses count because a client may read its metadata on another connection.
	// It is nil until there is such a node. A slice would make Conversation incomparable.
	refused *[]int32
	// scratch is nil, or shared with other conversations of the goroutine.
	scratch *Scratch
}

// NewConversation returns the state of a new session. rules must not change afterwards.
func NewConversation(rules *Rules) Conversation {
	return Conversation{rules: rules, latest: rules}
}

// Advertise makes later responses use the Addresses, Unmapped, Nodes and replica mode of other rules, which must
// not change afterwards. The old and the new rules must both have Addresses, or both lack it. All other settings
// stay, because the client has already learned them from ApiVersions.
func (v *Conversation) Advertise(rules *Rules) { v.latest = rules }

// Use makes the conversation use scratch, which must outlive the conversation.
func (v *Conversation) Use(scratch *Scratch) { v.scratch = scratch }

// Support returns what is known of the session's broker.
func (v *Conversation) Support() Support { return v.broker.support }

// MetadataVersion returns the highest version of Metadata that the session's broker has, or 0 if that is unknown.
func (v *Conversation) MetadataVersion() int16 { return v.broker.metadata }

// Request decides from the API key and version alone how a request and its response are treated. The only error is
// ErrUnrewritable. The caller must then close the session, as a broker without that version would.
func (v *Conversation) Request(key, version int16) (request, response Treatment, err error) {
	switch key {
	case codec.KeyApiVersions:
		if v.rules.PendingUpload == PendingUploadOff && v.rules.Addresses == nil {
			return Opaque, Opaque, nil
		}
		return Opaque, Hold, nil
	case codec.KeyListOffsets:
		return v.listOffsetsTreatment(version), Opaque, nil
	}
	b := addressAPIOf(key)
	switch {
	case v.rules.Addresses == nil || b == nil || version < b.firstWith:
		return Opaque, Opaque, nil
	case b.rewrites(version) && b.stream != nil:
		return Opaque, Walk, nil
	case b.rewrites(version):
		return Opaque, Front, nil
	default:
		return Opaque, Opaque, fmt.Errorf("%s v%d: %w", codec.KeyName(key), version, ErrUnrewritable)
	}
}

// listOffsetsTreatment says which ListOffsets requests must be looked into.
func (v *Conversation) listOffsetsTreatment(version int16) Treatment {
	switch {
	case v.rules.PendingUpload == PendingUploadOff, version > codec.ListOffsetsPendingUpload:
		return Opaque
	case v.rules.Uploads != nil && version >= codec.ListOffsetsTiered &&
		(v.broker.support == SupportMetadataTopic || v.broker.support == SupportUnknown):
		return Hold
	case version < codec.ListOffsetsTimeout:
		return Opaque
	case v.broker.support != SupportUnknown && !v.rules.Synthesises(v.broker.support),
		version < codec.ListOffsetsPendingUpload && version <= v.broker.listOffsets:
		return Opaque
	}
	return Hold
}

// FromReplica reports whether a replica sent a ListOffsets request of version 6 or later. head holds the request's
// first bytes, at least RequestFixedLen. The only error is codec.ErrShort, which means that more bytes are needed.
func FromReplica(head []byte) (bool, error) {
	size := codec.SizeLen + int64(codec.Size(head))
	head = head[:min(int64(len(head)), size)]
	_, body, err := codec.RequestBody(head, codec.Flexible)
	switch {
	case err == nil && len(head) >= body+4:
		return int32(binary.BigEndian.Uint32(head[body:])) >= 0, nil
	case int64(len(head)) < size && len(head) < codec.MaxRequestHead:
		return false, codec.ErrShort
	}
	return false, nil
}

// Step is what must be done about a ListOffsets request that was collected.
type Step uint8

const (
	// Forward means that the request goes to the broker.
	Forward Step = iota
	// NeedVersions means that the caller must request ApiVersions from the broker first, and then repeat the call.
	NeedVersions
	// LookUp means that the caller must run the returned machine, which builds the response from lookups.
	LookUp
)

// PendingUploadDone takes the report of a machine that is Done. A client usually requests the same partitions
// again. So if two lookups were enough for all of them, the next request begins with two lookups.
func (v *Conversation) PendingUploadDone(r pendingupload.Report) {
	v.plan = pendingupload.AllFour
	if r.Open == 0 {
		v.plan = pendingupload.TwoFirst
	}
}

// ListOffsets decides what to do with a complete ListOffsets request for which Request returned Hold. It may
// change frame in place. With Forward, the returned slice shares frame's array and goes to the broker. With
// NeedVersions, the slice is frame, unchanged. With LookUp, the returned machine keeps its own copy of the request.
// Replicas are treated like other clients.
func (v *Conversation) ListOffsets(frame []byte) (Step, []byte, *pendingupload.Machine, error) {
	version := codec.RequestVersion(frame)
	if v.listOffsetsTreatment(version) == Opaque {
		return Forward, frame, nil, nil
	}
	if v.broker.support == SupportUnknown {
		return NeedVersions, frame, nil, nil
	}
	r, err := pendingupload.ParseRequest(frame)
	if err != nil {
		return Forward, frame, nil, err
	}
	if v.broker.support == SupportMetadataTopic && r.WantsTiered() || r.PendingUpload > 0 && version >= codec.ListOffsetsPendingUpload {
		m, err := pendingupload.New(r, min(v.broker.listOffsets, codec.ListOffsetsTimeout), v.plan)
		return LookUp, nil, m, err
	}
	if version > v.broker.listOffsets {
		frame = r.Lower(v.broker.listOffsets)
	}
	return Forward, frame, nil, nil
}

// Stream returns a Stream that rewrites one response for which Request returned Walk. A response that has already
// arrived completely can go to Response instead, which needs no padding.
func (v *Conversation) Stream(key, version int16) *Stream {
	s := v.stream(key, version)
	return &s
}

func (v *Conversation) stream(key, version int16) Stream {
	return Stream{layout: addressAPIOf(key).stream, version: version, rules: v.latest, scratch: v.scratch}
}

// Response changes a complete response whose treatment is not Opaque. The result is either frame itself, possibly
// changed in place, or another slice. If that slice has at most SharedResult bytes, the next call overwrites it.
// unmapped lists the nodes that have no address at the proxy. After an error the response must not reach the
// client, because it could not be parsed.
func (v *Conversation) Response(key, version int16, frame []byte) (out []byte, unmapped []int32, err error) {
	if key == codec.KeyApiVersions {
		out, err = v.apiVersions(version, frame)
		return out, nil, err
	}
	if addressAPIOf(key).stream == nil {
		return v.Front(key, version, frame, 0)
	}
	a := v.scratch.begin(v.latest)
	a.stream = v.stream(key, version)
	if out, err = a.stream.whole(frame, a); err != nil {
		return nil, nil, fmt.Errorf("%s v%d response: %w", codec.KeyName(key), version, err)
	}
	return out, a.unmapped, nil
}

// Front changes a response for which Request returned Front. front holds the first bytes of the frame, at least
// ResponseFixedLen, and more is the number of bytes that follow. The result replaces front, and its size field
// covers the whole frame. The remaining bytes pass unchanged.
//
// If front ends before the last address does, the error is codec.ErrShort, not wrapped. Each call parses from the
// start, so call again only when front has doubled or holds the whole frame. Other results and errors are those of
// Response. FindCoordinator also fails if the client must connect again to learn its coordinator's address.
// Metadata and DescribeCluster fail if they are from another cluster: see Nodes.
//
// In Metadata the brokers come before the topics, so front stays small however many partitions there are. The other
// responses with this treatment have addresses at their end or in every element, so front must hold the whole
// response. Their size is in proportion to the request or to the list of brokers.
func (v *Conversation) Front(key, version int16, front []byte, more int64) (out []byte, unmapped []int32, err error) {
	b := addressAPIOf(key)
	enc := codec.EncodingOf(version, b.firstFlexible)
	a := v.scratch.begin(v.latest)
	if v.refused != nil {
		a.stale = *v.refused
	}
	list := v.scratch.list(key, version)
	known := list.repeat(a, version, front)
	c := &a.cursor
	if !known {
		*c = codec.NewFrontCursor(front, more, enc)
		defer func() { *c = codec.Cursor{} }() // front may be large
		c.Skip(codec.ResponseFixedLen)
		c.Tags()
		b.edits(version, c, a)
	}
	switch {
	case errors.Is(c.Err(), codec.ErrShort):
		return nil, nil, codec.ErrShort
	case c.Err() != nil:
		return nil, nil, fmt.Errorf("%s v%d response: %w", codec.KeyName(key), version, c.Err())
	}
	if key != codec.KeyMetadata && key != codec.KeyDescribeCluster {
		a.observe()
	} else if err := a.observeBrokers(); err != nil {
		return nil, nil, err
	}
	if a.outdated {
		return nil, nil, outdatedError{}
	}
	v.noteRefused(key, a.refused)
	if out, err = a.apply(front); err != nil {
		return nil, nil, fmt.Errorf("%s v%d response: %w", codec.KeyName(key), version, err)
	}
	if !known {
		list.keep(a, version, front, c.Off(), out)
	}
	return out, a.unmapped, nil
}

// noteRefused updates Conversation.refused. A broker list has each node once and may be long, so it is not searched.
func (v *Conversation) noteRefused(key int16, nodes []int32) {
	if v.refused == nil {
		if len(nodes) == 0 {
			return
		}
		v.refused = new([]int32)
	}
	known := v.refused
	if key == codec.KeyMetadata {
		*known = append((*known)[:0], nodes[:min(len(nodes), maxScratch)]...)
		return
	}
	for _, nodeID := range nodes {
		if len(*known) < maxScratch && !slices.Contains(*known, nodeID) {
			*known = append(*known, nodeID)
		}
	}
}
