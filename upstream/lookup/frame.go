// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// ErrLongString is a message that Kafka could not read. kmsg reads such a string from a flexible message, but returns
// nil instead of writing it. So a message with a peer's strings must be encoded by RequestFrame or ResponseFrame.
var ErrLongString = errors.New("a name or another string is longer than Kafka's limit of 32,767 bytes")

// RequestFrame returns the frame of a request, with the correlation id 0.
func RequestFrame(formatter *kmsg.RequestFormatter, req kmsg.Request) ([]byte, error) {
	frame := formatter.AppendRequest(nil, req, 0)
	if frame == nil {
		return nil, fmt.Errorf("%s v%d request: %w", codec.KeyName(req.Key()), req.GetVersion(), ErrLongString)
	}
	return frame, nil
}

// ResponseFrame returns the frame of a response, with the correlation id 0. header is the encoding of its header.
func ResponseFrame(resp kmsg.Response, header codec.Encoding) ([]byte, error) {
	frame := resp.AppendTo(codec.AppendNoTags(make([]byte, codec.ResponseFixedLen), header))
	if frame == nil {
		return nil, fmt.Errorf("%s v%d response: %w", codec.KeyName(resp.Key()), resp.GetVersion(), ErrLongString)
	}
	codec.PutSize(frame)
	return frame, nil
}
