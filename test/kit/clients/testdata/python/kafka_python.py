# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""kafka-python, old and new: kafka_python.py MODE BOOTSTRAP TOPIC. See doc.go of the package."""

import sys
import time

import kafka
from kafka import admin as ka

from calls import NODES, PASSWORD, PATIENCE, PROTOCOL, TIERED_TOPIC, USERNAME, call, check, end, numbers, report, send_and_receive, tls


def config(bootstrap, **more):
    c = {"bootstrap_servers": bootstrap, "security_protocol": PROTOCOL, **more}
    if PROTOCOL.endswith("SSL"):
        c["ssl_context"] = tls()
    if PROTOCOL.startswith("SASL"):
        c.update(sasl_mechanism="PLAIN", sasl_plain_username=USERNAME, sasl_plain_password=PASSWORD)
    if kafka.__version__.startswith("2."):
        c["api_version_auto_timeout_ms"] = PATIENCE * 1000  # or a broker that needs 2 s to respond is none
    return c


def calls(bootstrap, topic):
    admin = ka.KafkaAdminClient(**config(bootstrap, request_timeout_ms=PATIENCE * 1000))
    call("describe", lambda: check("nodes", sorted(n.get("node_id", n.get("broker_id")) for n in admin.describe_cluster()["brokers"]), NODES))
    call("version guess", lambda: report("version guess", version_guess(admin)))
    call("create", lambda: admin.create_topics([ka.NewTopic(topic, 3, len(NODES))]))
    call("produce", lambda: produce(bootstrap, topic))
    call("group", lambda: consume(bootstrap, topic))
    call("offsets of a group", lambda: check("offsets of a group", len(committed(admin, topic + "-group")), 3))
    if TIERED_TOPIC:
        tiered(bootstrap, admin)
    call("delete", lambda: admin.delete_topics([topic]))
    end()


def version_guess(admin):
    """The version that the broker seems to have."""
    if hasattr(admin, "get_broker_version_data"):
        return admin.get_broker_version_data(NODES[0]).broker_version_str
    return ".".join(map(str, admin.config["api_version"]))


def produce(bootstrap, topic):
    p = kafka.KafkaProducer(**config(bootstrap, acks="all", retries=1000))
    sent = [p.send(topic, f"plain {i}".encode(), partition=i % 3) for i in range(300)]
    check("produced", len([f.get(PATIENCE) for f in sent]), 300)
    p.close()


def consume(bootstrap, topic):
    c = kafka.KafkaConsumer(topic, **config(bootstrap, group_id=topic + "-group", auto_offset_reset="earliest", enable_auto_commit=False))
    values, deadline = [], time.monotonic() + PATIENCE
    while len(values) < 300 and time.monotonic() < deadline:
        for records in c.poll(500).values():
            values += [r.value.decode() for r in records]
    check("consumed", sorted(values) == numbers("plain ", 300), True)
    c.commit()
    c.close()


def committed(admin, group):
    if hasattr(admin, "list_consumer_group_offsets"):
        return admin.list_consumer_group_offsets(group)
    return admin.list_group_offsets([group])[group]


def tiered(bootstrap, admin):
    """Offsets of a partition of which a part is uploaded; the new version takes any timestamp."""
    tp = kafka.TopicPartition(TIERED_TOPIC, 0)
    c = kafka.KafkaConsumer(**config(bootstrap))
    call("earliest", lambda: report("earliest", c.beginning_offsets([tp])[tp]))
    call("latest", lambda: report("latest", c.end_offsets([tp])[tp]))
    c.close()
    if hasattr(admin, "list_partition_offsets"):
        for name, timestamp in (("max timestamp", -3), ("earliest local", -4), ("latest tiered", -5), ("earliest pending upload", -6)):
            call(name, lambda: report(name, admin.list_partition_offsets({tp: timestamp})[tp].offset))


def traffic(bootstrap, topic):
    p = kafka.KafkaProducer(**config(bootstrap, acks="all"))
    c = kafka.KafkaConsumer(topic, **config(bootstrap, group_id=topic + "-group", auto_offset_reset="earliest"))
    send_and_receive(lambda value: p.send(topic, value).get(), lambda: [r.value for records in c.poll(500).values() for r in records])


{"calls": calls, "traffic": traffic}[sys.argv[1]](sys.argv[2], sys.argv[3])
