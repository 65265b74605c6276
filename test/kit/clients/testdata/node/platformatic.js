// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// @platformatic/kafka: platformatic.js MODE BOOTSTRAP TOPIC. See doc.go of the package.

import { Admin, Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'
import { bootstrap, call, check, end, fail, mode, nodes, numbers, report, sasl, sendNumbers, tieredTopic, tls, topic } from './calls.js'

const config = {
  clientId: 'matrix',
  bootstrapBrokers: [bootstrap],
  tls,
  tlsServerName: tls && true,
  sasl: sasl && { mechanism: 'PLAIN', ...sasl },
  // By default a broker has 5 s for a connection and for a new topic, and 4 tries.
  ...(mode === 'calls' && { connectTimeout: 60_000, timeout: 120_000, requestTimeout: 180_000, retries: 60 })
}
const protocols = (process.env.GROUP_PROTOCOLS ?? 'classic,consumer').split(',').filter(p => p !== 'share')
const admin = new Admin(config)

async function consume (groupProtocol) {
  const consumer = new Consumer({ ...config, groupId: `${topic}-${groupProtocol}`, groupProtocol, deserializers: stringDeserializers })
  const stream = await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest', autocommit: false })
  const values = []
  for await (const message of stream) {
    values.push(message.value)
    await message.commit()
    if (values.length === 300) {
      break
    }
  }
  await consumer.close(true)
  check(`${groupProtocol} group`, values.sort().join() === numbers('plain ', 300).join(), true)
}

async function receive () {
  const consumer = new Consumer({ ...config, groupId: topic + '-group', deserializers: stringDeserializers })
  while (true) {
    try {
      for await (const message of await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })) {
        report('consume', message.value)
      }
    } catch (e) {
      fail('consume', e)
      await new Promise(resolve => setTimeout(resolve, 100))
    }
  }
}

if (mode === 'traffic') {
  receive()
  const producer = new Producer({ ...config, serializers: stringSerializers })
  await sendNumbers(value => producer.send({ messages: [{ topic, value }], acks: -1 }))
}
await call('describe', async () => {
  const { brokers } = await admin.metadata({ topics: [] })
  check('nodes', [...brokers.keys()].sort(), nodes)
})
await call('create', () => admin.createTopics({ topics: [topic], partitions: 3, replicas: nodes.length }))
await call('produce', async () => {
  const producer = new Producer({ ...config, serializers: stringSerializers, idempotent: true })
  const messages = Array.from({ length: 300 }, (_, i) => ({ topic, value: 'plain ' + i, partition: i % 3 }))
  check('produced', (await producer.send({ messages })).offsets.length, 3)
  await producer.close()
})
for (const protocol of protocols) {
  await call(`${protocol} group`, () => consume(protocol))
}
await call('offsets of a group', async () => {
  const [group] = await admin.listConsumerGroupOffsets({ groups: [topic + '-classic'] })
  check('offsets of a group', group.topics[0].partitions.length, 3)
})
if (tieredTopic) {
  const specs = { earliest: -2n, latest: -1n, 'max timestamp': -3n, 'earliest local': -4n, 'latest tiered': -5n, 'earliest pending upload': -6n }
  for (const [name, timestamp] of Object.entries(specs)) {
    await call(name, async () => {
      const [found] = await admin.listOffsets({ topics: [{ name: tieredTopic, partitions: [{ partitionIndex: 0, timestamp }] }] })
      report(name, found.partitions[0].offset)
    })
  }
}
await call('delete', () => admin.deleteTopics({ topics: [topic] }))
end()
