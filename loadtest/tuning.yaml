# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# `make measure-tuning` builds the binaries, and runs this scenario.
name: tuning
about: tiergate beside builds that each lack one part of the scheduler tuning, on a real 4.1.1 broker.

clusters:
  - {name: main, kind: real, version: 4.1.1, tiered: false, heap: 768MiB, jvm: ["-XX:TieredStopAtLevel=4"]}

targets:
  - {name: tiergate, kind: tiergate}
  - {name: no-follow-need, kind: tiergate, binary: bin/without-follow_need, baseline: tiergate}
  - {name: no-slow-sysmon, kind: tiergate, binary: bin/without-slow_sysmon, baseline: tiergate}
  - {name: no-yield, kind: tiergate, binary: bin/without-yield, baseline: tiergate}

phases:
  - name: java
    targets: [tiergate, no-follow-need, no-slow-sysmon]
    rounds: 15
    duration: 1m
    workloads:
      - {name: java-produce, kind: producer-perf-test, records: 300000, record_size: 1000, partitions: 6}
  - name: light
    targets: [tiergate, no-follow-need, no-slow-sysmon]
    rounds: 11
    warm_up: 500ms
    duration: 1500ms
    workloads:
      - {name: produce-light, kind: produce, clients: 2, partitions: 12, rate: 2000}
  - name: connecting
    targets: [tiergate, no-yield]
    rounds: 6
    warm_up: 500ms
    duration: 2s
    workloads:
      - {name: produce-beside, kind: produce, clients: 4, partitions: 12, rate: 2000}
      - {name: connections, kind: connections, clients: 16, rate: 50}

# Each part relies on internals of Go, so it stays only while it saves something.
bounds:
  - {text: CPU per GB with follow_need, target: tiergate, workloads: [java-produce, produce-light], figure: cpu_per_gb, by: ratio, against: no-follow-need, at_most: 0.95}
  - {text: CPU per GB with slow_sysmon, target: tiergate, workloads: [java-produce, produce-light], figure: cpu_per_gb, by: ratio, against: no-slow-sysmon, at_most: 0.95}
  - {text: p50 of a new connection with yield, target: tiergate, workload: connections, figure: p50, by: ratio, against: no-yield, at_most: 0.5}
