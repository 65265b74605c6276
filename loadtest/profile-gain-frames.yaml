# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# `make measure-profile-gain` builds the binaries, and runs this scenario.
name: profile-gain-frames
about: tiergate beside a build without the compiler's profile, with so many small requests in flight that its own code matters most.

clusters:
  - {name: frames, kind: frames}

targets:
  - {name: no-profile, kind: tiergate, binary: bin/without-profile}
  - {name: tiergate, kind: tiergate, binary: bin/with-profile, baseline: no-profile}

phases:
  - name: ping
    one_by_one: true
    rounds: 151
    warm_up: 200ms
    duration: 600ms
    workloads:
      - {name: ping-64x8, kind: frames, frame: 200, clients: 64, requests_in_flight: 8}

bounds:
  - {text: CPU per request with the profile, target: tiergate, workload: ping-64x8, figure: cpu_per_million, by: ratio, against: no-profile, at_most: 1.05}
