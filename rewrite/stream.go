// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"tiergate/codec"
)

// Stream rewrites the node endpoints of a response that is too large to be collected: Fetch from version 16, and
// ShareFetch. The endpoints are at the very end of the frame, and rewriting changes their length. By then the
// frame's size field has long been sent. So the proxy works in three steps:
//
//  1. It announces a frame that is Growth bytes longer than the original.
//  2. It parses the structure while the frame passes, and skips the records, which are nearly all of the bytes.
//  3. It collects and rewrites the tail after the last partition, and pads the tail to the announced length with a
//     tagged field that no client knows. Clients skip unknown tags (KIP-482).
//
// A Stream belongs to one response of one session. It holds none of the bytes.
type Stream struct {
	position
	layout  *streamLayout
	version int16
	rules   *Rules
	scratch *Scratch
	// editor may be nil. If keepsTail is set, only the editor changes the response, and the endpoints stay.
	editor    PartitionEditor
	keepsTail bool
	// cursor is Next's own: it lies here so that Next, which is called for every partition,
	// allocates nothing.
	cursor codec.Cursor
}

// PartitionEditor changes the partitions of a response in place, while they pass.
type PartitionEditor interface {
	// Topic is called with the id of the topic whose partitions follow, or with its name in versions without topic
	// ids.
	Topic(topic []byte)
	// Partition is called with the fixed fields of a partition, starting at its index. It may be called twice for
	// the same partition.
	Partition(fields []byte)
}

// Use makes the stream use another scratch, like Conversation.Use.
func (s *Stream) Use(scratch *Scratch) { s.scratch = scratch }

// position is where a walk is.
type position struct {
	at step
	// These count the elements that remain in the arrays that the walk is in.
	topics, partitions, items int
}

// step is the next piece of structure that Stream parses. Each piece is small, and the records lie between the
// pieces.
type step uint8

const (
	// stepHead reads from the size field up to the number of topics.
	stepHead step = iota
	// stepTopic reads a topic's name or id, and its number of partitions.
	stepTopic
	// stepPartition reads a partition's fixed fields.
	stepPartition
	// stepBefore reads one element of the array before the records (aborted transactions).
	stepBefore
	// stepRecords reads the fields before the records, and the length of the records.
	stepRecords
	// stepAfterCount reads the length of the array behind the records.
	stepAfterCount
	// stepAfter reads one element of the array behind the records (acquired records).
	stepAfter
	// stepPartitionEnd reads the tags of a partition.
	stepPartitionEnd
	// stepTopicEnd reads the tags of a topic.
	stepTopicEnd
	// stepTail means that all partitions have passed, and the endpoints follow.
	stepTail
)

// streamLayout is what differs between the two responses.
type streamLayout struct {
	// head reads what is between the response header and the topics.
	head func(version int16, c *codec.Cursor)
	// topic reads a topic's name or id.
	topic func(version int16, c *codec.Cursor) []byte
	// partition reads a partition's fields before its first array or its records.
	partition func(version int16, c *codec.Cursor) []byte
	// beforeSize is the length of an element of the array before the records, without
	// tags; 0 when there is no such array.
	beforeSize int
	// beforeRecords is the length of the fields between that array and the records.
	beforeRecords int
	// afterSize is like beforeSize, for the array after the records.
	afterSize int
	// tail reads what follows the last topic, finds the endpoints in it, and returns the
	// offset of the last tag section.
	tail func(c *codec.Cursor, a *addressEdits) (tagsOff int)
}

// errNoLastTags is the error for a truncated response. Every structure, including the response itself, ends in a
// tag section.
var errNoLastTags = errors.New("the frame ends before the last tag section")

// Growth returns by how many bytes the frame must be announced longer than it came.
func (s *Stream) Growth() int {
	if s.keepsTail {
		return 0
	}
	return s.rules.Addresses.Growth() + sizeGrowth + minPadding
}

// Next parses the structure at the start of p. left is the number of bytes that remain in the frame, including p.
// The first n bytes of p pass unchanged. They are followed by skip bytes of records, which may reach beyond p. If
// tail is true, the caller must collect all that follows the n bytes and give it to Tail. If n and skip are 0 and
// tail is false, Next needs a longer p.
func (s *Stream) Next(p []byte, left int64) (n int, skip int64, tail bool, err error) {
	defer func() { s.cursor = codec.Cursor{} }()
	for s.at != stepTail {
		before := s.position
		s.cursor = codec.NewFrontCursor(p[n:], left-int64(len(p)), codec.Flexible)
		skip = s.walk(&s.cursor)
		if err := s.cursor.Err(); err != nil {
			s.position = before
			if errors.Is(err, codec.ErrShort) {
				return n, 0, false, nil
			}
			return 0, 0, false, fmt.Errorf("at step %d: %w", s.at, err)
		}
		n += s.cursor.Off()
		switch rest := left - int64(n); {
		case rest == 0:
			return 0, 0, false, errNoLastTags
		case skip >= rest:
			return 0, 0, false, fmt.Errorf("%d bytes of records and a tag section, %d left in the frame", skip, rest)
		case skip > 0:
			return n, skip, false, nil
		}
	}
	return n, 0, true, nil
}

// walk reads one step and says how many bytes of records follow it.
func (s *Stream) walk(c *codec.Cursor) (skip int64) {
	l := s.layout
	switch s.at {
	case stepHead:
		c.Skip(codec.ResponseFixedLen)
		c.Tags()
		l.head(s.version, c)
		s.topics = c.ArrayLen(1)
		s.at = s.afterTopic()
	case stepTopic:
		topic := l.topic(s.version, c)
		if s.editor != nil && c.Err() == nil {
			s.editor.Topic(topic)
		}
		s.partitions = c.ArrayLen(1)
		s.at = s.afterPartition()
	case stepPartition:
		fields := l.partition(s.version, c)
		if s.editor != nil && c.Err() == nil {
			s.editor.Partition(fields)
		}
		s.at = stepRecords
		if l.beforeSize > 0 {
			if s.items = c.ArrayLen(1); s.items > 0 {
				s.at = stepBefore
			}
		}
	case stepBefore:
		c.Skip(l.beforeSize)
		c.Tags()
		s.items--
		if s.items == 0 {
			s.at = stepRecords
		}
	case stepRecords:
		c.Skip(l.beforeRecords)
		skip = max(0, int64(c.Uvarint())-1)
		s.at = stepPartitionEnd
		if l.afterSize > 0 {
			s.at = stepAfterCount
		}
	case stepAfterCount:
		s.at = stepPartitionEnd
		if s.items = c.ArrayLen(1); s.items > 0 {
			s.at = stepAfter
		}
	case stepAfter:
		c.Skip(l.afterSize)
		c.Tags()
		s.items--
		if s.items == 0 {
			s.at = stepPartitionEnd
		}
	case stepPartitionEnd:
		c.Tags()
		s.partitions--
		s.at = s.afterPartition()
	case stepTopicEnd:
		c.Tags()
		s.topics--
		s.at = s.afterTopic()
	case stepTail:
	}
	return skip
}

// afterPartition returns the step after a partition, or before the first.
func (s *Stream) afterPartition() step {
	if s.partitions > 0 {
		return stepPartition
	}
	return stepTopicEnd
}

// afterTopic returns the step after a topic, or before the first.
func (s *Stream) afterTopic() step {
	if s.topics > 0 {
		return stepTopic
	}
	return stepTail
}

// Tail returns the end of the frame with its endpoints rewritten. The result is exactly Growth bytes longer than
// tail. If the response has more new addresses than Addresses.Growth allows for, the endpoints do not fit and are
// left out. That is safe, because a client without this hint requests metadata. unmapped is as in
// Conversation.Response.
func (s *Stream) Tail(tail []byte) (out []byte, unmapped []int32, err error) {
	if s.keepsTail {
		return tail, nil, nil
	}
	a := s.scratch.begin(s.rules)
	tagsOff, err := s.end(tail, 0, a)
	if err != nil {
		return nil, nil, err
	}
	a.observe()
	unmapped = a.unmapped
	want := len(tail) + s.Growth()
	edited := applyTo(tail, a.edits)
	if len(edited)+minPadding > want {
		a = &addressEdits{rules: s.rules, dropEndpoints: true}
		if tagsOff, err = s.end(tail, 0, a); err != nil {
			return nil, nil, err
		}
		edited = applyTo(tail, a.edits)
	}
	added := 0 // in front of the last tag section
	for _, e := range a.edits {
		if e.To <= tagsOff {
			added += len(e.With) - (e.To - e.From)
		}
	}
	out, err = pad(edited, tagsOff+added, want)
	return out, unmapped, err
}

// end parses the end of the response, which starts at off in b, and collects the edits in a. It returns the offset
// of the last tag section.
func (s *Stream) end(b []byte, off int, a *addressEdits) (tagsOff int, err error) {
	c := &a.cursor
	*c = codec.NewCursor(b, codec.Flexible)
	defer func() { *c = codec.Cursor{} }() // b may be large
	c.Skip(off)
	tagsOff = s.layout.tail(c, a)
	if c.Err() == nil && c.Left() > 0 {
		c.Fail("%d bytes left over", c.Left())
	}
	if c.Err() != nil {
		return 0, fmt.Errorf("end of the response: %w", c.Err())
	}
	return tagsOff, nil
}

// whole rewrites the endpoints of a complete frame, without padding. If the frame has no endpoints, whole returns
// frame itself.
func (s *Stream) whole(frame []byte, a *addressEdits) ([]byte, error) {
	off := 0
	for {
		n, skip, tail, err := s.Next(frame[off:], int64(len(frame)-off))
		if err != nil {
			return nil, err
		}
		off += n + int(skip)
		if tail {
			break
		}
	}
	if _, err := s.end(frame, off, a); err != nil {
		return nil, err
	}
	a.observe()
	return a.apply(frame)
}

// sizeGrowth is the number of bytes by which the size field of the endpoints' tag can grow.
const sizeGrowth = 4

// minPadding is the smallest gap that pad can always fill. It allows for a tag number of one to five bytes, a
// length of one to three bytes, and a longer count of tags.
const minPadding = 16

// paddingTags are tag numbers that no version of these responses uses. Their encodings take one to five bytes.
// Several widths are needed because a field's length takes one more byte from 128 on, so that one total size is
// impossible with any given width. The chosen number must also be above those of the existing tags (KIP-482).
var paddingTags = [...]uint64{100, 10_000, 1_000_000, 200_000_000, 2_000_000_000}

// pad appends one unknown tagged field to the tag section that starts at off and ends b. The result has want bytes.
func pad(b []byte, off, want int) ([]byte, error) {
	c := codec.NewCursor(b, codec.Flexible)
	c.Skip(off)
	tags := c.Uvarint()
	rest := b[c.Off():]
	last := int64(-1)
	c = codec.NewCursor(b, codec.Flexible)
	c.Skip(off)
	c.EachTag(func(t codec.Tag) { last = max(last, int64(t.Number)) }) // a peer may not have sorted them
	if c.Err() != nil {
		return nil, c.Err()
	}
	out := append(make([]byte, 0, want), b[:off]...)
	out = binary.AppendUvarint(out, uint64(tags)+1)
	out = append(out, rest...)
	for _, number := range paddingTags {
		if int64(number) <= last {
			continue
		}
		field := binary.AppendUvarint(out, number)
		for size := 1; size <= 3; size++ {
			n := want - len(field) - size
			if n < 0 || n > math.MaxInt32 {
				continue
			}
			if head := binary.AppendUvarint(field, uint64(n)); len(head)+n == want {
				clear(head[len(head):want])
				return head[:want], nil
			}
		}
	}
	return nil, fmt.Errorf("no room for padding: %d bytes to be filled to %d", len(out), want)
}
