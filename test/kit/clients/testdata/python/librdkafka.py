# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""librdkafka: librdkafka.py MODE BOOTSTRAP TOPIC. See doc.go of the package."""

import collections
import contextlib
import functools
import logging
import os
import re
import select
import sys
import threading
import time

import confluent_kafka as ck
from confluent_kafka import admin as ka

from calls import CA_FILE, GROUP_PROTOCOLS, NODES, PASSWORD, PATIENCE, PROTOCOL, TIERED_TOPIC, USERNAME, call, check, end, numbers, report, send_and_receive

SECURITY = {"security.protocol": PROTOCOL}
if PROTOCOL.endswith("SSL"):
    SECURITY["ssl.ca.location"] = CA_FILE
if keystore := os.environ.get("KEYSTORE_FILE"):
    SECURITY.update({"ssl.certificate.location": keystore, "ssl.key.location": keystore})
if PROTOCOL.startswith("SASL"):
    SECURITY.update({"sasl.mechanism": "SCRAM-SHA-256", "sasl.username": USERNAME, "sasl.password": PASSWORD})


def send(producer, topic, text, count):
    failed = []
    for i in range(count):
        producer.produce(topic, f"{text}{i}", partition=i % 3, on_delivery=lambda e, _: e and failed.append(e))
    check("left after flush", producer.flush(PATIENCE), 0)
    check("deliveries that failed", failed, [])


def consumer(bootstrap, group, **more):
    return ck.Consumer({**SECURITY, "bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest",
                        "enable.auto.commit": False, **{k.replace("_", "."): v for k, v in more.items()}})


def value(message):
    if message.error():
        raise ck.KafkaException(message.error())
    return message.value().decode()


def consume(c, topic, count):
    c.subscribe([topic])
    values, deadline = [], time.monotonic() + PATIENCE
    while len(values) < count and time.monotonic() < deadline:
        values += [value(m) for m in c.consume(500, 0.2)]
    return sorted(values)


def results(futures):
    """The results of what an admin call returns: futures by what they are for."""
    return {k: f.result() for k, f in futures.items()}


def calls(bootstrap, topic):
    admin = ka.AdminClient({**SECURITY, "bootstrap.servers": bootstrap, "socket.timeout.ms": PATIENCE * 1000})
    call("describe", lambda: describe(admin))
    results(admin.create_topics([ka.NewTopic(t, 3, len(NODES)) for t in (topic, topic + "-share")], operation_timeout=PATIENCE))
    await_leaders(admin, topic)
    await_leaders(admin, topic + "-share")
    call("produce and consume", lambda: produce_and_consume(bootstrap, topic))
    if "share" in GROUP_PROTOCOLS:
        call("share group", lambda: share(admin, bootstrap, topic + "-share"))
    call("administer", lambda: administer(admin, topic))
    if TIERED_TOPIC:
        tiered(admin)
    end()


def describe(admin):
    cluster = admin.describe_cluster().result()
    check("nodes", sorted(n.id for n in cluster.nodes), NODES)
    check("controller is a node", cluster.controller.id in NODES, True)


def tiered(admin):
    """Offsets of a partition of which a part is uploaded. librdkafka has no OffsetSpec for the timestamps below -3."""
    for name, spec in (("earliest", ka.OffsetSpec.earliest()), ("latest", ka.OffsetSpec.latest()),
                       ("max timestamp", ka.OffsetSpec.max_timestamp())):
        tp = ck.TopicPartition(TIERED_TOPIC, 0)
        call(name, lambda: report(name, results(admin.list_offsets({tp: spec}))[tp].offset))


def await_leaders(admin, topic):
    """librdkafka's admin calls are tried once each; a new topic's leaders may not know it yet."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return offsets(admin, topic, ka.OffsetSpec.latest())
        except ck.KafkaException as e:
            if time.monotonic() > deadline or not e.args[0].retriable() and e.args[0].code() not in (
                    ck.KafkaError._NOENT, ck.KafkaError.UNKNOWN_TOPIC_OR_PART,
                    ck.KafkaError.NOT_LEADER_FOR_PARTITION, ck.KafkaError.LEADER_NOT_AVAILABLE,
                    ck.KafkaError.UNKNOWN_LEADER_EPOCH):
                raise
            time.sleep(0.05)


def offsets(admin, topic, spec):
    found = results(admin.list_offsets({ck.TopicPartition(topic, p): spec for p in range(3)}))
    return [found[ck.TopicPartition(topic, p)].offset for p in range(3)]


def produce_and_consume(bootstrap, topic):
    send(ck.Producer({**SECURITY, "bootstrap.servers": bootstrap, "enable.idempotence": True}), topic, "plain ", 300)
    committed = sorted(numbers("plain ", 300) + numbers("committed ", 100))
    p = ck.Producer({**SECURITY, "bootstrap.servers": bootstrap, "transactional.id": topic + "-transactions"})
    p.init_transactions()
    p.begin_transaction()
    send(p, topic, "committed ", 100)
    p.commit_transaction()
    p.begin_transaction()
    send(p, topic, "aborted ", 100)
    p.abort_transaction()
    c = consumer(bootstrap, topic + "-classic")
    check("classic group", consume(c, topic, 400) == committed, True)
    p.begin_transaction()
    p.send_offsets_to_transaction(c.position(c.assignment()), c.consumer_group_metadata())
    p.commit_transaction()
    check("offsets in a transaction", len(c.committed(c.assignment(), 30)), 3)
    c.close()
    if "consumer" not in GROUP_PROTOCOLS:
        return
    c = consumer(bootstrap, topic + "-consumer", group_protocol="consumer")
    check("consumer group", consume(c, topic, 400) == committed, True)
    c.commit(asynchronous=False)
    c.close()


class MemberID(logging.Handler):
    """Takes the member id of a share consumer from its debug log, the only place that shows it."""

    id = None

    def emit(self, record):
        if found := re.search(r'updating member id .* -> "(.+)"', record.getMessage()):
            self.id = found[1]
        elif record.levelno > logging.DEBUG:
            print(record.getMessage(), file=sys.stderr)


def share_consumer(bootstrap, group, deadline):
    """A share consumer with a member id that brokers accept.

    librdkafka 2.16 writes its random member ids in base64 with "+" and "/", of which half
    have one; brokers read them with "-" and "_" (Uuid.fromString in
    KafkaApis.handleShareFetchRequest) and answer UNKNOWN_SERVER_ERROR. Such a consumer gets
    nothing and reports no error, so it is replaced before it joins the group.
    """
    while time.monotonic() < deadline:
        member, logger = MemberID(), logging.Logger("librdkafka", logging.DEBUG)
        logger.addHandler(member)
        c = ck.ShareConsumer({**SECURITY, "bootstrap.servers": bootstrap, "group.id": group, "share.acknowledgement.mode": "explicit",
                              "logger": logger, "debug": "cgrp"})
        while member.id is None and time.monotonic() < deadline:
            with contextlib.suppress(ck.IllegalStateException):  # "not subscribed"; the log is delivered all the same
                c.poll(0.05)
        if member.id and not re.search("[+/]", member.id):
            return c
        c.close()
    raise AssertionError("no share consumer logged a valid member id")


def consume_shared(bootstrap, topic, group, count, deadline):
    """One share consumer; returns what it got when it has count records, or nothing more for 10 s;
    the first records may take 30 s.

    That is for share consumers being a preview in librdkafka 2.16: in a cluster in the middle of an upgrade
    one now and then gets the records of some partitions only, with and without tiergate. Another one gets the others.
    """
    values = []
    with share_consumer(bootstrap, group, deadline) as c:
        c.subscribe([topic])
        patience = time.monotonic() + 30
        while len(values) < count and time.monotonic() < min(deadline, patience):
            for message in c.poll(0.2):
                values.append(value(message))
                c.acknowledge(message)
                patience = time.monotonic() + 10
            check("acknowledgements that failed", [e for e in c.commit_sync(30.0).values() if e], [])
    print(f"a share consumer got {len(values)} of {count} records", file=sys.stderr)
    return values


def share(admin, bootstrap, topic):
    group = topic + "-group"
    results(admin.incremental_alter_configs([ka.ConfigResource(ka.ConfigResource.Type.GROUP, group, incremental_configs=[
        ka.ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=ka.AlterConfigOpType.SET)])]))
    send(ck.Producer({**SECURITY, "bootstrap.servers": bootstrap}), topic, "shared ", 200)
    values, deadline = [], time.monotonic() + PATIENCE
    while len(values) < 200 and time.monotonic() < deadline:
        values += consume_shared(bootstrap, topic, group, 200 - len(values), deadline)
    check("shared records", len(values), 200)
    check("share group", sorted(values) == numbers("shared ", 200), True)


def administer(admin, topic):
    resource = ka.ConfigResource(ka.ConfigResource.Type.TOPIC, topic, incremental_configs=[
        ka.ConfigEntry("retention.ms", "123456789", incremental_operation=ka.AlterConfigOpType.SET)])
    results(admin.incremental_alter_configs([resource]))
    deadline = time.monotonic() + PATIENCE  # any broker answers, by the metadata that it has by then
    while results(admin.describe_configs([resource]))[resource]["retention.ms"].value != "123456789" and time.monotonic() < deadline:
        time.sleep(0.05)
    check("retention.ms", results(admin.describe_configs([resource]))[resource]["retention.ms"].value, "123456789")
    last = str(NODES[-1])
    broker = ka.ConfigResource(ka.ConfigResource.Type.BROKER, last)
    check("node.id of the last node", results(admin.describe_configs([broker]))[broker]["node.id"].value, last)
    results(admin.delete_records([ck.TopicPartition(topic, 0, 10)]))
    check("earliest after deletion", offsets(admin, topic, ka.OffsetSpec.earliest())[0], 10)
    results(admin.create_partitions([ka.NewPartitions(topic, 4)], operation_timeout=PATIENCE))
    # Nothing to elect is an answer too: the preferred replicas lead.
    elected = admin.elect_leaders(ck.ElectionType.PREFERRED, [ck.TopicPartition(topic, 0)]).result()
    check("elections", [e and e.code() for e in elected.values()] in ([None], [ck.KafkaError.ELECTION_NOT_NEEDED]), True)
    groups = [topic + "-" + p for p in GROUP_PROTOCOLS if p != "share"]
    listed = {g.group_id for g in admin.list_consumer_groups().result().valid}
    check("groups", sorted(listed & set(groups)), groups)
    check("described groups", sorted(results(admin.describe_consumer_groups(groups))), groups)
    wanted = [ck.ConsumerGroupTopicPartitions(groups[0])]
    check("offsets of a group", len(results(admin.list_consumer_group_offsets(wanted))[groups[0]].topic_partitions), 3)
    described = results(admin.describe_topics(ck.TopicCollection([topic])))[topic]
    check("leaders", all(p.leader.id in NODES for p in described.partitions), True)
    results(admin.delete_consumer_groups(groups))
    results(admin.delete_topics([topic, topic + "-share"], operation_timeout=PATIENCE))


def numbered(bootstrap, topic):
    """Produces and consumes numbers until a line comes in; each must be at one offset and come back.

    That a record came twice, from the same offset, is said on its own.
    """
    errors, seen, places, done = [], set(), collections.Counter(), threading.Event()

    def fatal(e):  # that a connection was lost is told as well, and is no error of the client's
        if e.fatal():
            errors.append(str(e))

    def consuming():
        c = ck.Consumer({**SECURITY, "bootstrap.servers": bootstrap, "group.id": topic + "-librdkafka", "auto.offset.reset": "earliest", "error_cb": fatal})
        c.subscribe([topic])
        while not done.is_set():
            for m in c.consume(500, 0.1):
                if m.error():
                    errors.append(str(m.error()))
                else:
                    seen.add(m.value())
                    places[m.value(), m.partition(), m.offset()] += 1
        c.close()

    thread = threading.Thread(target=consuming)
    thread.start()
    # With more in flight, librdkafka duplicates records when leaders move, with no proxy in
    # between too: https://github.com/confluentinc/librdkafka/issues/4953.
    p, sent = ck.Producer({**SECURITY, "bootstrap.servers": bootstrap, "enable.idempotence": True, "max.in.flight": 1, "error_cb": fatal}), 0
    while not select.select([sys.stdin], [], [], 0.02)[0]:
        p.produce(topic, str(sent), partition=sent % 3, on_delivery=lambda e, _: e and errors.append(str(e)))
        p.poll(0)
        sent += 1
    p.flush(PATIENCE)
    deadline = time.monotonic() + PATIENCE
    while len(seen) < sent and time.monotonic() < deadline:
        time.sleep(0.05)
    done.set()
    thread.join()
    again = {place: n for place, n in places.items() if n > 1}
    copies = collections.Counter(number for number, _, _ in places)
    duplicated = [place for place in places if copies[place[0]] > 1]
    print(*errors, "came again:", again, "duplicated:", duplicated, sep="\n", file=sys.stderr)
    print(f"sent {sent} distinct {len(seen)} consumed {len(places)} errors {len(errors)} again {len(again)}")


def traffic(bootstrap, topic):
    p = ck.Producer({**SECURITY, "bootstrap.servers": bootstrap})
    c = consumer(bootstrap, topic + "-group", enable_auto_commit=True)
    c.subscribe([topic])

    def named(error):
        if error:
            raise AssertionError(error.name())

    def send(value):
        outcome = []
        p.produce(topic, value, on_delivery=lambda e, _: outcome.append(e))
        p.flush()
        named(outcome[0])

    def receive():
        m = c.poll(0.5)
        if m is None:
            return []
        named(m.error())
        return [m.value()]

    send_and_receive(send, receive)


def touch(bootstrap, topic):
    """Sends a record to each partition, and tries until the test ends it."""
    p = ck.Producer({**SECURITY, "bootstrap.servers": bootstrap})
    for i in range(3):
        p.produce(topic, "touch", partition=i)
    p.flush()


def repeat(f):
    """Calls f until it succeeds, or fails with an error that is not retriable."""
    while True:
        try:
            return f()
        except ck.KafkaException as e:
            if not e.args[0].retriable():
                raise
            print(e, file=sys.stderr)


def play(bootstrap, topic, what):
    role, name = what.split("=")
    if role in ("classic", "consumer"):
        c = consumer(bootstrap, name, group_protocol=role)
        c.subscribe([topic])
        report(what, "started")
        partitions = set()
        while len(partitions) < 3:
            for m in c.consume(3, 0.5):
                if m.error():
                    print(m.error(), file=sys.stderr)
                else:
                    partitions.add(m.partition())
        c.close()
    elif role == "producer":
        p = ck.Producer({**SECURITY, "bootstrap.servers": bootstrap})
        report(what, "started")
        send(p, topic + "-out", "x" * 70_000, 3)
    else:
        p = ck.Producer({**SECURITY, "bootstrap.servers": bootstrap, "transactional.id": name})
        report(what, "started")
        repeat(p.init_transactions)
        p.begin_transaction()
        send(p, topic + "-out", "x" * 70_000, 3)
        repeat(p.commit_transaction)
    report(what, "done")


def once(bootstrap, topic, *roles):
    for what in roles:
        threading.Thread(target=call, args=(what, functools.partial(play, bootstrap, topic, what))).start()


{"calls": calls, "numbered": numbered, "once": once, "touch": touch, "traffic": traffic}[sys.argv[1]](*sys.argv[2:])
