# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: maximum-and-half
about: Throughput and CPU at the maximum, latency at half of it, beside HAProxy, nginx and no proxy, on a real 4.1.1 broker.

clusters:
  - name: main
    kind: real
    version: 4.1.1
    tiered: false
    heap: 768MiB
    jvm: ["-XX:TieredStopAtLevel=4"]

topics:
  # What consumers read, over and over, from the page cache.
  - {name: prepared, partitions: 12, records: 1500000, record_size: 1KiB}

targets:
  - {name: direct, kind: direct}
  - {name: haproxy, kind: haproxy, baseline: direct}
  # Which of HAProxy's two set-ups is cheaper for producers depends on the machine.
  - {name: haproxy-splice, kind: haproxy, splice: true, baseline: haproxy}
  - {name: nginx, kind: nginx, baseline: haproxy}
  - {name: tiergate, kind: tiergate, baseline: haproxy}
  - {name: tiergate-untuned, kind: tiergate, config: {runtime: {scheduler_tuning: false}}, baseline: tiergate}

phases:
  - name: maximum-produce
    targets: [direct, haproxy, haproxy-splice, tiergate]
    rounds: 15
    counting: 6 # a bound compares these counts, and an interval needs six rounds
    warm_up: 1s
    duration: 2s
    workloads:
      - {name: produce, kind: produce, clients: 2, partitions: 12, in_flight: 10000, configs: {segment.bytes: "268435456"}}
  # The case in which tiergate does worst beside HAProxy.
  - name: one-producer
    targets: [haproxy, haproxy-splice, tiergate]
    rounds: 11
    warm_up: 500ms
    duration: 1500ms
    workloads:
      - {name: produce-one, kind: produce, partitions: 6, acks: leader, idempotent: false, in_flight: 50000, configs: {segment.bytes: "268435456"}}
  - name: maximum-consume
    targets: [direct, haproxy, tiergate]
    rounds: 11
    warm_up: 500ms
    duration: 2s
    workloads:
      - {name: consume, kind: consume, topic: prepared, clients: 4}
  # HAProxy splices here too, which does not suit small requests: their bounds compare with nginx.
  - name: requests
    one_by_one: true
    targets: [direct, haproxy, nginx, tiergate]
    rounds: 17
    warm_up: 250ms
    duration: 500ms
    workloads:
      - {name: raw-fetch, kind: requests, topic: prepared, clients: 4}
      - {name: list-offsets, kind: requests, api: list-offsets, topic: prepared, clients: 16}
      - {name: metadata, kind: requests, api: metadata, topic: prepared, clients: 16}
  - name: half
    targets: [direct, haproxy, tiergate]
    rounds: 6
    warm_up: 2s
    duration: 8s
    workloads:
      - name: produce-half
        kind: produce
        clients: 2
        partitions: 12
        in_flight: 20000
        linger: 5ms # what Java producers have by default since Kafka 4.0 (KIP-1030)
        configs: {segment.bytes: "268435456"}
        rate_of: {workload: produce, target: direct, share: 0.5}
  - name: light
    targets: [direct, haproxy, tiergate]
    rounds: 6
    warm_up: 1s
    duration: 4s
    workloads:
      - {name: produce-light, kind: produce, clients: 2, partitions: 12, rate: 2000}
  # New connections while every event loop has traffic.
  - name: connecting
    targets: [direct, haproxy, tiergate, tiergate-untuned]
    rounds: 6
    warm_up: 500ms
    duration: 2s
    workloads:
      - {name: produce-beside, kind: produce, clients: 4, partitions: 12, rate: 2000}
      - {name: connections, kind: connections, clients: 16, rate: 50}
  # Kafka's own tools with their defaults: batches of 16 KiB. The duration is the most that one may take.
  # HAProxy splices for java-consume. For the others it has buffers of 256 KiB, which cost it less.
  - name: java
    one_by_one: true
    targets: [haproxy, haproxy-splice, tiergate, tiergate-untuned]
    rounds: 8
    duration: 1m
    workloads:
      - {name: java-produce, kind: producer-perf-test, records: 300000, record_size: 1000, partitions: 6}
      - {name: java-consume, kind: consumer-perf-test, records: 1200000, record_size: 1000, partitions: 6, targets: [haproxy, tiergate]}
      - {name: java-tls-produce, kind: producer-perf-test, tls: true, records: 160000, record_size: 1000, partitions: 6, targets: [haproxy, tiergate]}
      - {name: java-tls-consume, kind: consumer-perf-test, tls: true, records: 500000, record_size: 1000, partitions: 6, targets: [haproxy, tiergate]}

# A bound is where a regression begins: about a third beyond what is measured, since medians of two runs differ by a tenth
# or more. CONTRIBUTING.md has the goals.
bounds:
  - {text: 'throughput', target: tiergate, workloads: [produce, consume, raw-fetch], figure: throughput, by: ratio, against: haproxy, at_least: 0.75}
  - {text: 'CPU per GB', target: tiergate, workloads: [produce, produce-one], figure: cpu_per_gb, by: ratio, best_of: [haproxy, haproxy-splice], at_most: 1.5}
  - {text: 'CPU per GB', target: tiergate, workloads: [consume, raw-fetch], figure: cpu_per_gb, by: ratio, against: haproxy, at_most: 1.35}
  - {text: 'CPU per GB', target: tiergate, workloads: [java-produce], figure: cpu_per_gb, by: ratio, best_of: [haproxy, haproxy-splice], at_most: 1.25}
  - {text: 'CPU per GB', target: tiergate, workloads: [java-consume], figure: cpu_per_gb, by: ratio, against: haproxy, at_most: 1.25}
  # The tuning relies on internals of Go, so it must save CPU time to be worth keeping.
  - {text: 'CPU per GB with scheduler tuning', target: tiergate, workloads: [java-produce], figure: cpu_per_gb, by: ratio, against: tiergate-untuned, at_most: 0.95}
  - {text: 'CPU per GB', target: tiergate, workloads: [java-tls-produce, java-tls-consume], figure: cpu_per_gb, by: ratio, against: haproxy, at_most: 1.25}
  - {text: 'CPU per request', target: tiergate, workloads: [list-offsets, metadata], figure: cpu_per_million, by: ratio, against: nginx, at_most: 1.4}
  - {text: 'epoll waits per GB', target: tiergate, workloads: [produce], figure: epoll_waits, by: ratio, against: haproxy, at_most: 2.2}
  - {text: added p50 at half of the maximum, target: tiergate, workload: produce-half, figure: p50, by: difference, against: direct, at_most: 2000}
  - {text: p50 at 2000 records a second / HAProxy's worst round, target: tiergate, workload: produce-light, figure: p50, by: spread, against: haproxy, at_most: 1.3}
  - {text: p50 of a new connection, target: tiergate, workload: connections, figure: p50, by: ratio, against: haproxy, at_most: 2}
