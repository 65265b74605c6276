// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/internal/input/parse"
	"tiergate/upstream/lookup"
)

// Keep is the value of --keep-local: a size or a time. The zero value keeps nothing.
type Keep struct {
	bytes int64
	time  time.Duration
}

// UnmarshalText wants a unit, since a bare number could be either.
func (k *Keep) UnmarshalText(text []byte) error {
	value := strings.TrimSpace(string(text))
	bytes, sizeErr := parse.Size(value)
	span, timeErr := parse.Duration(value)
	switch _, bare := strconv.ParseFloat(value, 64); {
	case value == "0":
		*k = Keep{}
	case bare != nil && sizeErr == nil && bytes >= 0:
		*k = Keep{bytes: bytes}
	case timeErr == nil && span >= 0 && !strings.HasSuffix(value, "M"):
		*k = Keep{time: span}
	default:
		return fmt.Errorf("invalid value %q: want a size such as 10GiB, or a time such as 6h", text)
	}
	return nil
}

// lower moves the starts of one leader's partitions down to the first offset that is to stay local. A start that
// cannot be looked up becomes unknown.
func (k Keep) lower(ctx context.Context, leader kmsg.Requestor, all []*candidate) {
	for _, c := range all {
		local := c.LeaderEnd - c.LocalStart
		if k.bytes > 0 && c.LeaderBytes > 0 {
			kept := math.Ceil(min(float64(k.bytes)/float64(c.LeaderBytes), 1) * float64(local))
			c.Pending = min(c.Pending, c.LeaderEnd-int64(kept))
		}
	}
	if k.time == 0 {
		return
	}
	since := max(time.Now().Add(-k.time).UnixMilli(), 0)
	for some := range slices.Chunk(all, timestampsPerRequest) {
		offsets, err := lookup.ListOffsets(ctx, leader, lookup.Consumer, lookup.Rows(partitionsOf(some), since))
		for i, c := range some {
			switch {
			case err != nil || offsets[i].Err != nil:
				c.Pending = placement.Unknown
			case offsets[i].Offset >= 0: // else all records are older
				c.Pending = min(c.Pending, offsets[i].Offset)
			}
		}
	}
}

// timestampsPerRequest bounds the searches of one request. Each can take a place in the queue of the leader's remote
// reads, which has 100 (remote.log.reader.max.pending.tasks) and serves its consumers too.
const timestampsPerRequest = 20
