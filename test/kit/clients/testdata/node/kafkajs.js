// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// KafkaJS: kafkajs.js MODE BOOTSTRAP TOPIC. See doc.go of the package.

import kafkajs from 'kafkajs'
import { bootstrap, call, check, end, fail, mode, nodes, numbers, report, sasl, sendNumbers, tieredTopic, tls, topic } from './calls.js'

const kafka = new kafkajs.Kafka({
  brokers: [bootstrap],
  ssl: tls,
  sasl: sasl && { mechanism: 'plain', ...sasl },
  logLevel: kafkajs.logLevel.ERROR,
  // By default a broker must respond to the first requests within 1 s.
  ...(mode === 'calls' && { connectionTimeout: 60_000, requestTimeout: 180_000, retry: { retries: 30 } })
})
const admin = kafka.admin()

async function produce (options, send) {
  const producer = kafka.producer(options)
  await producer.connect()
  const messages = Array.from({ length: 300 }, (_, i) => ({ value: 'plain ' + i, partition: i % 3 }))
  await send(producer, { topic, messages })
  await producer.disconnect()
}

async function transaction (producer, batch) {
  const transaction = await producer.transaction()
  await transaction.send(batch)
  await transaction.commit()
}

async function consume (count) {
  const consumer = kafka.consumer({ groupId: topic + '-group' })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const values = []
  await new Promise((resolve, reject) => {
    consumer.on('consumer.crash', e => reject(e.payload.error))
    consumer.run({
      eachMessage: async ({ message }) => {
        values.push(message.value.toString())
        if (values.length === count) {
          resolve()
        }
      }
    }).catch(reject)
  })
  await consumer.disconnect() // commits
  check('consumed', values.sort().join() === [...numbers('plain ', 300), ...numbers('plain ', 300)].sort().join(), true)
}

// When its retries end, KafkaJS wraps every kind of error in the same class.
const rootCause = e => e.cause ? rootCause(e.cause) : e

if (mode === 'traffic') {
  const producer = kafka.producer()
  const consumer = kafka.consumer({ groupId: topic + '-group' })
  await Promise.all([producer.connect(), consumer.connect()])
  await consumer.subscribe({ topic, fromBeginning: true })
  consumer.on('consumer.crash', e => fail('consume', rootCause(e.payload.error)))
  await consumer.run({ eachMessage: async ({ message }) => report('consume', message.value) })
  await sendNumbers(value => producer.send({ topic, messages: [{ value }] }).catch(e => { throw rootCause(e) }))
}
await call('connect', () => admin.connect())
await call('describe', async () => {
  const cluster = await admin.describeCluster()
  check('nodes', cluster.brokers.map(b => b.nodeId).sort(), nodes)
})
await call('create', async () => check('created', await admin.createTopics({
  timeout: 120_000, waitForLeaders: true, topics: [{ topic, numPartitions: 3, replicationFactor: nodes.length }]
}), true))
await call('produce', () => produce({}, (p, batch) => p.send(batch)))
await call('transaction', () => produce({ transactionalId: topic + '-transactions', maxInFlightRequests: 1, idempotent: true }, transaction))
await call('group', () => consume(600))
await call('offsets of a group', async () => {
  const [offsets] = await admin.fetchOffsets({ groupId: topic + '-group', topics: [topic] })
  check('offsets of a group', offsets.partitions.length, 3)
})
if (tieredTopic) {
  await call('offsets', async () => {
    const [{ low, high }] = await admin.fetchTopicOffsets(tieredTopic)
    report('earliest', low)
    report('latest', high)
  })
}
await call('delete', () => admin.deleteTopics({ timeout: 120_000, topics: [topic] }))
end()
