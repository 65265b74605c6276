// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import (
	"fmt"

	"tiergate/codec"
)

// topicIDLookup returns a Metadata request for the ids of the topics.
func (m *Machine) topicIDLookup() Lookup {
	var noID [16]byte
	size := 0
	for i := range m.topics.list {
		n := int(m.topics.list[i].nameLen)
		size += len(noID) + uvarintLen(n+1) + n + 1
	}
	b := m.beginLookup(codec.KeyMetadata, codec.MetadataTopicIDs, size)
	b = codec.AppendArrayLen(b, codec.Flexible, len(m.topics.list))
	for i := range m.topics.list {
		b = append(b, noID[:]...)
		b = codec.AppendString(b, codec.Flexible, string(m.topics.name(&m.topics.list[i])))
		b = codec.AppendNoTags(b, codec.Flexible)
	}
	b = append(b, 0, 0) // AllowAutoTopicCreation, IncludeTopicAuthorizedOperations
	return endLookup(codec.KeyMetadata, codec.MetadataTopicIDs, b)
}

// takeTopicIDs takes the ids of topics; the second time it compares them.
func (m *older) takeTopicIDs(frame []byte) error {
	ids := make([][16]byte, len(m.topics.list))
	err := parseTopicIDs(frame, func(name, id []byte) {
		if m.topics.named(name) != nil {
			copy(ids[m.topics.last][:], id)
		}
	})
	if err != nil || m.stage == olderLookups {
		m.ids = ids
		return err
	}
	// If a topic's id has changed, the topic was created again. The next request finds the uploads of the new one.
	for n := range ids {
		t := &m.topics.list[n]
		for i := int(t.first); i < int(t.end); i++ {
			if ids[n] != m.ids[n] && m.parts[i].outcome != failed {
				m.parts[i].fail(offsetNotAvailable)
			}
		}
	}
	return nil
}

// parseTopicIDs parses a Metadata response and calls topic with the name and the id of each.
// Source: MetadataResponse.json.
func parseTopicIDs(frame []byte, topic func(name, id []byte)) error {
	body, err := codec.ResponseBody(frame, codec.Flexible)
	if err != nil {
		return fmt.Errorf("metadata response %w", err)
	}
	c := codec.NewCursor(frame, codec.Flexible)
	c.Skip(body)
	c.Int32() // ThrottleTimeMs: what counts is that of ListOffsets
	const minBroker, minTopic, minPartition = 4 + 1 + 4 + 1 + 1, 2 + 1 + 16 + 1 + 1 + 4 + 1, 2 + 4 + 4 + 4 + 1 + 1 + 1 + 1
	for n := c.ArrayLen(minBroker); n > 0 && c.Err() == nil; n-- {
		c.Skip(4)
		c.String()
		c.Skip(4)
		c.String()
		c.Tags()
	}
	c.String() // ClusterId
	c.Skip(4)  // ControllerId
	for n := c.ArrayLen(minTopic); n > 0 && c.Err() == nil; n-- {
		c.Int16()
		name, id := c.String(), c.Skip(16)
		c.Skip(1) // IsInternal
		for n := c.ArrayLen(minPartition); n > 0 && c.Err() == nil; n-- {
			c.Skip(2 + 4 + 4 + 4)
			for range 3 { // ReplicaNodes, IsrNodes, OfflineReplicas
				c.Skip(4 * max(0, c.ArrayLen(4)))
			}
			c.Tags()
		}
		c.Skip(4) // TopicAuthorizedOperations
		c.Tags()
		if c.Err() == nil {
			topic(name, id)
		}
	}
	c.Tags()
	if c.Err() == nil && c.Left() > 0 {
		c.Fail("%d bytes left over", c.Left())
	}
	if err := c.Err(); err != nil {
		return fmt.Errorf("metadata response v%d %w", codec.MetadataTopicIDs, err)
	}
	return nil
}
