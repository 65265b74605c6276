# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""aiokafka: aio.py MODE BOOTSTRAP TOPIC. See doc.go of the package."""

import asyncio
import itertools
import sys

import aiokafka
from aiokafka import admin as ka

from calls import NODES, PASSWORD, PATIENCE, PROTOCOL, TIERED_TOPIC, USERNAME, check, end, failing, numbers, report, tls


def config(bootstrap, **more):
    c = {"bootstrap_servers": bootstrap, "security_protocol": PROTOCOL, "ssl_context": tls(), **more}
    if PROTOCOL.startswith("SASL"):
        c.update(sasl_mechanism="PLAIN", sasl_plain_username=USERNAME, sasl_plain_password=PASSWORD)
    return c


async def calls(bootstrap, topic):
    admin = ka.AIOKafkaAdminClient(**config(bootstrap, request_timeout_ms=PATIENCE * 1000))
    await admin.start()
    with failing("describe"):
        check("nodes", sorted(n["node_id"] for n in (await admin.describe_cluster())["brokers"]), NODES)
    with failing("create"):
        await admin.create_topics([ka.NewTopic(topic, 3, len(NODES))])
    for idempotent in (False, True):
        with failing("produce"):
            await produce(bootstrap, topic, enable_idempotence=idempotent)
    with failing("transaction"):
        await produce(bootstrap, topic, transactional_id=topic + "-transactions")
    with failing("group"):
        await consume(bootstrap, topic, 900)
    with failing("offsets of a group"):
        check("offsets of a group", len(await admin.list_consumer_group_offsets(topic + "-group")), 3)
    if TIERED_TOPIC:
        await tiered(bootstrap)
    with failing("delete"):
        await admin.delete_topics([topic])
    await admin.close()


async def produce(bootstrap, topic, **more):
    async with aiokafka.AIOKafkaProducer(**config(bootstrap, acks="all", **more)) as p:
        if "transactional_id" in more:
            await p.begin_transaction()
        sent = [await p.send(topic, f"plain {i}".encode(), partition=i % 3) for i in range(300)]
        check("produced", len(await asyncio.wait_for(asyncio.gather(*sent), PATIENCE)), 300)
        if "transactional_id" in more:
            await p.commit_transaction()


async def consume(bootstrap, topic, count):
    more = {"group_id": topic + "-group", "auto_offset_reset": "earliest", "enable_auto_commit": False, "isolation_level": "read_committed"}
    async with aiokafka.AIOKafkaConsumer(topic, **config(bootstrap, **more)) as c:
        values = [(await asyncio.wait_for(c.getone(), PATIENCE)).value.decode() for _ in range(count)]
        check("consumed", sorted(values) == sorted(numbers("plain ", 300) * (count // 300)), True)
        await c.commit()


async def tiered(bootstrap):
    """Offsets of a partition of which a part is uploaded."""
    tp = aiokafka.TopicPartition(TIERED_TOPIC, 0)
    async with aiokafka.AIOKafkaConsumer(**config(bootstrap)) as c:
        with failing("earliest"):
            report("earliest", (await c.beginning_offsets([tp]))[tp])
        with failing("latest"):
            report("latest", (await c.end_offsets([tp]))[tp])


async def traffic(bootstrap, topic):
    async with (
        aiokafka.AIOKafkaProducer(**config(bootstrap, acks="all")) as p,
        aiokafka.AIOKafkaConsumer(topic, **config(bootstrap, group_id=topic + "-group", auto_offset_reset="earliest")) as c,
    ):
        await asyncio.gather(send(p, topic), receive(c))


async def send(p, topic):
    for i in itertools.count():
        with failing("produce"):
            await p.send_and_wait(topic, str(i).encode())
            report("produce", i)
        await asyncio.sleep(0.05)


async def receive(c):
    while True:
        with failing("consume"):
            for records in (await c.getmany(timeout_ms=500)).values():
                for r in records:
                    report("consume", r.value.decode())
        await asyncio.sleep(0.01)


asyncio.run({"calls": calls, "traffic": traffic}[sys.argv[1]](sys.argv[2], sys.argv[3]))
end()
