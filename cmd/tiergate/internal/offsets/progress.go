// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/internal/lookup"
	"tiergate/internal/upload"
)

// offsets returns the offsets that decide how far the partition is uploaded. ok is false if any of them is missing.
func (r *partitionRow) offsets() (o upload.Offsets, ok bool) {
	start := r.cells[columnLogStart]
	tiered := r.cells[columnLatestTiered]
	from := r.cells[columnPendingUpload]
	end := r.cells[columnEnd]
	ok = from.state == cellReturned && end.state == cellReturned &&
		(from.offset >= 0 || start.state == cellReturned && tiered.state == cellReturned)
	return upload.Offsets{LogStart: start.offset, LatestTiered: tiered.offset, PendingUpload: from.offset, End: end.offset}, ok
}

func (r *partitionRow) progress() upload.Progress {
	if o, ok := r.offsets(); ok {
		return upload.Of(o, r.config)
	}
	return upload.Progress{}
}

// unknown returns why the pending records are unknown although the offsets were returned, or "".
func (r *partitionRow) unknown() upload.Reason {
	if why := r.progress().Unknown(); why != upload.NoOffsets {
		return why
	}
	return ""
}

// requestConfigs reads the configs of the topics whose offsets do not show whether they are tiered.
func requestConfigs(ctx context.Context, broker *kgo.Broker, rows []*partitionRow) {
	const tiered, copyDisabled = "remote.storage.enable", "remote.log.copy.disable"
	var names []string
	for _, r := range rows {
		if codec.NeverTiered(r.topic) {
			r.config.RemoteStorage = codec.RemoteStorageDisabled
			continue
		}
		if o, ok := r.offsets(); ok && o.NeedsTopic() {
			names = append(names, r.topic)
		}
	}
	configs, _ := lookup.TopicConfigs(ctx, broker, slices.Compact(names), tiered, copyDisabled)
	topics := map[string]upload.Topic{}
	for name, config := range configs {
		switch {
		case config.Err != nil: // the rows have the reason upload.NoConfig
		case config.Values[tiered] == "true":
			topics[name] = upload.Topic{RemoteStorage: codec.RemoteStorageEnabled, CopyDisabled: config.Values[copyDisabled] == "true"}
		default:
			topics[name] = upload.Topic{RemoteStorage: codec.RemoteStorageDisabled}
		}
	}
	for _, r := range rows {
		if config, ok := topics[r.topic]; ok {
			r.config = config
		}
	}
}

// notes has a line for each reason why a row has "unknown".
func (t *offsetTable) notes() string {
	var text strings.Builder
	for _, why := range upload.Reasons() {
		rows := slices.DeleteFunc(slices.Clone(t.rows), func(r *partitionRow) bool { return r.unknown() != why })
		if len(rows) == 0 {
			continue
		}
		more := ""
		if len(rows) > 1 {
			more = fmt.Sprintf(" and %d more", len(rows)-1)
		}
		fmt.Fprintf(&text, "note: the pending records of %s-%d%s are unknown: %v\n", rows[0].topic, rows[0].partition, more, why)
	}
	return text.String()
}
