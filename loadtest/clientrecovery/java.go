// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	_ "embed" // for the Java source
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"tiergate/loadtest/rig/kafka"
)

//go:embed Clients.java
var javaSource []byte

// startJava runs Kafka's own clients until the scene ends. They share one process, so its start and its garbage collections
// delay all routes alike.
func (s *scene) startJava(ctx context.Context, clients []*client) error {
	tool := kafka.Tool{
		Class:     "Clients",
		ClassPath: s.options.Dir,
		JVM: []string{
			"-Xmx" + strconv.Itoa(128+len(clients)*3*partitions*maxFetch>>20) + "m",
			"-Dsun.net.inetaddr.ttl=0", // By default, Java remembers the address of a name for 30 s.
		},
	}
	byID := map[string]*client{}
	for _, c := range clients {
		byID[c.id] = c
		file := filepath.Join(s.dir, c.id+".properties")
		if err := os.WriteFile(file, []byte(strings.Join(s.javaProperties(c), "\n")+"\n"), 0o644); err != nil {
			return err
		}
		topic := s.consumed
		if c.role != Consumer {
			topic = s.produced
		}
		tool.Args = append(tool.Args, c.role, topic, file)
	}
	return s.startProgram(ctx, clientProgram{
		name:     Java,
		cmd:      s.cluster.Jars().Command(tool, s.dir),
		clients:  clients,
		input:    func(int) string { return "\n" },
		progress: func(line string) bool { return javaProgress(line, byID) },
	})
}

func (s *scene) javaProperties(c *client) []string {
	timeout := milliseconds(s.event.requestTimeout())
	properties := []string{
		"bootstrap.servers=" + strings.Join(c.route.bootstrap, ","),
		"client.id=" + c.id,
		"reconnect.backoff.max.ms=" + milliseconds(s.options.Backoff),
		"retry.backoff.max.ms=" + milliseconds(s.options.Backoff),
		"request.timeout.ms=" + timeout,
		"socket.connection.setup.timeout.ms=" + timeout,
		"socket.connection.setup.timeout.max.ms=" + timeout,
		"enable.metrics.push=false",
		"security.protocol=" + c.route.securityProtocol(),
	}
	if s.event.restartsProxy {
		properties = append(properties, "metadata.recovery.strategy=none") // This is the default before Kafka 4.0.
	}
	if c.route.sasl {
		login := fmt.Sprintf("sasl.jaas.config=%susername=%q password=%q;", plainModule, user, password)
		properties = append(properties, "sasl.mechanism=PLAIN", login)
	}
	if c.route.tls != nil {
		properties = append(properties,
			"ssl.truststore.type=PEM",
			// The path is relative, because the absolute one may have characters that need an escape.
			"ssl.truststore.location=../"+filepath.Base(c.route.tls.caFile),
			// A Java that has just started decrypts AES so slowly that large records would use up the margin.
			"ssl.cipher.suites=TLS_CHACHA20_POLY1305_SHA256",
		)
	}
	if c.role != Consumer {
		never := milliseconds(time.Hour)
		properties = append(properties, producerProperties(c.role)...)
		return append(properties, "delivery.timeout.ms="+never, "max.block.ms="+never)
	}
	return append(properties,
		"auto.offset.reset=none",
		"fetch.max.wait.ms="+milliseconds(s.event.fetchWait()),
		"max.partition.fetch.bytes="+strconv.Itoa(maxFetch),
	)
}

// javaProgress parses a line that Clients.java has printed.
func javaProgress(line string, clients map[string]*client) bool {
	id, rest, _ := strings.Cut(line, " ")
	c := clients[id]
	if c == nil {
		return false
	}
	var partition uint
	var offset int // It is -1 with acks=0.
	_, err := fmt.Sscanf(rest, "%d %d", &partition, &offset)
	switch {
	case err != nil || partition >= partitions:
		c.fail("%s", rest)
		return false
	case c.role != Consumer:
		c.acknowledged(int(partition), time.Now())
	default:
		c.consumed(int(partition), offset, time.Now())
	}
	return true
}
