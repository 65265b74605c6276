// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"context"
	"encoding/base64"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/brokerfile"
)

// controllerTimeout bounds one round of requests about the quorum.
const controllerTimeout = 5 * time.Second

// History says whether brokers have ever run in a cluster.
type History uint8

// Only a controller that has loaded the cluster's metadata knows the history, and loading needs a quorum.
const (
	UnknownHistory History = iota
	NewCluster
	ExistingCluster
)

// Quorum is what the other controllers say.
type Quorum struct {
	// Responding is their number. Silent are the ids of the rest, and of this node if it is a controller.
	Responding int
	Silent     []int32
	// Active means that the quorum's leader has responded. Responding and Silent may then be incomplete.
	Active bool
	// Followed is a node that one of them takes for the leader, or -1.
	Followed int32
	History  History
	// Voters are those of a dynamic quorum, if it is active. A static quorum has none here.
	Voters []Voter
	// CanAutoJoin means that the cluster's version lets a node make itself a voter.
	CanAutoJoin bool
	// Refusal says why the controllers have not told everything, if the cause is tiergate's login or permissions.
	Refusal error
}

// Voter is a member of a dynamic quorum (KIP-853). A node with another directory id only observes.
type Voter struct {
	ID          int32
	DirectoryID string
	// Address is empty if the voter lacks the broker's controller listener.
	Address string
}

// Voter returns the voter with a node id.
func (q Quorum) Voter(node int32) (Voter, bool) {
	i := slices.IndexFunc(q.Voters, func(v Voter) bool { return v.ID == node })
	if i < 0 {
		return Voter{}, false
	}
	return q.Voters[i], true
}

// NeedsFirst reports whether a node is among the fewest silent voters whose start gives the quorum a majority. The others
// should wait, because voters with new disks can elect each other, which loses the cluster's metadata.
func (q Quorum) NeedsFirst(node int32) bool {
	majority := (q.Responding+len(q.Silent))/2 + 1
	return slices.Contains(q.startOrder()[:max(majority-q.Responding, 0)], node)
}

// Next returns the silent voter that is to start next, or -1 if the settings name no ids.
func (q Quorum) Next() int32 {
	if len(q.Silent) == 0 {
		return -1
	}
	return q.startOrder()[0]
}

// startOrder sorts the silent voters as all nodes do. The former leader comes last: Kafka ends if others still follow it
// after its wipe.
func (q Quorum) startOrder() []int32 {
	order := slices.Sorted(slices.Values(q.Silent))
	if i := slices.Index(order, q.Followed); i >= 0 {
		order = append(slices.Delete(order, i, i+1), q.Followed)
	}
	return order
}

// AskLeader completes q through a running broker, which passes the request on to the quorum's leader. That needs
// neither the controllers' addresses nor a login there.
func (c *Cluster) AskLeader(ctx context.Context, b *brokerfile.Broker, q *Quorum) {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()

	resp, err := quorumRequest().RequestWith(ctx, c.Client)
	if err != nil || !isFromLeader(resp) {
		return
	}
	q.Active = true
	q.Voters = votersOf(resp, b.ControllerListener())
	versions, err := versionsRequest().RequestWith(ctx, c.Client)
	q.CanAutoJoin = err == nil && canAutoJoin(versions)
}

func quorumRequest() *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: metadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}}},
	}
	return req
}

func hasPartition(resp *kmsg.DescribeQuorumResponse) bool {
	return resp.ErrorCode == 0 && len(resp.Topics) > 0 && len(resp.Topics[0].Partitions) > 0
}

func isFromLeader(resp *kmsg.DescribeQuorumResponse) bool {
	return hasPartition(resp) && resp.Topics[0].Partitions[0].ErrorCode == 0
}

// votersOf goes by the directory ids, which are zero in a static quorum. The settings cannot tell: either kind of quorum
// works with either way to name the controllers.
func votersOf(resp *kmsg.DescribeQuorumResponse, listener string) []Voter {
	addresses := map[int32]string{}
	for _, node := range resp.Nodes {
		for _, l := range node.Listeners {
			if strings.EqualFold(l.Name, listener) {
				addresses[node.NodeID] = net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
			}
		}
	}

	var voters []Voter
	for _, v := range resp.Topics[0].Partitions[0].CurrentVoters {
		if v.ReplicaDirectoryID != [16]byte{} {
			id := base64.RawURLEncoding.EncodeToString(v.ReplicaDirectoryID[:])
			voters = append(voters, Voter{ID: v.ReplicaID, DirectoryID: id, Address: addresses[v.ReplicaID]})
		}
	}
	return voters
}

// canAutoJoin looks for version 1 of AddRaftVoter, which Kafka 4.2 has added for that purpose.
func canAutoJoin(versions *kmsg.ApiVersionsResponse) bool {
	return slices.ContainsFunc(versions.ApiKeys, func(api kmsg.ApiVersionsResponseApiKey) bool {
		return api.ApiKey == kmsg.AddRaftVoter.Int16() && api.MaxVersion >= 1
	})
}
