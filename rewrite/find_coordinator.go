// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"encoding/binary"
	"slices"

	"tiergate/codec"
)

// findCoordinatorBatch is the first version for many keys (KIP-699).
const findCoordinatorBatch = 4

// findCoordinatorAddresses walks a FindCoordinator response (key 10): groups,
// transactional ids and share partitions look the same. Source:
// FindCoordinatorResponse.json.
func findCoordinatorAddresses(version int16, c *codec.Cursor, a *addressEdits) {
	if version >= 1 {
		c.Int32() // throttle time
	}
	if version < findCoordinatorBatch {
		from := c.Off()
		c.Int16() // error code
		if version >= 1 {
			_ = c.String() // error message
		}
		if !a.coordinator(c) {
			a.replace(from, c.Off(), appendNoNode(appendUnavailable(nil, version, c.Encoding()), c.Encoding()))
		}
		return
	}
	for i, n := 0, c.ArrayLen(14); i < n && c.Err() == nil; i++ {
		_ = c.String() // key
		from := c.Off()
		available := a.coordinator(c)
		c.Int16()      // error code
		_ = c.String() // error message
		if !available {
			a.replace(from, c.Off(), appendUnavailable(appendNoNode(nil, c.Encoding()), version, c.Encoding()))
		}
		c.Tags()
	}
}

// coordinator is node for a coordinator. If it returns false, the caller must replace the coordinator by an error.
//
// A coordinator never gets an address that refuses connections. librdkafka would keep that address for as long as the node id
// stays the same (rd_kafka_cgrp_coord_update), even after the node has got its port.
func (a *addressEdits) coordinator(c *codec.Cursor) (available bool) {
	edits := len(a.edits)
	start := *c
	f := a.node(c)
	if f == fateRefused || f == fateHidden {
		a.edits = a.edits[:edits]
		return false
	}
	if f == fateReplaced && slices.Contains(a.stale, start.Int32()) {
		a.outdated = true
	}
	return true
}

// outdatedError ends a session whose client knows its coordinator only at an address that refuses connections. librdkafka takes
// the address of a transaction's coordinator from its last Metadata response, and keeps it (rd_kafka_txn_coord_set).
// On a new connection, it first requests metadata.
type outdatedError struct{}

func (outdatedError) Error() string {
	return "the coordinator has got an address since the client read metadata"
}

// Moved tells package proxy that the response is not at fault.
func (outdatedError) Moved() bool { return true }

// coordinatorNotAvailable is COORDINATOR_NOT_AVAILABLE: clients retry after a pause.
const coordinatorNotAvailable = 15

// hiddenCoordinator is the error message for a coordinator that clients cannot reach.
const hiddenCoordinator = "the coordinator is a broker without an address at this listener of tiergate"

// appendUnavailable appends error code and message, which version 0 does not have.
func appendUnavailable(dst []byte, version int16, enc codec.Encoding) []byte {
	dst = binary.BigEndian.AppendUint16(dst, coordinatorNotAvailable)
	if version == 0 {
		return dst
	}
	return codec.AppendString(dst, enc, hiddenCoordinator)
}

// appendNoNode appends the node that Kafka returns with an error (Node.noNode): id -1, an empty host and port -1.
func appendNoNode(dst []byte, enc codec.Encoding) []byte {
	none := uint32(1<<32 - 1)
	dst = binary.BigEndian.AppendUint32(dst, none)
	dst = codec.AppendString(dst, enc, "")
	return binary.BigEndian.AppendUint32(dst, none)
}
