# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# `make measure-profile-gain` builds the binaries, and runs this scenario.
name: profile-gain
about: tiergate beside a build without the compiler's profile, on a real 4.1.1 broker.

clusters:
  - {name: main, kind: real, version: 4.1.1, heap: 768MiB, jvm: ["-XX:TieredStopAtLevel=4"]}

topics:
  - name: uploaded
    partitions: 100
    tiered: true
    records: 300
    record_size: 100
    configs: {segment.ms: "3000", local.retention.ms: "1000"}
    flow: 30
    uploaded: true
  - {name: prepared, partitions: 12, records: 1000, record_size: 100}

targets:
  - {name: no-profile, kind: tiergate, binary: bin/without-profile}
  - {name: tiergate, kind: tiergate, binary: bin/with-profile, baseline: no-profile}

# A difference of 3 % needs many rounds.
phases:
  - name: pending-upload
    rounds: 101
    warm_up: 500ms
    duration: 2s
    workloads:
      - {name: lookups, kind: pending-upload, topic: uploaded, clients: 16}
  - name: requests
    one_by_one: true
    rounds: 31
    warm_up: 250ms
    duration: 1s
    workloads:
      - {name: list-offsets, kind: requests, api: list-offsets, topic: prepared, clients: 16}
      - {name: metadata, kind: requests, api: metadata, topic: prepared, clients: 16}
  - name: produce
    rounds: 31
    warm_up: 500ms
    duration: 1s
    workloads:
      - {name: produce, kind: produce, clients: 2, partitions: 12, in_flight: 10000, configs: {segment.bytes: "268435456"}}

# The bounds say that the profile does no harm. It is worth using if one of the ratios is 0.97 or less, and its interval ends below 1.
bounds:
  - {text: CPU per request with the profile, target: tiergate, workload: lookups, figure: cpu_per_million, by: ratio, against: no-profile, at_most: 1.05}
  - {text: CPU per request with the profile, target: tiergate, workload: list-offsets, figure: cpu_per_million, by: ratio, against: no-profile, at_most: 1.05}
  - {text: CPU per request with the profile, target: tiergate, workload: metadata, figure: cpu_per_million, by: ratio, against: no-profile, at_most: 1.05}
  - {text: CPU per GB with the profile, target: tiergate, workload: produce, figure: cpu_per_gb, by: ratio, against: no-profile, at_most: 1.05}
