// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package listoffsets converts ListOffsets requests of versions 1 to 10 to version 11, and the responses back. With
// that, the code that serves -6 at version 11 also serves clients that lack this version.
//
// The versions differ as follows (ListOffsetsRequest.json and ListOffsetsResponse.json):
//
//	 2  adds IsolationLevel to the request, and ThrottleTimeMs to the response
//	 4  adds CurrentLeaderEpoch to the request, and LeaderEpoch to the response
//	 5  adds the error OFFSET_NOT_AVAILABLE
//	 6  is the first flexible version, and the last that changes the response
//	 7  adds the timestamp -3
//	 8  adds the timestamp -4
//	 9  adds the timestamp -5
//	10  adds TimeoutMs to the request
//	11  adds the timestamp -6
//
// A field that the client's version lacks gets the default that a broker assumes for that version. Version 0 returns
// a list of offsets, and is never converted. Nor is a request whose timestamps all exist in its version. Without
// TimeoutMs, the broker's own timeout for a search in remote storage applies.
//
// The package does no I/O and keeps no state.
package listoffsets

import "tiergate/codec"

// These are the first versions with each feature. Package codec has the later ones.
const (
	firstConvertible        = 1
	firstIsolationLevel     = 2
	firstThrottleTime       = 2
	firstLeaderEpoch        = 4
	firstOffsetNotAvailable = 5
	firstFlexible           = 6
	firstMaxTimestamp       = 7
)

// These are the lengths of fields, in bytes.
const (
	replicaIDLen = 4
	indexLen     = 4
	epochLen     = 4
	timestampLen = 8
	offsetLen    = 8
	timeoutLen   = 4
	throttleLen  = 4
	// minTopicLen is that of a flexible topic with an empty name, no partitions and no tags.
	minTopicLen = 3
)

// Convertible reports whether requests of a version can be converted to version 11.
func Convertible(version int16) bool {
	return firstConvertible <= version && version < codec.ListOffsetsPendingUpload
}

// arrayLen reads the length of an array that must not be null.
func arrayLen(c *codec.Cursor, minSize int) int {
	n := c.ArrayLen(minSize)
	if n < 0 {
		c.Fail("null array")
	}
	return max(n, 0)
}
