// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import "tiergate/codec"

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
