// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/upload"
)

// offsets returns those that decide how far the partition is uploaded. ok is false if one is missing.
func (r *partitionRow) offsets() (o upload.Offsets, ok bool) {
	start, tiered, from, end := r.cells[columnLogStart], r.cells[columnLatestTiered], r.cells[columnPendingUpload], r.cells[columnEnd]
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
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, r := range rows {
		if codec.NeverTiered(r.topic) {
			r.config.RemoteStorage = codec.RemoteStorageDisabled
			continue
		}
		n := len(req.Resources)
		if o, ok := r.offsets(); ok && o.NeedsTopic() && (n == 0 || req.Resources[n-1].ResourceName != r.topic) {
			resource := kmsg.NewDescribeConfigsRequestResource()
			resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, r.topic
			resource.ConfigNames = []string{"remote.storage.enable", "remote.log.copy.disable"}
			req.Resources = append(req.Resources, resource)
		}
	}
	if len(req.Resources) == 0 {
		return
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return // the rows have the reason upload.NoConfig
	}
	topics := map[string]upload.Topic{}
	for _, resource := range resp.Resources {
		set := func(name string) bool {
			return slices.ContainsFunc(resource.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
				return c.Name == name && c.Value != nil && *c.Value == "true"
			})
		}
		switch {
		case resource.ErrorCode != 0:
		case set("remote.storage.enable"):
			topics[resource.ResourceName] = upload.Topic{RemoteStorage: codec.RemoteStorageEnabled, CopyDisabled: set("remote.log.copy.disable")}
		default:
			topics[resource.ResourceName] = upload.Topic{RemoteStorage: codec.RemoteStorageDisabled}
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
