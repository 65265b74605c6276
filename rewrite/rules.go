// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import "tiergate/codec"

// PendingUpload says on which connections -6 is answered by the proxy.
type PendingUpload uint8

const (
	// PendingUploadAuto synthesises where the broker's own ListOffsets ends at 8, 9 or 10, and touches nothing where the
	// broker is native (11 and up). Version 8 needs Rules.Uploads.
	PendingUploadAuto PendingUpload = iota
	// PendingUploadAlways synthesises the response in front of native brokers too. It is meant for tests, where one
	// broker then serves both the lookups and the native response to compare with.
	PendingUploadAlways
	// PendingUploadOff leaves ListOffsets and its row in ApiVersions alone.
	PendingUploadOff
	// PendingUploadMetadataTopic works like PendingUploadAuto. The owner of Rules.Uploads reads the metadata topic from
	// the start, and not only once a request needs it.
	PendingUploadMetadataTopic
)

// String returns the name that configurations use.
func (p PendingUpload) String() string {
	return [...]string{"auto", "always", "off", "metadata_topic"}[p]
}

// UnmarshalText accepts the names of String.
func (p *PendingUpload) UnmarshalText(text []byte) error {
	return codec.ParseName(p, text, PendingUploadAuto, PendingUploadMetadataTopic, PendingUploadAlways, PendingUploadOff)
}

// Addresses maps node ids to the addresses that are advertised to clients. Implementations
// are immutable or safe for concurrent use, and never block: loops call them.
type Addresses interface {
	// Advertised returns the host and port of a node. mapped is false when the node
	// has no port of its own; host and port are then an address that refuses connections,
	// so that no broker address leaks. A mapped node may have port 1 until its own port
	// is bound. No other result may change. In place of port 1, clients get an unused port below 1024.
	Advertised(nodeID int32) (host string, port int32, mapped bool)
	// Growth returns by how many bytes the addresses of one response can grow when they are rewritten. A response
	// that is too large to be collected is given that much extra room.
	Growth() int
}

// Unmapped says what is advertised to clients for a node that has no address of its own at the
// proxy.
type Unmapped uint8

const (
	// UnmappedReject advertises the address that Addresses returns for such a node, although nothing listens there.
	// Responses stay complete, connections to the node are refused, and clients never see the broker's own address.
	// As a coordinator, the node becomes the error COORDINATOR_NOT_AVAILABLE.
	UnmappedReject Unmapped = iota
	// UnmappedHide removes the node from lists of brokers and endpoints. The id of a hidden controller becomes -1,
	// and a hidden coordinator becomes the error COORDINATOR_NOT_AVAILABLE.
	UnmappedHide
	// UnmappedPassthrough advertises the broker's own address.
	UnmappedPassthrough
)

// String returns the name that configurations and logs use.
func (u Unmapped) String() string { return [...]string{"reject", "hide", "passthrough"}[u] }

// UnmarshalText accepts the names of String.
func (u *Unmapped) UnmarshalText(text []byte) error {
	return codec.ParseName(u, text, UnmappedReject, UnmappedHide, UnmappedPassthrough)
}

// Nodes is told which brokers the responses name. Event loops call it, so it must never block.
type Nodes interface {
	// ObserveBrokers gets the broker list of a Metadata or DescribeCluster response, without racks, and does not keep
	// the slice. clusterID is empty if the response has none. If the result is false, the response is from another
	// cluster than the one that the advertised addresses lead to, and does not reach the client.
	ObserveBrokers(clusterID string, brokers []codec.Node) bool
	// ObserveNodes gets all nodes of any other response, in the same way.
	ObserveNodes(named ...codec.Node)
}

// Uploads reports whether the uploaded offsets are known, for brokers that lack timestamp -5. The rules depend
// only on its presence, so that a client that connects early is offered the same versions as any other.
type Uploads interface {
	UploadsReady() bool
}

// Rules say how the sessions of one endpoint treat requests and responses. They are
// immutable once in use.
type Rules struct {
	// PendingUpload is the mode of -6.
	PendingUpload PendingUpload
	// AnyListOffsetsVersion serves -6 to clients at every version of ListOffsets from 1 on, unless PendingUpload is
	// off. Package proxy converts such requests to version 11 before a Conversation sees them.
	AnyListOffsetsVersion bool
	// ReplicaBootstrap is the mode for replicas.
	ReplicaBootstrap ReplicaBootstrap
	// TrustMetadataManager lets replicas skip in a cluster without __remote_log_metadata.
	TrustMetadataManager bool
	// Uploads enables -5 and -6 in front of brokers whose highest version of ListOffsets is 8 (Kafka 3.6 to 3.8),
	// unless PendingUpload is off. If Uploads is nil, requests to such brokers pass unchanged.
	Uploads Uploads
	// Addresses rewrites broker addresses; nil (direct mode) leaves them alone.
	Addresses Addresses
	// Unmapped is what becomes of nodes that Addresses has no address for.
	Unmapped Unmapped
	// Nodes learns the real addresses before they are replaced; may be nil. If it is a portKeeper, it also chooses the
	// ports that refuse connections.
	Nodes Nodes
}

// ReplicaBootstrap says which ListOffsets requests of replicas the proxy serves, so that the replicas do not copy
// records that are already in remote storage. In every mode except ReplicaBootstrapOff, the proxy also watches
// their Fetch requests.
type ReplicaBootstrap uint8

const (
	// ReplicaBootstrapRequested serves -6, which a follower with KIP-1023 sends, at versions 9 to 11. It has no effect
	// with PendingUploadOff.
	ReplicaBootstrapRequested ReplicaBootstrap = iota
	// ReplicaBootstrapAlways serves -4 and -6 at versions 8 to 11, in front of native brokers too.
	ReplicaBootstrapAlways
	// ReplicaBootstrapOff treats replicas like other clients.
	ReplicaBootstrapOff
)

// String returns the name that configurations use.
func (b ReplicaBootstrap) String() string { return [...]string{"requested", "always", "off"}[b] }

// UnmarshalText accepts the names of String.
func (b *ReplicaBootstrap) UnmarshalText(text []byte) error {
	return codec.ParseName(b, text, ReplicaBootstrapRequested, ReplicaBootstrapAlways, ReplicaBootstrapOff)
}

// Replicas returns the mode for replicas that is in effect.
func (r *Rules) Replicas() ReplicaBootstrap {
	if r.ReplicaBootstrap == ReplicaBootstrapRequested && r.PendingUpload == PendingUploadOff {
		return ReplicaBootstrapOff
	}
	return r.ReplicaBootstrap
}
