// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/dialed"
)

// verdict is a broker's own word on whether it is a certain node.
type verdict int

const (
	undecided verdict = iota
	isNode
	isOtherNode
)

// verdict judges the broker that gave the list, which was reached at address. A broker may be wrong about others,
// but it knows its own address. If it lists nobody there, it is fenced or has several names. If it lists two nodes
// there, one has died and is not fenced yet.
func (l listedBrokers) verdict(nodeID int32, address string) verdict {
	var node, other bool
	for _, n := range l.nodes {
		if n.Address() == address {
			node = node || n.NodeID == nodeID
			other = other || n.NodeID != nodeID
		}
	}

	switch {
	case node == other:
		return undecided
	case node:
		return isNode
	}
	return isOtherNode
}

// isForeign reports whether a list is known to be that of another Kafka cluster.
func (ident *identity) isForeign(list listedBrokers) bool {
	ours := ident.id.Load()
	return ours != nil && list.clusterID != "" && list.clusterID != *ours
}

// commonMetadata is a version of Metadata that Kafka 1.0 to 4.4 have.
const commonMetadata = 4

// sessionBroker is a kmsg.Requestor for Metadata on the connection of a session, and so with the login of its client.
// A request for no topics needs no permission. It sends no ApiVersions request, because the broker would take the
// name of the client's software from that.
type sessionBroker struct {
	send      dialed.RoundTrip
	formatter *kmsg.RequestFormatter
	// version is the highest that the broker has offered to the client, or 0.
	version int16
}

// Request implements kmsg.Requestor.
func (b sessionBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(min(cmp.Or(b.version, commonMetadata), req.MaxVersion()))
	frame, err := b.send(ctx, b.formatter.AppendRequest(nil, req, 0))
	if err != nil {
		return nil, err
	}

	resp := req.ResponseKind()
	header := codec.NewCursor(frame, codec.Flexible)
	header.Skip(codec.ResponseFixedLen)
	if resp.IsFlexible() {
		header.Tags()
	}
	if err := header.Err(); err != nil {
		return nil, err
	}
	return resp, resp.ReadFrom(frame[header.Off():])
}
