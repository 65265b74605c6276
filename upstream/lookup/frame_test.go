// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

func TestFramesUpToTheLongestString(t *testing.T) {
	for length, want := range map[int]error{math.MaxInt16: nil, math.MaxInt16 + 1: ErrLongString} {
		name := strings.Repeat("t", length)
		req := MetadataRequest([]string{name})
		req.Version = codec.MetadataTopicIDs
		resp := &kmsg.MetadataResponse{Version: req.Version, Topics: []kmsg.MetadataResponseTopic{{Topic: &name}}}
		check := func(frame []byte, err error) {
			t.Helper()
			if !errors.Is(err, want) || err == nil && int(codec.Size(frame)) != len(frame)-codec.SizeLen {
				t.Errorf("a name of %d bytes: got a frame of %d bytes and %v, want %v", length, len(frame), err, want)
			}
		}
		check(RequestFrame(kmsg.NewRequestFormatter(), req))
		check(ResponseFrame(resp, codec.Flexible))
	}
}

// recording keeps the last request, and responds with an empty response.
type recording struct{ last kmsg.Request }

func (r *recording) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	r.last = req
	return req.ResponseKind(), nil
}

// The default of kmsg has changed between its releases.
func TestListOffsetsHasItsOwnTimeout(t *testing.T) {
	var broker recording
	if _, err := ListOffsets(t.Context(), &broker, Consumer, nil); err != nil {
		t.Fatal(err)
	}
	if got := broker.last.(*kmsg.ListOffsetsRequest).TimeoutMillis; got != 30_000 {
		t.Errorf("the timeout is %d ms, want 30000", got)
	}
}
