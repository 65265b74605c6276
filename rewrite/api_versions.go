// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"encoding/binary"
	"fmt"

	"tiergate/codec"
)

// Support says whether and how a session can serve timestamp -6, according to its broker's ApiVersions response.
type Support uint8

const (
	// SupportUnknown means that the broker has not yet sent an ApiVersions response on this connection.
	SupportUnknown Support = iota
	// SupportSynthesised means that the highest version of ListOffsets is 9 or 10 (Kafka 3.9 to 4.1).
	SupportSynthesised
	// SupportNative means that the broker has ListOffsets version 11 (Kafka 4.2 and later).
	SupportNative
	// SupportNone means that the highest version of ListOffsets is below 9 (Kafka 3.8 and earlier). Such a broker
	// lacks timestamp -5, from which the response to -6 is derived.
	SupportNone
	// SupportMetadataTopic means that the highest version of ListOffsets is 8 (Kafka 3.6 to 3.8), and that the
	// proxy reads the uploaded offsets from the topic __remote_log_metadata.
	SupportMetadataTopic
)

// String returns the name that logs and metrics use.
func (s Support) String() string {
	switch s {
	case SupportSynthesised:
		return "synthesised"
	case SupportNative:
		return "native"
	case SupportNone:
		return "none"
	case SupportMetadataTopic:
		return "metadata_topic"
	case SupportUnknown:
		return "unknown"
	}
	return "unknown"
}

// versionRow is one API of an ApiVersions response.
type versionRow struct {
	key, min, max int16
	// from and to are the offsets of the whole row in the frame.
	from, to int
}

// apiVersionRows parses a complete ApiVersions response of the requested version. ok is false for an error
// response, which must not be read further: error 35 is encoded as version 0, whichever version was requested
// (KIP-511).
func apiVersionRows(version int16, frame []byte) (rows []versionRow, lenOff int, ok bool, err error) {
	c := codec.NewCursor(frame, codec.EncodingOf(version, codec.ApiVersionsFlexible))
	c.Skip(codec.ResponseFixedLen)
	if c.Int16() != 0 {
		return nil, 0, false, nil
	}
	lenOff = c.Off()
	n := c.ArrayLen(6)
	for i := 0; i < n && c.Err() == nil; i++ {
		r := versionRow{from: c.Off()}
		r.key = c.Int16()
		r.min = c.Int16()
		r.max = c.Int16()
		c.Tags()
		r.to = c.Off()
		rows = append(rows, r)
	}
	if c.Err() != nil {
		return nil, 0, false, fmt.Errorf("api versions v%d: %w", version, c.Err())
	}
	return rows, lenOff, true, nil
}

// SupportOf says what sessions can do about -6 with a broker that offers these versions.
func (r *Rules) SupportOf(b codec.BrokerVersions) Support {
	highest, epochs := b.ListOffsets.Highest, b.OffsetForLeaderEpoch.Has(codec.OffsetForLeaderEpochLookup)
	switch {
	case highest >= codec.ListOffsetsPendingUpload:
		return SupportNative
	case highest >= codec.ListOffsetsTiered && epochs:
		return SupportSynthesised
	case highest == codec.ListOffsetsLocal && epochs && b.Metadata.Has(codec.MetadataTopicIDs) && r.Uploads != nil:
		return SupportMetadataTopic
	}
	return SupportNone
}

// Synthesises is true when sessions with such a broker answer -6 in its place.
func (r *Rules) Synthesises(s Support) bool {
	switch s {
	case SupportSynthesised, SupportMetadataTopic:
		return r.PendingUpload != PendingUploadOff
	case SupportNative:
		return r.PendingUpload == PendingUploadAlways
	case SupportUnknown, SupportNone:
	}
	return false
}

// Serves says how -6 is served in sessions with such a broker: "by broker", "by tiergate", "off" or "unsupported".
// It returns "unknown" until the broker's versions are known.
func (r *Rules) Serves(s Support) string {
	switch {
	case r.Synthesises(s):
		return "by tiergate"
	case s == SupportNative:
		return "by broker"
	case r.PendingUpload == PendingUploadOff:
		return "off"
	case s == SupportUnknown:
		return "unknown"
	}
	return "unsupported"
}

// Learn reads an ApiVersions response that the proxy itself requested. After an error response, the broker counts
// as supporting none of the lookups on this connection.
func (v *Conversation) Learn(version int16, frame []byte) error {
	rows, _, ok, err := apiVersionRows(version, frame)
	if err != nil {
		return err
	}
	if !ok {
		rows = nil
	}
	v.learn(rows)
	return nil
}

// learn records the versions from the rows of a successful response.
func (v *Conversation) learn(rows []versionRow) {
	offers := codec.NoVersions()
	for _, r := range rows {
		offers.Add(r.key, r.min, r.max)
	}
	v.broker = brokerVersions{support: v.rules.SupportOf(offers), listOffsets: max(0, offers.ListOffsets.Highest)}
	v.broker.metadata = max(0, offers.Metadata.Highest)
}

// apiVersions changes an ApiVersions response on its way to the client. Version numbers have a fixed width, so they
// are raised or capped in place. If an API has no version left, its row is removed, and the result is a new slice.
func (v *Conversation) apiVersions(version int16, frame []byte) ([]byte, error) {
	rows, lenOff, ok, err := apiVersionRows(version, frame)
	if err != nil || !ok {
		return frame, err
	}
	v.learn(rows)
	var cut []codec.Edit
	for _, r := range rows {
		top, keep := v.offered(r)
		switch {
		case !keep:
			cut = append(cut, codec.Edit{From: r.from, To: r.to})
		case top != r.max:
			binary.BigEndian.PutUint16(frame[r.from+4:], uint16(top))
		}
	}
	if len(cut) == 0 {
		return frame, nil
	}
	enc := codec.EncodingOf(version, codec.ApiVersionsFlexible)
	count := codec.Edit{From: lenOff, To: rows[0].from, With: codec.AppendArrayLen(nil, enc, len(rows)-len(cut))}
	return codec.ApplyEdits(nil, frame, append([]codec.Edit{count}, cut...)), nil
}

// offered returns the highest version of an API that is advertised to clients, and whether the API's row stays. The
// lowest version never changes, because old versions of librdkafka use it to detect features.
func (v *Conversation) offered(r versionRow) (top int16, keep bool) {
	if r.key == codec.KeyListOffsets {
		if v.makesPendingUpload() {
			return codec.ListOffsetsPendingUpload, true
		}
		return r.max, true
	}
	b := addressAPIOf(r.key)
	if v.rules.Addresses == nil || b == nil || r.max <= b.known {
		return r.max, true
	}
	return b.known, b.known >= r.min
}

// makesPendingUpload says whether tiergate adds -6 to a broker without it. That must not depend on whether the uploads
// are known yet: a client keeps the versions for as long as it is connected, but it retries OFFSET_NOT_AVAILABLE.
func (v *Conversation) makesPendingUpload() bool {
	return v.broker.support != SupportNative && v.rules.Synthesises(v.broker.support)
}
