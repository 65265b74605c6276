// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

// Brokers of Kafka 3.6 to 3.8 lack -5, so this file finds that offset in their metadata topic. It shares the parser of the
// records with the proxy, but neither the proxy's reader nor its index.

// readUploads reads the metadata topic up to its present end, and sets the uploads of the partitions.
func (c *Cluster) readUploads(ctx context.Context, parts []*comparison) {
	if len(parts) == 0 {
		return
	}
	wanted := make([]remotemetadata.Wanted, len(parts))
	for i, p := range parts {
		start := p.State.Start.Offset
		wanted[i] = remotemetadata.Wanted{TopicID: p.topicID, Partition: p.Index, From: start, DeletedFrom: &start}
		wanted[i].Done = func(segments *tiered.Segments, err error) {
			switch {
			case err == nil:
				p.uploads = highestOfEpochs(segments.Uploads(p.topicID, p.Index))
			case p.config.Err != nil: // The topic may not be tiered at all.
				p.Err = fmt.Errorf("%w: %w", ErrConfigs, p.config.Err)
			default:
				p.Err = fmt.Errorf("%w: %w", ErrUploads, err)
			}
		}
	}
	reader := remotemetadata.Reader{
		Cluster: c.Broker(-1), Broker: c.Broker, Timeout: requestTime, Pause: firstPause,
		OnProgress: func(read, total int) {
			c.OnProgress(fmt.Sprintf("%s, at record %d of %d", codec.RemoteLogMetadata, read, total))
		},
	}
	reader.DescribeAndRead(ctx, wanted)
}

// highestOfEpochs returns the highest uploaded offset of each leader epoch, newest epoch first.
func highestOfEpochs(uploads []tiered.Upload) []tiered.EpochOffset {
	highest := map[int32]int64{}
	for _, segment := range uploads {
		end := segment.End
		for _, first := range slices.Backward(segment.Epochs) {
			highest[first.Epoch] = max(highest[first.Epoch], end-1)
			end = first.Offset
		}
	}
	var epochs []tiered.EpochOffset
	for epoch, offset := range highest {
		epochs = append(epochs, tiered.EpochOffset{Epoch: epoch, Offset: offset})
	}
	slices.SortFunc(epochs, func(a, b tiered.EpochOffset) int { return cmp.Compare(b.Epoch, a.Epoch) })
	return epochs
}

// findTiered turns the uploads of partitions into their offset for -5. That is the offset of the newest epoch which the
// leader's log has, up to the end of that epoch. Source: RemoteLogManager.findHighestRemoteOffset.
func (c *Cluster) findTiered(ctx context.Context, leader int32, led []*comparison) {
	newest := func(p *comparison) int64 { return int64(p.uploads[0].Epoch) }
	for searching := led; len(searching) > 0; {
		searching = filter(searching, func(p *comparison) bool { return len(p.uploads) > 0 })
		c.lookUp(ctx, lookup.EpochEnds, leader, searching, newest, func(p *comparison, end Position) {
			uploaded := p.uploads[0]
			p.uploads = p.uploads[1:]
			if end.Epoch == uploaded.Epoch {
				p.State.Tiered = Position{min(uploaded.Offset, end.Offset-1), end.Epoch}
				p.uploads = nil
			}
		})
	}
}
