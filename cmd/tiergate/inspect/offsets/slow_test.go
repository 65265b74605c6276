// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/monitor"
)

// slowLeader is a simulated leader of orders-0, which takes that long for each response.
type slowLeader time.Duration

func (l slowLeader) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	select {
	case <-time.After(time.Duration(l)):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if req.Key() == codec.KeyApiVersions {
		return &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: codec.KeyListOffsets, MaxVersion: codec.ListOffsetsPendingUpload}}}, nil
	}
	return &kmsg.ListOffsetsResponse{Version: req.GetVersion(), Topics: []kmsg.ListOffsetsResponseTopic{
		{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 400}}},
	}}, nil
}

func TestCheckWaitsForASlowLeaderButNotForASilentOne(t *testing.T) {
	for latency, want := range map[time.Duration]error{9 * time.Second: nil, time.Hour: context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			options := Options{Check: true, Timeout: 24 * time.Hour}
			rows := []*partitionRow{row("orders", 0, 0)}
			err := source{stepTime: options.roundTime()}.readColumns(t.Context(), monitor.NewReader(slowLeader(latency), nil, nil), rows)
			if !errors.Is(err, want) || err == nil && rows[0].cells[columnEnd].offset != 400 {
				t.Errorf("responses after %v: error %v, want %v; the row is %q", latency, err, want, rows[0].line())
			}
		})
	}
}
