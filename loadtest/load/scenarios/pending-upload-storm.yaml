# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: pending-upload-storm
about: 64 clients request -6 of 1,000 partitions each while data flows; tiergate on 4.1.1, native on 4.3.0, and -5 on 4.1.1.

clusters:
  - name: older
    kind: real
    version: 4.1.1
    # At every interval, a thousand partitions check for segments to upload.
    properties: {remote.log.manager.task.interval.ms: 5000, log.retention.check.interval.ms: 5000}
    heap: 512MiB
  - name: native
    kind: real
    version: 4.3.0
    properties: {remote.log.manager.task.interval.ms: 5000, log.retention.check.interval.ms: 5000}
    heap: 512MiB

topics:
  - name: storm
    partitions: 1000
    tiered: true
    records: 3000
    record_size: 100
    # A record that is this much later than the previous one starts a new segment. The old
    # segment is uploaded, and deleted locally.
    configs: {segment.ms: "3000", local.retention.ms: "1000"}
    flow: 30
    uploaded: true

targets:
  - {name: latest-tiered, kind: direct, cluster: older}
  - {name: tiergate, kind: tiergate, cluster: older, baseline: latest-tiered}
  - {name: native, kind: direct, cluster: native, baseline: latest-tiered}

phases:
  - name: storm
    rounds: 6
    warm_up: 2s
    duration: 4s
    workloads:
      - {name: lookups, kind: pending-upload, topic: storm, clients: 64, targets: [tiergate, native]}
      - {name: lookups, kind: pending-upload, topic: storm, clients: 64, timestamp: -5, targets: [latest-tiered]}
  # The same clients with pauses: latency without queueing at a busy broker.
  # The clients start within 6 s, so a fifth of the measured requests are the first of a connection.
  - name: paced
    rounds: 6
    warm_up: 4s
    duration: 10s
    workloads:
      - {name: lookups-paced, kind: pending-upload, topic: storm, clients: 64, every: 6s, targets: [tiergate, native]}
      - {name: lookups-paced, kind: pending-upload, topic: storm, clients: 64, every: 6s, timestamp: -5, targets: [latest-tiered]}

# A bound is where a regression begins: about a third beyond what is measured, since medians of two runs differ by a tenth
# or more. CONTRIBUTING.md has the goals.
bounds:
  - {text: p50 of -6 through tiergate beside the plain -5, target: tiergate, workload: lookups, figure: p50, by: ratio, against: latest-tiered, at_most: 2.5}
  - {text: p50 of -6 through tiergate beside the plain -5 with pauses, target: tiergate, workload: lookups-paced, figure: p50, by: ratio, against: latest-tiered, at_most: 2.7}
