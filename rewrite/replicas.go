// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"encoding/binary"

	"tiergate/codec"
)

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

// Replicas returns the mode that is in effect.
func (r *Rules) Replicas() ReplicaBootstrap {
	if r.ReplicaBootstrap == ReplicaBootstrapRequested && r.PendingUpload == PendingUploadOff {
		return ReplicaBootstrapOff
	}
	return r.ReplicaBootstrap
}

// FromReplica reports whether a replica sent a ListOffsets request of version 6 or later. head holds the request's
// first bytes, at least RequestFixedLen. The only error is codec.ErrShort, which means that more bytes are needed.
func FromReplica(head []byte) (bool, error) {
	size := codec.SizeLen + int64(codec.Size(head))
	head = head[:min(int64(len(head)), size)]
	_, body, err := codec.RequestBody(head, codec.Flexible)
	switch {
	case err == nil && len(head) >= body+4:
		return int32(binary.BigEndian.Uint32(head[body:])) >= 0, nil
	case int64(len(head)) < size && len(head) < codec.MaxRequestHead:
		return false, codec.ErrShort
	}
	return false, nil
}
