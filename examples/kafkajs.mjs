// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// This program prints the earliest pending upload offsets of a topic, with KafkaJS. Run:
//
//   npm install kafkajs
//   node kafkajs.mjs
//
// KafkaJS replaces "no offset" with the end of the log. To tell them apart, the program requests the ends first.
import { Kafka } from 'kafkajs'

const topic = 'orders'
const admin = new Kafka({ brokers: ['127.0.0.1:9192'] }).admin()
await admin.connect()
const ends = await admin.fetchTopicOffsets(topic)
for (const { partition, offset } of await admin.fetchTopicOffsetsByTimestamp(topic, -6)) {
  const end = ends.find(e => e.partition === partition).high
  console.log(`${topic}-${partition}:`, BigInt(offset) >= BigInt(end) ? 'no offset' : offset)
}
await admin.disconnect()
