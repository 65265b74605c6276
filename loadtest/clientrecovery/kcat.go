// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"tiergate/loadtest/rig/kafka"
)

const (
	// kcatLine is the length of a producer's input line. kcat 1.7 reads its input in blocks of this size, and waits until one is full.
	kcatLine = 1024
	// kcatKeys has a key for each partition. librdkafka chooses the partition by the key's CRC-32.
	kcatKeys = "da"
)

// kcat returns a command of kcat with these arguments and properties. No file of the user configures it.
func kcat(r route, args []string, properties ...string) *exec.Cmd {
	args = append(args, "-F", os.DevNull, "-b", strings.Join(r.bootstrap, ","))
	properties = append(properties, "broker.address.family=v4", "security.protocol="+r.securityProtocol())
	if r.tls != nil {
		properties = append(properties, "ssl.ca.location="+r.tls.caFile)
	}
	if r.sasl {
		properties = append(properties, "sasl.mechanism=PLAIN", "sasl.username="+user, "sasl.password="+password)
	}
	for _, property := range properties {
		args = append(args, "-X", property)
	}
	return exec.Command("kcat", args...)
}

// startKcat runs a client of librdkafka until the scene ends.
func (s *scene) startKcat(ctx context.Context, c *client) error {
	timeout := milliseconds(s.event.requestTimeout())
	properties := []string{
		"client.id=" + c.id,
		"reconnect.backoff.ms=100",
		"reconnect.backoff.max.ms=" + milliseconds(s.options.Backoff),
		"socket.timeout.ms=" + timeout,
		"socket.connection.setup.timeout.ms=" + timeout,
		"api.version.request.timeout.ms=" + timeout,
		// By default, librdkafka takes a broker that does not respond to ApiVersions for Kafka 0.10, for some time.
		"api.version.fallback.ms=0",
	}
	// With -E, kcat keeps running while all brokers are down. -m is how long it waits for the first metadata.
	args := []string{"-E", "-m", strconv.Itoa(int(kafka.WaitTimeout.Seconds()))}
	p := clientProgram{name: c.id, clients: []*client{c}}
	if c.role != Consumer {
		args = append(args, "-P", "-t", s.produced, "-K", ":", "-vv")
		properties = append(properties, producerProperties(c.role)...)
		properties = append(properties,
			"message.timeout.ms=0",
			// With more requests in flight, librdkafka 2.0 can end with "rewound sequence number" after NOT_LEADER_OR_FOLLOWER.
			"max.in.flight=1",
		)
		p.input = func(number int) string { return kcatInput(value(c.id, number)) }
		p.progress = c.kcatDelivery
	} else {
		args = append(args, "-C", "-t", s.consumed, "-o", "0", "-u", "-f", `consumed %p %o\n`)
		properties = append(properties,
			"check.crcs=true",
			"fetch.wait.max.ms="+milliseconds(s.event.fetchWait()),
			"fetch.error.backoff.ms="+milliseconds(s.options.Backoff),
			"max.partition.fetch.bytes="+strconv.Itoa(maxFetch),
		)
		p.progress = c.kcatRecord
	}
	p.cmd = kcat(c.route, args, properties...)
	return s.startProgram(ctx, p)
}

// kcatInput returns a line with the value for each partition.
func kcatInput(value string) string {
	var lines strings.Builder
	for _, key := range kcatKeys {
		fmt.Fprintf(&lines, "%c:%-*s\n", key, kcatLine-len("k:\n"), value)
	}
	return lines.String()
}

// kcatDelivery parses a line of a producer.
func (c *client) kcatDelivery(line string) bool {
	if strings.HasPrefix(line, "% Delivery failed") {
		c.fail("%s", line)
		return false
	}
	var partition uint
	_, err := fmt.Sscanf(line, "%% Message delivered to partition %d", &partition)
	if err != nil || partition >= partitions {
		return false
	}
	c.acknowledged(int(partition), time.Now())
	return true
}

// kcatRecord parses a line of a consumer.
func (c *client) kcatRecord(line string) bool {
	if strings.HasPrefix(line, "% Reached end of topic") {
		return true // This line follows almost every record, and would fill the log.
	}
	var partition, offset uint
	_, err := fmt.Sscanf(line, "consumed %d %d", &partition, &offset)
	if err != nil || partition >= partitions {
		return false
	}
	c.consumed(int(partition), int(offset), time.Now())
	return true
}

// list runs `kcat -L` once. Its connections do not time out, so it is stuck if its only connection leads to a silent broker.
func (s *scene) list(ctx context.Context, r route, number int) Outcome {
	never := milliseconds(kafka.WaitTimeout)
	args := []string{"-L", "-m", strconv.Itoa(int(s.options.Patience.Seconds()))}
	cmd := s.hosts.wrap(kcat(r, args, "api.version.request.timeout.ms="+never, "socket.connection.setup.timeout.ms="+never))
	outcome := Outcome{Library: Librdkafka, Role: Lister, Route: r.name}
	log, err := os.Create(filepath.Join(s.dir, fmt.Sprintf("%s-%s-%s-%d.log", Librdkafka, Lister, r.name, number)))
	if err != nil {
		outcome.Error = err.Error()
		return outcome
	}
	defer log.Close()
	cmd.Stdout = log
	cmd.Stderr = log
	began := time.Now()
	process, err := kafka.StartProcess(cmd)
	if err != nil {
		outcome.Error = err.Error()
		return outcome
	}
	defer context.AfterFunc(ctx, process.Kill)()
	outcome.Stuck = process.Err() != nil
	outcome.Pause = time.Since(began)
	return outcome
}
