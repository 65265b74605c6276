# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# With --cluster and real brokers, "run quick" runs the scenario quick-cluster instead, or with --through, quick-gateway.
name: quick
about: Everything once, on the simulated cluster, in 20 seconds. Needs only Go; its figures are not meaningful.

clusters:
  - {name: main, kind: sim, version: 4.1.1, brokers: 3}

topics:
  - {name: tiered, partitions: 6, tiered: true, records: 6000, record_size: 256, uploaded: true}
  - {name: plain, partitions: 3, records: 1200, record_size: 256}
  - {name: moving, partitions: 12, tiered: true, records: 1200, record_size: 100, flow: 200, uploaded: true}

targets:
  - {name: direct, kind: direct}
  - {name: tiergate, kind: tiergate, baseline: direct}

phases:
  - name: produce
    warm_up: 300ms
    duration: 1s
    workloads:
      - {name: produce, kind: produce, clients: 2, partitions: 6, in_flight: 500}
  - name: mixed
    warm_up: 300ms
    duration: 2s
    workloads:
      - {name: mix, kind: produce-consume, rate: 1000, partitions: 6, record_size: 512, consumers: 2, in_flight: 1000}
      - {name: keyed, kind: produce-consume, rate: 300, partitions: 3, record_size: 200, keys: 50, compression: zstd, acks: leader, in_flight: 500}
      - {name: transactions, kind: produce-consume, rate: 300, partitions: 3, record_size: 200, transaction: 50, abort_share: 0.3, in_flight: 500}
      - {name: slow, kind: produce-consume, rate: 200, partitions: 3, record_size: 200, consume_rate: 100, in_flight: 500}
      - {name: churn, kind: group-churn, rate: 200, partitions: 4, record_size: 200, consumers: 2, every: 700ms, in_flight: 500}
      - {name: admin, kind: admin, clients: 2, rate: 50}
      - {name: connections, kind: connections, clients: 20, rate: 50, hold: 100ms}
  - name: read
    warm_up: 300ms
    duration: 1s
    workloads:
      - {name: consume, kind: consume, topic: tiered, clients: 2}
      - {name: catch-up, kind: catch-up, topic: tiered}
      - {name: raw-fetch, kind: requests, topic: plain}
      - {name: list-offsets, kind: requests, api: list-offsets, topic: tiered}
      - {name: metadata, kind: requests, api: metadata, topic: tiered}
  - name: lookups
    warm_up: 300ms
    duration: 2s
    workloads:
      - {name: pending-upload, kind: pending-upload, topic: moving, clients: 8, targets: [tiergate]}
      - {name: pending-upload, kind: pending-upload, topic: moving, clients: 8, timestamp: -5, targets: [direct]}
  - name: faults
    targets: [tiergate]
    duration: 3s
    workloads:
      - {name: mix-under-faults, kind: produce-consume, rate: 400, partitions: 3, record_size: 200, in_flight: 2000}
      - {name: lookups-under-faults, kind: pending-upload, topic: moving, clients: 4, every: 10ms}
    faults:
      - {at: 300ms, kind: proxy-restart}
      - {at: 1s, kind: cut-rst, share: 0.5, every: 400ms}
      - {at: 2s, kind: latency, latency: 5ms, jitter: 2ms, for: 500ms}
