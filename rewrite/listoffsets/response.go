// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listoffsets

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/codec"
)

// minPartitionLen is the length of a partition without tags in a flexible response.
const minPartitionLen = indexLen + 2 + timestampLen + offsetLen + epochLen + noTagsLen

// SameResponse reports whether a response of a Convertible version has the same bytes as one of version 11.
func SameResponse(version int16) bool { return version >= firstFlexible }

// ConvertResponse takes a whole response of version 6 to 11, and returns it in a new frame at a version from 1 to 5.
// These versions have no tags, so tags are dropped. The result is at most twice as long as frame.
func ConvertResponse(frame []byte, version int16) ([]byte, error) {
	c := codec.NewCursor(frame, codec.Flexible)
	out := make([]byte, 0, len(frame))
	out = append(out, c.Skip(codec.ResponseFixedLen)...)
	c.Tags()
	throttleTime := c.Skip(throttleLen)
	if version >= firstThrottleTime {
		out = append(out, throttleTime...)
	}
	topics := arrayLen(&c, minTopicLen)
	out = codec.AppendArrayLen(out, codec.Classic, topics)
	for ; topics > 0 && c.Err() == nil; topics-- {
		out = appendTopic(out, &c, version)
	}
	c.Tags()
	if c.Left() > 0 {
		c.Fail("%d bytes left over", c.Left())
	}
	if err := c.Err(); err != nil {
		return nil, fmt.Errorf("list_offsets response for v%d %w", version, err)
	}
	codec.PutSize(out)
	return out, nil
}

// appendTopic reads a flexible topic, and appends it at a classic version.
func appendTopic(out []byte, c *codec.Cursor, version int16) []byte {
	name := c.TopicName()
	if len(name) > math.MaxInt16 {
		c.Fail("topic name of %d bytes", len(name))
	}
	out = codec.AppendNullableString(out, codec.Classic, name)
	partitions := arrayLen(c, minPartitionLen)
	out = codec.AppendArrayLen(out, codec.Classic, partitions)
	for ; partitions > 0 && c.Err() == nil; partitions-- {
		out = append(out, c.Skip(indexLen)...)
		code := errorAt(version, c.Int16())
		out = binary.BigEndian.AppendUint16(out, uint16(code))
		out = append(out, c.Skip(timestampLen+offsetLen)...)
		leaderEpoch := c.Skip(epochLen)
		if version >= firstLeaderEpoch {
			out = append(out, leaderEpoch...)
		}
		c.Tags()
	}
	c.Tags()
	return out
}

// errorAt returns the error code that a broker sends at a version. Clients below version 5 do not know that they
// may retry after OFFSET_NOT_AVAILABLE. Source: KIP-207 and ReplicaManager.fetchOffset.
func errorAt(version, code int16) int16 {
	if code == kerr.OffsetNotAvailable.Code && version < firstOffsetNotAvailable {
		return kerr.LeaderNotAvailable.Code
	}
	return code
}
