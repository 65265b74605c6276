// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/codec"
)

// verdict is a broker's own word on whether it is a certain node.
type verdict int32

const (
	undecided verdict = iota
	isNode
	isOtherNode
	// notPermitted means that the principal may not ask.
	notPermitted
)

// identity is a verdict from a connection of tiergate's own. It says nothing about sessions that began after asked.
type identity struct {
	verdict verdict
	asked   time.Time
}

// askNodeID finds out whether a broker has a node id. A broker describes only its own configs, and refuses every
// other id (ConfigHelper.describeConfigs). That needs DESCRIBE_CONFIGS on the cluster.
func askNodeID(ctx context.Context, broker kmsg.Requestor, nodeID int32) verdict {
	id := strconv.Itoa(int(nodeID))
	resources, _ := describeConfigs(ctx, broker, kmsg.ConfigResourceTypeBroker, []string{id}, []string{"node.id"})
	r, responded := resources[id]
	unexpected := r.ErrorMessage != nil && strings.Contains(*r.ErrorMessage, "Unexpected broker id")

	switch {
	case !responded:
		return undecided
	case r.ErrorCode == 0:
		return isNode
	case r.ErrorCode == kerr.InvalidRequest.Code && unexpected:
		return isOtherNode
	case r.ErrorCode == kerr.ClusterAuthorizationFailed.Code:
		return notPermitted
	}
	return undecided
}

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
func (c *Cluster) isForeign(list listedBrokers) bool {
	ours := c.id.Load()
	return ours != nil && list.clusterID != "" && list.clusterID != *ours
}

// roundTrip sends a request frame on a session's broker connection, and returns the response frame.
type roundTrip = func(context.Context, []byte) ([]byte, error)

// sessionBroker is a kmsg.Requestor on the connection of a session, and so with the login of its client.
type sessionBroker struct {
	send      roundTrip
	formatter *kmsg.RequestFormatter
	versions  *kversion.Versions
}

// learnVersions must come first, because a broker closes the connection at a version that it lacks.
func (b *sessionBroker) learnVersions(ctx context.Context) error {
	resp, err := b.exchange(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return err
	}
	b.versions = kversion.FromApiVersionsResponse(resp.(*kmsg.ApiVersionsResponse))
	return nil
}

// Request implements kmsg.Requestor.
func (b *sessionBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	highest, offered := b.versions.LookupMaxKeyVersion(req.Key())
	if !offered {
		return nil, fmt.Errorf("%s: %w", codec.KeyName(req.Key()), kerr.UnsupportedVersion)
	}
	req.SetVersion(min(highest, req.MaxVersion()))
	return b.exchange(ctx, req)
}

func (b *sessionBroker) exchange(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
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
