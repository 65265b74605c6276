// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"encoding/binary"

	"tiergate/codec"
	"tiergate/rewrite/pendingupload"
)

// ReplicaBootstrap says which ListOffsets requests of replicas the proxy serves, so that they do
// not copy what is in remote storage.
type ReplicaBootstrap uint8

const (
	// ReplicaBootstrapRequested serves -6 at versions 9 and 10, which every broker refuses. A
	// follower with KIP-1023 sends it while metadata.version is below 4.2. It has no effect with
	// PendingUploadOff.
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

// servesReplicas says whether a replica's ListOffsets request of this version may be served.
func (v *Conversation) servesReplicas(version int16) bool {
	if v.broker.support != SupportUnknown && !v.broker.guards {
		return false
	}
	switch v.latest.Replicas() {
	case ReplicaBootstrapRequested:
		return version == codec.ListOffsetsTiered || version == codec.ListOffsetsTimeout
	case ReplicaBootstrapAlways:
		return version >= codec.ListOffsetsLocal && version <= codec.ListOffsetsPendingUpload
	case ReplicaBootstrapOff:
	}
	return false
}

// HoldsForReplica says whether a ListOffsets request is wanted whole because a replica sent it,
// whatever Request said. head holds its first bytes, at least RequestFixedLen. The error is
// codec.ErrShort, which wants more of them. A request without a readable replica id is the
// broker's to refuse.
func (v *Conversation) HoldsForReplica(head []byte) (bool, error) {
	if !v.servesReplicas(codec.RequestVersion(head)) {
		return false, nil
	}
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

// replicaMachine returns the machine for a request, or nil if the rule for replicas does not apply.
func (v *Conversation) replicaMachine(r pendingupload.Request) *pendingupload.Machine {
	if r.ReplicaID() < 0 || !v.servesReplicas(r.Version) {
		return nil
	}
	served := pendingupload.OnlyPendingUpload
	if v.latest.ReplicaBootstrap == ReplicaBootstrapAlways {
		served = pendingupload.AlsoEarliestLocal
	}
	return pendingupload.NewReplica(r, v.broker.listOffsets, served)
}
