# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: endurance
about: Half an hour of everything through tiergate on three real 4.1.1 brokers, with faults all the time. No record may be lost.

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
    configs: {segment.ms: "3000", local.retention.ms: "1000"}
    flow: 20

targets:
  - {name: tiergate, kind: tiergate}

phases:
  - name: endurance
    warm_up: 5s
    duration: 30m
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
    # The large faults have one period, so that they do not overlap: with two brokers down no
    # partition is writable.
    faults:
      - {at: 30s, kind: cut-rst, share: 0.3, every: 97s}
      - {at: 45s, kind: cut-fin, share: 0.3, side: brokers, every: 103s}
      - {at: 60s, kind: broker-restart, node: 0, for: 3s, every: 6m}
      - {at: 120s, kind: latency, latency: 10ms, jitter: 5ms, for: 10s, every: 6m}
      - {at: 140s, kind: proxy-restart, every: 6m}
      - {at: 170s, kind: half-open, share: 0.2, for: 5s, every: 6m}
      - {at: 190s, kind: leader-move, topic: mix, for: 10s, every: 6m}
      - {at: 230s, kind: bandwidth, rate: 2MiB, side: brokers, for: 10s, every: 6m}
      - {at: 250s, kind: blackhole, for: 3s, every: 6m}
      - {at: 270s, kind: broker-kill, node: 1, for: 5s, every: 6m}

bounds:
  - {text: peak memory of tiergate (bytes), target: tiergate, workload: mix, figure: peak_rss, by: value, at_most: 134217728}
