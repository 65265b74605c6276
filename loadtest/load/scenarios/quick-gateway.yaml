# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# This is quick-cluster with uploads. Each partition of its topic gets a little more than one segment of 1 MiB.
name: quick-gateway
about: Like quick-cluster, but it first waits for uploads, and requests -6 for them. "run quick --through" runs it.

topics:
  - {name: load-quick, partitions: 3, tiered: true, records: 3600, copied: true}

targets:
  - {name: direct, kind: direct}
  - {name: tiergate, kind: tiergate, baseline: direct}

# Six rounds are the fewest that can tell a difference from chance.
phases:
  - name: lookups
    targets: [tiergate]
    rounds: 6
    duration: 1s
    workloads:
      - {name: pending-upload, kind: pending-upload, topic: load-quick, clients: 2, every: 10ms}
  - name: steady
    rounds: 6
    warm_up: 500ms
    duration: 1500ms
    workloads:
      - {name: steady, kind: produce-consume, rate: 500, partitions: 6, in_flight: 2000}
  # This phase comes last, because a quota that it exhausts would also slow down the next phase.
  - name: maximum
    rounds: 6
    warm_up: 500ms
    duration: 1500ms
    may_end_early: true # Few clusters have room for 24 s at full speed within the default write limit.
    workloads:
      - {name: maximum, kind: produce-consume, partitions: 6, in_flight: 2000}
