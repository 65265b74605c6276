// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"fmt"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/rewrite/listoffsets"
	"tiergate/rewrite/pendingupload"
)

// This file serves -6 to clients that lack version 11 of ListOffsets (Rules.AnyListOffsetsVersion). Their request is
// converted to version 11 and then handled like any other. Its response is converted back.

// collectsForConversion reports whether the ListOffsets request that begins with head must be collected, because it may
// need conversion. Most requests arrive in one read, and pass unchanged like any other.
func (s *session) collectsForConversion(version int16, head []byte) bool {
	if !s.mayConvert(version) {
		return false
	}
	size := codec.SizeLen + int64(codec.Size(head))
	if size <= int64(len(head)) {
		_, needed := listoffsets.NeedsConversion(head[:size])
		return needed
	}
	// A request that is too large to be collected may pass if the broker refuses the timestamps that its version lacks.
	// Kafka 3.6 to 3.8 would take them for times.
	support := s.conversation.Support()
	return support != rewrite.SupportSynthesised && support != rewrite.SupportNative || s.requests.mayCollect(size) == nil
}

// mayConvert reports whether ListOffsets requests of a version are converted if they need it.
func (s *session) mayConvert(version int16) bool {
	return s.advertised.Rules.AnyListOffsetsVersion && listoffsets.Convertible(version) &&
		s.endpoint.Rules.PendingUpload != rewrite.PendingUploadOff && s.conversation.Support() != rewrite.SupportNone
}

// convertListOffsets is listOffsets for a request for which mayConvert is true.
func (s *session) convertListOffsets(frame []byte) ([]byte, error) {
	if len(frame) <= largeFrame {
		// As in serveListOffsets, most requests need no closure.
		var c conversion
		if err := c.convert(s, frame); err != nil {
			return nil, err
		}
		return c.start(s, frame)
	}
	var c conversion
	return s.work(&s.requests, len(frame), func() error { return c.convert(s, frame) }, func() ([]byte, error) { return c.start(s, frame) })
}

// conversion is what becomes of a request for which mayConvert is true.
type conversion struct {
	// needed is true if the request has a timestamp that its version lacks.
	needed bool
	// converted is the request at version 11. It is nil as long as the broker's versions are unknown.
	converted []byte
}

// convert converts the request if that is needed and possible. It may run off the loop.
func (c *conversion) convert(s *session, frame []byte) error {
	var r listoffsets.Request
	r, c.needed = listoffsets.NeedsConversion(frame)
	if !c.needed || s.conversation.Support() == rewrite.SupportUnknown {
		return nil
	}
	// The request grows, and must stay within the limits for a client that sends version 11 itself.
	if err := s.requests.mayCollect(int64(r.ConvertedLen())); err != nil {
		return fmt.Errorf("list offsets request, converted to version 11: %w", err)
	}
	c.converted = r.Convert()
	return nil
}

// start does what convert has decided. What it returns goes to the broker.
func (c *conversion) start(s *session, frame []byte) ([]byte, error) {
	version := codec.RequestVersion(frame)
	switch {
	case !c.needed:
		return s.serveListOffsets(frame, version)
	case c.converted == nil:
		return nil, startVersionsLookup(s, frame)
	}
	return s.serveListOffsets(c.converted, version)
}

// relayedLookup is a converted request that the broker serves itself. It counts as a lookup, so that its response is
// collected, and later requests wait for it. It is the client's own request, so no timeout of tiergate applies.
type relayedLookup struct {
	lookupState
	// correlationID and version are those of the client's request.
	correlationID int32
	version       int16
}

func startRelayedLookup(s *session, converted []byte, version int16) {
	s.beginLookup(&relayedLookup{correlationID: codec.RequestCorrelationID(converted), version: version})
	s.lookups.send(s, pendingupload.Lookup{Key: codec.KeyListOffsets, Version: codec.RequestVersion(converted), Frame: converted, Patient: true})
}

func (l *relayedLookup) response(s *session, _ exchange, frame []byte) ([]byte, error) {
	codec.PutResponseCorrelationID(frame, l.correlationID)
	return s.convertResponse(l.version, frame)
}

// convertResponse ends the lookup with a response that must be converted to the client's version. What it returns
// goes to the client.
func (s *session) convertResponse(version int16, response []byte) ([]byte, error) {
	var converted []byte
	return s.work(&s.responses, len(response), func() (err error) {
		converted, err = listoffsets.ConvertResponse(response, version)
		return err
	}, func() ([]byte, error) { return s.endListOffsets(version, converted), nil })
}

// suggestConversion logs the first request of a client for -6 at a version that lacks it. It uses only the bytes that
// have arrived, because requests must not wait for a log line.
func (s *session) suggestConversion(version int16, head []byte) {
	rules, suggested := s.advertised.Rules, s.loop.server.metrics.lookups.conversionSuggested
	if rules.AnyListOffsetsVersion || rules.PendingUpload == rewrite.PendingUploadOff || !listoffsets.Convertible(version) {
		return
	}
	if suggested.Load() || !listoffsets.WantsPendingUpload(head) || suggested.Swap(true) {
		return
	}
	s.loop.server.log.Warn("a client requested -6 (earliest pending upload) with a ListOffsets version below 11, which no broker supports; "+
		"to serve such clients, remove any_list_offsets_version: false from the configuration",
		"listener", s.endpoint.Listener, "client", s.peer.String(), "client_id", s.names.clientID, "version", version)
}
