// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// The client libraries.
const (
	Java       = "java"
	Librdkafka = "librdkafka"
	FranzGo    = "franz-go"
)

// The roles of clients.
const (
	// Producer is idempotent, so it hides a connection that was cut.
	Producer = "producer"
	// AcksOne is a producer that is not idempotent. If it loses a response, it writes the records twice.
	AcksOne = "producer-acks-1"
	// AcksZero is a producer that gets no responses. A record counts as acknowledged once it is sent.
	AcksZero = "producer-acks-0"
	Consumer = "consumer"
	// Lister requests the metadata once, as `kcat -L` does.
	Lister = "lister"
	// Newcomer connects and requests ApiVersions, without a library and without retries.
	Newcomer = "newcomer"
)

// producerProperties returns the settings of a role that Java's client and librdkafka have in common.
func producerProperties(role string) []string {
	switch role {
	case AcksOne:
		return []string{"linger.ms=0", "enable.idempotence=false", "acks=1"}
	case AcksZero:
		return []string{"linger.ms=0", "enable.idempotence=false", "acks=0"}
	default:
		return []string{"linger.ms=0", "enable.idempotence=true"}
	}
}

// Outcome is how one client fared in one round of an event.
type Outcome struct {
	Library, Role, Route string
	// Pause is the longest time that a record took. If the client is stuck, its real pause is longer.
	Pause time.Duration
	// Stuck is set if the client had not caught up when the round ended.
	Stuck bool
	// Records were acknowledged or consumed.
	Records int
	// Lost records were acknowledged and are not in the log, or were skipped by a consumer.
	Lost int
	// Duplicated records are in the log twice, or were consumed twice.
	Duplicated int
	// Error is why a record failed or the client ended.
	Error string
	// failed counts the errors, each of which can stand for a record that was not acknowledged.
	failed int
}

// client follows the progress of one producer or consumer. Its methods are safe for concurrent use.
type client struct {
	// id is unique in a scene. It is the client.id, and the name of the client's files.
	id            string
	library, role string
	route         route
	schedule      *schedule

	mutex sync.Mutex
	// began is when the measurement began. Earlier waiting does not count.
	began time.Time
	// next is the number of the first record of each partition that is not acknowledged or consumed yet.
	next    [partitions]int
	outcome Outcome
}

// begin starts the measurement.
func (c *client) begin(now time.Time) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.began = now
	c.outcome.Pause = 0
}

// acknowledged notes that the next record of a partition was acknowledged.
func (c *client) acknowledged(partition int, now time.Time) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.advance(partition, now)
}

// consumed notes that a record arrived. Its offset is its number, since the topic has one idempotent producer.
func (c *client) consumed(partition, offset int, now time.Time) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if offset < c.next[partition] {
		c.outcome.Duplicated++
		return
	}
	c.outcome.Lost += offset - c.next[partition]
	c.next[partition] = offset
	c.advance(partition, now)
}

func (c *client) advance(partition int, now time.Time) {
	c.outcome.Pause = max(c.outcome.Pause, c.waited(partition, now))
	c.outcome.Records++
	c.next[partition]++
}

// waited returns how long the next record of a partition has been due.
func (c *client) waited(partition int, now time.Time) time.Duration {
	due, isDue := c.schedule.dueAt(c.next[partition])
	if !isDue {
		return 0
	}
	return min(now.Sub(due), now.Sub(c.began))
}

// fail notes that a record has failed, or that the client has ended.
func (c *client) fail(format string, args ...any) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.outcome.failed++
	if c.outcome.Error == "" {
		c.outcome.Error = fmt.Sprintf(format, args...)
	}
}

// reached reports whether the client has passed that many records in every partition.
func (c *client) reached(count int) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return slices.Min(c.next[:]) >= count
}

// finish returns the outcome of a client that should have reached count, and how far it is in each partition.
func (c *client) finish(count int, now time.Time) (Outcome, [partitions]int) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	outcome := c.outcome
	outcome.Library = c.library
	outcome.Role = c.role
	outcome.Route = c.route.name
	for partition, next := range c.next {
		if next < count {
			outcome.Stuck = true
			outcome.Pause = max(outcome.Pause, c.waited(partition, now))
		}
	}
	return outcome, c.next
}

// verify counts the acknowledged records of a producer that are not in the log exactly once. kcat does not say which
// record has failed, so only the number of records counts: each failure lets the acknowledged ones reach one number further.
func (o *Outcome) verify(producer string, acknowledged [partitions]int, log map[record]int) {
	for partition, count := range acknowledged {
		found := 0
		for number := range count + o.failed {
			if copies := log[record{producer, int32(partition), number}]; copies > 0 {
				found++
				o.Duplicated += copies - 1
			}
		}
		o.Lost += max(0, count-found)
	}
}
