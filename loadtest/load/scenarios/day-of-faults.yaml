# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: day-of-faults
about: >-
  Everything through tiergate on three real 4.1.1 brokers for 45 minutes, with the faults of a day at random times: each
  large one happens every 48 minutes of the day. No record may be lost, and no -6 offset may be wrong, also while tiering
  is switched.

clusters:
  - {name: main, kind: real, version: 4.1.1, brokers: 3, heap: 320MiB}

topics:
  - {name: history, partitions: 6, replicas: 3, tiered: true, records: 60000, record_size: 1KiB, uploaded: true}
  - name: moving
    partitions: 60
    replicas: 3
    tiered: true
    records: 600
    record_size: 200
    # Uploads pause at every restart of a broker: with segments of 3 s, brokers had all their descriptors in use after 40 minutes.
    configs: {segment.ms: "30000", local.retention.ms: "1000"}
    flow: 20

targets:
  # This load would stay on one event loop.
  - {name: tiergate, kind: tiergate, config: {runtime: {event_loops: 3, cycle_loops: true}}}

phases:
  - name: day
    warm_up: 5s
    duration: 45m
    workloads:
      - {name: mix, kind: produce-consume, rate: 500, partitions: 12, replicas: 3, consumers: 2, configs: {min.insync.replicas: "2"}}
      - {name: keyed, kind: produce-consume, rate: 100, partitions: 4, replicas: 3, record_size: 500, keys: 1000, compression: lz4, linger: 20ms, configs: {min.insync.replicas: "2"}}
      # Transactions follow each other, and one takes up to a second on busy brokers: smaller ones never catch up after a fault.
      - {name: transactions, kind: produce-consume, rate: 100, partitions: 4, replicas: 3, record_size: 500, transaction: 500, abort_share: 0.2, configs: {min.insync.replicas: "2"}}
      - {name: slow, kind: produce-consume, rate: 50, partitions: 4, replicas: 3, consume_rate: 40, configs: {min.insync.replicas: "2"}}
      - {name: churn, kind: group-churn, rate: 50, partitions: 6, replicas: 3, consumers: 3, every: 10s, configs: {min.insync.replicas: "2"}}
      - {name: catch-up, kind: catch-up, topic: history, consume_rate: 1000}
      - {name: connections, kind: connections, clients: 20, rate: 10, hold: 500ms}
      - {name: admin, kind: admin, clients: 2, rate: 5}
      - {name: lookups, kind: pending-upload, topic: moving, clients: 8, every: 200ms}
      - {name: tiering, kind: tiering-changes, clients: 4, replicas: 3, every: 2s}
    # The large faults have one period and random times in it that do not overlap: with two
    # brokers down no partition is writable. 30 of each.
    faults:
      - {at: 10s, kind: cut-rst, share: 0.3, every: 31s, within: 10s}
      - {at: 15s, kind: cut-fin, share: 0.3, side: brokers, every: 37s, within: 10s}
      - {at: 20s, kind: broker-restart, node: 0, for: 3s, every: 90s, within: 3s}
      - {at: 42s, kind: latency, latency: 10ms, jitter: 5ms, for: 5s, every: 90s, within: 3s}
      - {at: 50s, kind: proxy-restart, every: 90s, within: 3s}
      - {at: 57s, kind: half-open, share: 0.2, for: 5s, every: 90s, within: 3s}
      - {at: 65s, kind: broker-kill, node: 1, for: 3s, every: 90s, within: 3s}
      - {at: 87s, kind: leader-move, topic: mix, for: 5s, every: 90s, within: 3s}
      - {at: 95s, kind: bandwidth, rate: 2MiB, side: brokers, for: 5s, every: 90s, within: 3s}
      - {at: 103s, kind: blackhole, for: 3s, every: 90s, within: 3s}

bounds:
  - {text: peak memory of tiergate (bytes), target: tiergate, workload: mix, figure: peak_rss, by: value, at_most: 134217728}
