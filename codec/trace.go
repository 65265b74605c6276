// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// KeyName returns Kafka's name of an API key, or "unknown": a closed set, fit for a
// metric label.
func KeyName(key int16) string {
	if name := kmsg.NameForKey(key); name != "Unknown" {
		return name
	}
	return "unknown"
}

// maxTracedClientID is how many bytes of a client id a trace shows.
const maxTracedClientID = 64

// AppendRequestTrace appends one line about a request, without a line end, and returns the
// extended slice:
//
//	request api=ListOffsets key=2 version=11 correlation_id=7 bytes=133 client_id="consumer-1"
//
// The fields and their order are stable. bytes is the length of the frame with its size
// field. client_id is null without quotes if it is null, and is left out if head ends
// before it does; of a long one the first 64 bytes are shown. Nothing that follows the client id
// is ever shown. head holds the first bytes of the frame, at least RequestFixedLen.
func AppendRequestTrace(dst, head []byte) []byte {
	dst = appendTrace(dst, "request", RequestKey(head), RequestVersion(head), RequestCorrelationID(head), head)
	clientID, _, err := RequestBody(head, Classic)
	switch {
	case err != nil:
		return dst
	case clientID == nil:
		return append(dst, " client_id=null"...)
	}
	return strconv.AppendQuote(append(dst, " client_id="...), string(clientID[:min(len(clientID), maxTracedClientID)]))
}

// AppendResponseTrace is AppendRequestTrace for a response, which has no client id. Key and version
// are those of its request. head holds at least ResponseFixedLen bytes.
func AppendResponseTrace(dst []byte, key, version int16, head []byte) []byte {
	return appendTrace(dst, "response", key, version, ResponseCorrelationID(head), head)
}

func appendTrace(dst []byte, direction string, key, version int16, correlationID int32, head []byte) []byte {
	dst = append(append(append(dst, direction...), " api="...), KeyName(key)...)
	for _, field := range []struct {
		name  string
		value int64
	}{
		{" key=", int64(key)},
		{" version=", int64(version)},
		{" correlation_id=", int64(correlationID)},
		{" bytes=", SizeLen + int64(Size(head))},
	} {
		dst = strconv.AppendInt(append(dst, field.name...), field.value, 10)
	}
	return dst
}
