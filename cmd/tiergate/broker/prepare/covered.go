// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cache/tiered"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/proxy/replica"
	"tiergate/upstream/remotemetadata"
)

// checkCovered leaves a replica to Kafka unless remote storage has all that it would skip. The leader's word does not
// prove that: after remote storage was turned off and on again, it still reports the uploads that it has deleted.
func (d *decider) checkCovered(ctx context.Context, all []*candidate) {
	reader := &metadataReader{site: d.site, maxSegments: maxSegments, allowsLostHead: true}
	if d.options.TrustMetadataManager && (d.hasOtherMetadataManager() || len(reader.topic().Sources) == 0) {
		return
	}
	var wanted []remotemetadata.Wanted
	var failure error
	for _, c := range all {
		if c.why != "" {
			continue
		}
		done := func(segments *tiered.Segments, err error) {
			switch {
			case errors.Is(err, kerr.TopicAuthorizationFailed):
				c.why = policy.Reason(replica.MetadataDenied.String())
			case err != nil:
				c.why = outcome.MetadataUnread
				failure = err
			default:
				c.why = c.againstRemoteLog(segments)
			}
		}
		wanted = append(wanted, remotemetadata.Wanted{TopicID: c.log.TopicID, Partition: c.Index, From: c.firstGivenUp(), Done: done})
	}
	if len(wanted) == 0 {
		return
	}

	// The end of --timeout would fail the run, and a full copy only takes longer.
	limit := stepTimeout
	if deadline, exists := ctx.Deadline(); exists {
		limit = min(limit, time.Until(deadline)/2)
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	reader.read(limited, wanted)
	if failure != nil && ctx.Err() == nil {
		d.display.note(fmt.Sprintf("Some replicas are left to Kafka, because their remote segments are not known: %v", failure))
	}
}

// firstGivenUp returns the first offset that the replica would have with Kafka alone, and lacks after a skip.
func (c *candidate) firstGivenUp() int64 {
	if c.KeepsLog() {
		return c.log.Epochs[0].Offset
	}
	return max(c.LocalStart, c.log.Epochs[0].Offset)
}

// againstRemoteLog returns why remote storage would not deliver the records that the replica gives up, or "".
func (c *candidate) againstRemoteLog(segments *tiered.Segments) policy.Reason {
	epochs := make([]tiered.EpochOffset, len(c.log.Epochs))
	for i, e := range c.log.Epochs {
		epochs[i] = tiered.EpochOffset(e)
	}
	switch from := c.firstGivenUp(); {
	case !segments.Covers(c.log.TopicID, c.Index, epochs, from, c.log.End):
		return outcome.NotUploaded
	case segments.DeliverLostRecords(c.log.TopicID, c.Index, epochs, from, c.log.End):
		return outcome.DivergedSegment
	}
	return ""
}
