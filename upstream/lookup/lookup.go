// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package lookup builds the requests with which tiergate reads the state of many partitions at once, and returns
// their responses by partition. It has no connection of its own, and does not retry. It also pauses requests
// that were denied, and times a Fetch to its first byte.
//
// kadm has such calls too, but it chooses the broker itself, and cannot send a replica id.
package lookup

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// Replica ids of a request that is not a follower's. Source: ListOffsetsRequest.java.
const (
	// Consumer gets a response from the leader only.
	Consumer = -1
	// AnyReplica gets one from followers too. Its log end is not limited by the high watermark.
	AnyReplica = -2
)

// ErrOmitted is a response without a partition or topic that was requested.
var ErrOmitted = errors.New("the response omits what was requested")

// Partition names a partition.
type Partition struct {
	Topic string
	Index int32
}

// String returns Kafka's form, which is also the name of the partition's directory.
func (p Partition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Index)) }

// Compare orders by topic and number.
func (p Partition) Compare(q Partition) int {
	return cmp.Or(strings.Compare(p.Topic, q.Topic), cmp.Compare(p.Index, q.Index))
}

// Row is one partition of a request. A request has each partition once.
type Row struct {
	Partition
	// LeaderEpoch is the one that the broker must have, or -1.
	LeaderEpoch int32
	// At is what is looked up: a timestamp, a leader epoch or an offset.
	At int64
}

// Rows returns a row for each partition, without a leader epoch.
func Rows(partitions []Partition, at int64) []Row {
	rows := make([]Row, len(partitions))
	for i, p := range partitions {
		rows[i] = Row{p, -1, at}
	}
	return rows
}

// byTopic groups rows, in the order in which their topics first appear.
func byTopic(rows []Row) [][]Row {
	var topics [][]Row
	places := map[string]int{}
	for _, row := range rows {
		i, ok := places[row.Topic]
		if !ok {
			i, places[row.Topic] = len(topics), len(topics)
			topics = append(topics, nil)
		}
		topics[i] = append(topics[i], row)
	}
	return topics
}

// inOrder returns what was found for each row, or else omitted.
func inOrder[T any](rows []Row, found map[Partition]T, omitted T) []T {
	all := make([]T, len(rows))
	for i, row := range rows {
		var ok bool
		if all[i], ok = found[row.Partition]; !ok {
			all[i] = omitted
		}
	}
	return all
}

// Jitter spreads d by a tenth either way, so that many proxies do not send requests at once.
func Jitter(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.9 + 0.2*rand.Float64())) //nolint:gosec // spreads load, keeps no secret
}
