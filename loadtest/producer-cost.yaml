# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# `make producer-cost` copies the binary to compare with, and runs this scenario.
name: producer-cost
about: CPU time for producers through tiergate, another build of tiergate and HAProxy, on a real 4.1.1 broker.

clusters:
  - {name: main, kind: real, version: 4.1.1, tiered: false, heap: 768MiB, jvm: ["-XX:TieredStopAtLevel=4"]}

targets:
  - {name: haproxy, kind: haproxy}
  # Which of HAProxy's two set-ups is cheaper for producers depends on the machine.
  - {name: haproxy-splice, kind: haproxy, splice: true, baseline: haproxy}
  - {name: baseline, kind: tiergate, binary: bin/baseline, baseline: haproxy}
  - {name: tiergate, kind: tiergate, baseline: haproxy}

# Single rounds differ by a factor of up to two, so the rounds are many and short.
phases:
  - name: large
    rounds: 20
    warm_up: 500ms
    duration: 1s
    workloads:
      - {name: produce, kind: produce, clients: 2, partitions: 12, in_flight: 10000, configs: {segment.bytes: "268435456"}}
  - name: java
    rounds: 9
    duration: 2m
    workloads:
      - {name: java-produce, kind: producer-perf-test, records: 200000, record_size: 1000, partitions: 6}

# Unlike the bounds of maximum-and-half, these are goals.
bounds:
  - {text: CPU per GB of large batches / HAProxy, target: tiergate, workload: produce, figure: cpu_per_gb, by: ratio, best_of: [haproxy, haproxy-splice], at_most: 1}
  - {text: CPU per GB of Java's producer / HAProxy, target: tiergate, workload: java-produce, figure: cpu_per_gb, by: ratio, best_of: [haproxy, haproxy-splice], at_most: 1}
  - {text: CPU per GB of large batches / baseline, target: tiergate, workload: produce, figure: cpu_per_gb, by: ratio, against: baseline, at_most: 1}
  - {text: CPU per GB of Java's producer / baseline, target: tiergate, workload: java-produce, figure: cpu_per_gb, by: ratio, against: baseline, at_most: 1}
