// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// A frame is a four-byte size followed by that many bytes. In this package and its users, "frame" includes the
// size, which is frame[0:4]. A request's key, version and correlation id are at offsets 4, 6 and 8. A response's
// correlation id is at offset 4.
const (
	// SizeLen is the length of the size field.
	SizeLen = 4
	// RequestFixedLen is the length of the part of a request that every version of
	// every API has: size, key, version, correlation id.
	RequestFixedLen = 12
	// ResponseFixedLen is the same for responses: size and correlation id.
	ResponseFixedLen = 8
)

// Size returns what the size field of a frame says, without the field itself.
func Size(frame []byte) int32 { return int32(binary.BigEndian.Uint32(frame)) }

// PutSize sets the size field of frame from the frame's length.
func PutSize(frame []byte) { binary.BigEndian.PutUint32(frame, uint32(len(frame)-SizeLen)) }

// RequestKey returns the API key of a request of at least RequestFixedLen bytes.
func RequestKey(frame []byte) int16 { return int16(binary.BigEndian.Uint16(frame[4:])) }

// RequestVersion returns the API version of a request.
func RequestVersion(frame []byte) int16 { return int16(binary.BigEndian.Uint16(frame[6:])) }

// PutRequestVersion replaces the API version of a request.
func PutRequestVersion(frame []byte, version int16) {
	binary.BigEndian.PutUint16(frame[6:], uint16(version))
}

// RequestCorrelationID returns the correlation id of a request.
func RequestCorrelationID(frame []byte) int32 { return int32(binary.BigEndian.Uint32(frame[8:])) }

// PutRequestCorrelationID replaces the correlation id of a request.
func PutRequestCorrelationID(frame []byte, id int32) {
	binary.BigEndian.PutUint32(frame[8:], uint32(id))
}

// ResponseCorrelationID returns the correlation id of a response of at least
// ResponseFixedLen bytes.
func ResponseCorrelationID(frame []byte) int32 { return int32(binary.BigEndian.Uint32(frame[4:])) }

// PutResponseCorrelationID replaces the correlation id of a response.
func PutResponseCorrelationID(frame []byte, id int32) {
	binary.BigEndian.PutUint32(frame[4:], uint32(id))
}

// RequestBody walks the rest of a request header and returns the client id (nil for
// null, pointing into frame) and the offset at which the body starts. enc is the
// encoding of the request version: flexible versions have header version 2, which
// ends in a tag section. The client id is an int16-length string in both.
//
// Source: KIP-482 and RequestHeader.json ("ClientId ... flexibleVersions: none").
func RequestBody(frame []byte, enc Encoding) (clientID []byte, off int, err error) {
	c := NewCursor(frame, Classic)
	c.Skip(RequestFixedLen)
	clientID = c.String()
	c.enc = enc
	c.Tags()
	return clientID, c.Off(), c.Err()
}

// ClientNames returns the client id of a request and, for ApiVersions 3 and later, the name and version of the
// client's software. The slices point into frame. A slice is nil if the request lacks that field, or if frame ends
// before the field does.
//
// Source: ApiVersionsRequest.json and KIP-511.
func ClientNames(frame []byte) (clientID, software, version []byte) {
	if RequestKey(frame) != KeyApiVersions || RequestVersion(frame) < ApiVersionsFlexible {
		clientID, _, _ = RequestBody(frame, Classic)
		return clientID, nil, nil
	}
	clientID, off, err := RequestBody(frame, Flexible)
	if err != nil {
		return clientID, nil, nil
	}
	c := NewCursor(frame[off:], Flexible)
	return clientID, c.String(), c.String()
}

// ResponseBody returns the offset at which the body of a response starts. Flexible
// responses have header version 1, which ends in a tag section; ApiVersions is the
// exception (its header is always version 0, so that any client can read it): pass
// Classic for it.
//
// Source: ApiVersionsResponse.json and KIP-511.
func ResponseBody(frame []byte, enc Encoding) (off int, err error) {
	c := NewCursor(frame, enc)
	c.Skip(ResponseFixedLen)
	c.Tags()
	return c.Off(), c.Err()
}

// Limits bound what the size field of a frame may say, in bytes, without the field.
type Limits struct {
	// Min is the least a frame can hold: 8 for requests, 4 for responses.
	Min int32
	// Max is the most that is let through.
	Max int32
}

// These are the errors for an invalid size field. Callers must be able to tell them apart, because they determine
// the session's close reason, which is a metric label.
var (
	// ErrFrameTooLarge is a size above Limits.Max.
	ErrFrameTooLarge = errors.New("frame too large")
	// ErrFrameImpossible is a size that no Kafka message has.
	ErrFrameImpossible = errors.New("impossible frame size")
	// ErrTLSBytes is a TLS record where a frame should start.
	ErrTLSBytes = errors.New("TLS bytes on a plaintext port")
	// ErrHTTPBytes is an HTTP request where a frame should start.
	ErrHTTPBytes = errors.New("HTTP request on a Kafka port")
	// ErrProxyHeader is a header of the PROXY protocol where a frame should start.
	ErrProxyHeader = errors.New("PROXY protocol header on a listener without proxy_protocol")
)

// Check returns nil for a size field (of at least SizeLen bytes) that is within the
// limits.
func (l Limits) Check(size []byte) error {
	switch n := Size(size); {
	case n < l.Min:
		return fmt.Errorf("%w: %d bytes, at least %d are needed", ErrFrameImpossible, n, l.Min)
	case n > l.Max:
		return fmt.Errorf("%w: %d bytes, the limit is %d", ErrFrameTooLarge, n, l.Max)
	}
	return nil
}

// ForeignBytes returns an error if the first bytes of a connection look like another protocol, and names that
// protocol. It recognises HTTP, the PROXY protocol, and TLS handshake (0x16) and alert (0x15) records. Read as a
// frame size, the TLS records would mean 352 and 336 MiB, and version 2 of the PROXY protocol 209 MiB. first must
// hold at least SizeLen bytes.
func ForeignBytes(first []byte) error {
	first = first[:SizeLen]
	if (first[0] == 0x16 || first[0] == 0x15) && first[1] == 0x03 && first[2] <= 0x04 {
		return fmt.Errorf("%w: the first bytes are %x", ErrTLSBytes, first)
	}
	switch string(first) {
	case "GET ", "POST", "HEAD", "PUT ", "HTTP", "PRI ":
		return fmt.Errorf("%w: the first bytes are %q", ErrHTTPBytes, first)
	case "PROX", "\r\n\r\n":
		return fmt.Errorf("%w: the first bytes are %q", ErrProxyHeader, first)
	}
	return nil
}

// Edit replaces frame[From:To] by With.
type Edit struct {
	From, To int
	With     []byte
}

// ApplyEdits appends the edited frame to dst, adjusts its size field, and returns the extended slice. The edits
// must be in ascending order and must not overlap, and dst must not overlap frame. Without edits, the frame is
// copied unchanged. frame may be only the first part of a frame, as long as it covers all edits.
func ApplyEdits(dst, frame []byte, edits []Edit) []byte {
	start, from, size := len(dst), 0, len(frame)
	for _, e := range edits {
		size += len(e.With) - (e.To - e.From)
	}
	dst = slices.Grow(dst, size)
	for _, e := range edits {
		dst = append(dst, frame[from:e.From]...)
		dst = append(dst, e.With...)
		from = e.To
	}
	dst = append(dst, frame[from:]...)
	binary.BigEndian.PutUint32(dst[start:], uint32(Size(frame))+uint32(size-len(frame)))
	return dst
}
