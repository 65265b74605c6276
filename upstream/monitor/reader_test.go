// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// native simulates a broker that serves -6, and names one topic in every response.
type native struct{ topic string }

func (b *native) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == codec.KeyApiVersions {
		return &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{
			{ApiKey: codec.KeyListOffsets, MaxVersion: codec.ListOffsetsPendingUpload},
		}}, nil
	}
	return &kmsg.ListOffsetsResponse{Version: req.GetVersion(), Topics: []kmsg.ListOffsetsResponseTopic{
		{Topic: b.topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 400}}},
	}}, nil
}

// The requested names come from a broker too, in its Metadata response.
func TestLongNameFailsOneRead(t *testing.T) {
	long := strings.Repeat("t", 1<<15)
	broker := &native{}
	reader := NewReader(broker, nil, nil)
	for _, step := range []struct {
		requested, returned string
		want                error
	}{{long, "t", lookup.ErrLongString}, {"t", long, lookup.ErrLongString}, {"t", "t", nil}} {
		broker.topic = step.returned
		got, err := reader.Read(t.Context(), []lookup.Partition{{Topic: step.requested}}, codec.EarliestPendingUploadTimestamp)
		if !errors.Is(err, step.want) || err == nil && got[0].Offset != 400 {
			t.Errorf("names of %d and %d bytes: got %v and %v, want %v", len(step.requested), len(step.returned), got, err, step.want)
		}
	}
}
