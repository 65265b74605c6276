// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"tiergate/codec"
	"tiergate/rewrite/pendingupload"
)

// ListOffsets is ClientListOffsets, but it returns a machine of pendingupload.NewReplica for the requests
// of replicas that the mode serves.
//
// Deprecated: Nothing watches such a replica, so it can lose records. Use ClientListOffsets, or package proxy.
func (v *Conversation) ListOffsets(frame []byte) (Step, []byte, *pendingupload.Machine, error) {
	if v.broker.support == SupportUnknown {
		return NeedVersions, frame, nil, nil
	}
	if replica, _ := v.HoldsForReplica(frame); replica { // a whole frame is never short
		r, err := pendingupload.ParseRequest(frame)
		if err != nil {
			return Forward, frame, nil, err
		}
		if m := v.replicaMachine(r); m != nil {
			return LookUp, nil, m, nil
		}
	}
	return v.ClientListOffsets(frame)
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

// HoldsForReplica reports whether a ListOffsets request must be collected because a replica sent it, regardless of
// what Request returned. head holds the request's first bytes, at least RequestFixedLen. The only error is
// codec.ErrShort, which means that more bytes are needed. A request without a readable replica id is left for the
// broker to refuse.
func (v *Conversation) HoldsForReplica(head []byte) (bool, error) {
	if !v.servesReplicas(codec.RequestVersion(head)) {
		return false, nil
	}
	return FromReplica(head)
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
