// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// CheckVersions returns an error if a leader cannot report what is uploaded.
func (c *Cluster) CheckVersions(ctx context.Context) error {
	for _, n := range c.Capabilities(ctx) {
		if n.Err == nil && n.NodeID != c.Self && n.Versions.ListOffsets.Highest < codec.ListOffsetsTiered {
			return fmt.Errorf("node %d is older than Kafka 3.9, and does not report what is uploaded: upgrade it", n.NodeID)
		}
	}
	return nil
}

// NewestTested is the newest Kafka whose files on disk tiergate was tested with.
const NewestTested = "4.4"

// newestMetadataVersion is the highest level of the feature metadata.version that NewestTested supports (4.4-IV2).
const newestMetadataVersion = 33

// NewerThanTested returns a running broker that is newer than NewestTested. A broker does not report its version, but
// each release supports higher levels of metadata.version.
func (c *Cluster) NewerThanTested(ctx context.Context) (node int32, found bool) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	v, err := c.Describe(ctx, c.Client, []string{})
	if err != nil || len(v.Brokers) == 0 {
		return 0, false
	}
	// A stopped broker cannot be asked, so another one stands for it.
	node = v.Brokers[0].NodeID
	if v.Lists(c.Self) {
		node = c.Self
	}
	resp, err := versionsRequest().RequestWith(ctx, c.Client.Broker(int(node)))
	return node, err == nil && slices.ContainsFunc(resp.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
		return f.Name == "metadata.version" && f.MaxVersion > newestMetadataVersion
	})
}

func versionsRequest() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "tiergate"
	req.ClientSoftwareVersion = "0"
	return req
}
