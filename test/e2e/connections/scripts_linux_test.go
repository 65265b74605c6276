// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package connections

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"tiergate/test/kit/clients"
)

// scripts start a producer, send one record with acks=0 and close, many times. Both libraries open a connection for that
// record, and send nothing before it. Their arguments are BOOTSTRAP TOPIC PARTITION TIMES CA_FILE.
var scripts = []struct{ client, file, source string }{
	{"kafka-python", "once.py", `
import sys
from kafka import KafkaProducer

bootstrap, topic, partition, times, ca = sys.argv[1:]
for _ in range(int(times)):
    producer = KafkaProducer(bootstrap_servers=bootstrap, acks=0, security_protocol="SSL", ssl_cafile=ca,
                             api_version_auto_timeout_ms=60000)
    producer.send(topic, b"record", partition=int(partition))
    producer.flush()
    producer.close()
`},
	{"kafkajs", "once.mjs", `
import { readFileSync } from 'node:fs'
import kafkajs from 'kafkajs'

const [bootstrap, topic, partition, times, ca] = process.argv.slice(2)
const kafka = new kafkajs.Kafka({ brokers: [bootstrap], ssl: { ca: [readFileSync(ca)] }, connectionTimeout: 60_000 })
for (let i = 0; i < Number(times); i++) {
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, acks: 0, messages: [{ value: 'record', partition: Number(partition) }] })
  await producer.disconnect()
}
`},
}

// runScripts has TLS 1.3 on both sides. The record, the end of the handshake and the close may reach the broker together.
func (c *cluster) runScripts(t *testing.T, w way) {
	const times = 40
	bootstrap := c.Node(1).ListenerAddress(withTLS)
	if w.binary != "" {
		upstream, listener := c.tlsKeys()
		bootstrap, _ = w.toCluster(t, []string{bootstrap}, upstream, listener)
	}
	for _, script := range scripts {
		client, err := clients.One(script.client)
		must(t, err)
		file := filepath.Join(t.TempDir(), script.file)
		must(t, os.WriteFile(file, []byte(script.source), 0o600))
		c.count(t, w, client.Name+" "+client.Version, times, func() {
			ctx, cancel := context.WithTimeout(t.Context(), 5*patience) // The library may have to be installed.
			defer cancel()
			cmd, err := client.Script(ctx, file)
			must(t, err)
			cmd.Args = append(cmd.Args, bootstrap, topic, fmt.Sprint(c.partition), fmt.Sprint(times), c.caFile)
			if output, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", script.file, err, output)
			}
		})
	}
}
