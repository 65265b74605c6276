# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: instances
about: Three tiergates behind HAProxy on three real 4.1.1 brokers. One is killed, one is added, all are restarted in turn. No record may be lost.

clusters:
  - {name: main, kind: real, version: 4.1.1, brokers: 3, heap: 320MiB}

topics:
  - name: moving
    partitions: 12
    replicas: 3
    tiered: true
    records: 120
    record_size: 200
    configs: {segment.ms: "3000", local.retention.ms: "1000"}
    flow: 10
    uploaded: true

targets:
  - {name: tiergate, kind: tiergate, instances: 3}

phases:
  - name: instances
    warm_up: 15s
    duration: 90s
    workloads:
      - {name: mix, kind: produce-consume, rate: 500, clients: 3, partitions: 6, replicas: 3, consumers: 3, linger: 10ms, configs: {min.insync.replicas: "2"}}
      - {name: lookups, kind: pending-upload, topic: moving, clients: 4, every: 100ms}
    # The time before the first fault shows the latencies without one.
    faults:
      - {at: 20s, kind: instance-kill, for: 10s}
      - {at: 45s, kind: instance-add}
      - {at: 60s, kind: rolling-restart}
