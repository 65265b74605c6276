# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: bench
about: Prepared frames through tiergate, HAProxy, nginx and two bare relays, without Kafka; CPU, memory and system calls of each.

clusters:
  - {name: frames, kind: frames}

targets:
  - {name: direct, kind: direct}
  - {name: tiergate, kind: tiergate, baseline: direct}
  # As on a node with 64 cores and no CPU limit.
  - {name: tiergate-64, kind: tiergate, threads: 64, baseline: tiergate}
  - {name: tiergate-untuned, kind: tiergate, config: {runtime: {scheduler_tuning: false}}, baseline: tiergate}
  - {name: haproxy, kind: haproxy, baseline: direct}
  # Which of HAProxy's set-ups is cheapest depends on the machine and on the size of the frames.
  - {name: haproxy-buffers, kind: haproxy, buffers: true, baseline: haproxy}
  - {name: relay, kind: relay, baseline: direct}
  - {name: nginx, kind: nginx, baseline: direct}
  - {name: io.Copy, kind: copy, baseline: direct}

phases:
  # Up to 4 KiB a frame, operations count: requests per second, latency, and CPU per request. Above
  # that, bytes do: throughput and CPU per GB. A frame of 66,048 bytes is one batch of 64 KiB.
  # Rounds are many and short, because the speed of a shared machine changes within seconds.
  - name: bulk
    one_by_one: true
    targets: [direct, tiergate, haproxy, haproxy-buffers, nginx, relay, io.Copy]
    rounds: 9
    counting: 6 # bounds compare these counts, and an interval needs six rounds
    warm_up: 150ms
    duration: 400ms
    workloads:
      - {name: down-1MiB-1, kind: frames, frame: 1MiB, clients: 1, requests_in_flight: 2}
      - {name: down-1MiB-16, kind: frames, frame: 1MiB, clients: 16, requests_in_flight: 2}
      - {name: up-1MiB-1, kind: frames, api: produce, frame: 1MiB, clients: 1, requests_in_flight: 2}
      - {name: up-1MiB-16, kind: frames, api: produce, frame: 1MiB, clients: 16, requests_in_flight: 2}
      - {name: down-64MiB-4, kind: frames, frame: 64MiB, clients: 4, requests_in_flight: 2}
      - {name: down-64KiB-16, kind: frames, frame: 66048, clients: 16, requests_in_flight: 8}
      - {name: up-64KiB-16, kind: frames, api: produce, frame: 66048, clients: 16, requests_in_flight: 8}
  - name: small
    one_by_one: true
    targets: [direct, tiergate, haproxy, nginx, io.Copy]
    rounds: 9
    counting: 1
    warm_up: 150ms
    duration: 400ms
    workloads:
      - {name: ping-64x1, kind: frames, frame: 200, clients: 64, requests_in_flight: 1}
      - {name: ping-64x8, kind: frames, frame: 200, clients: 64, requests_in_flight: 8}
      - {name: ping-1000x1, kind: frames, frame: 200, clients: 1000, requests_in_flight: 1}
      - {name: ping-1000x8, kind: frames, frame: 200, clients: 1000, requests_in_flight: 8}
      - {name: list-offsets-64x8, kind: frames, api: list-offsets, clients: 64, requests_in_flight: 8}
      - {name: metadata-64x8, kind: frames, api: metadata, clients: 64, requests_in_flight: 8}
  # A proxy's usual day: many connections that are mostly silent. Nearly every request wakes the proxy, and the machine
  # is far from its limit. The rounds are longer, because each connection sends only ten requests a second.
  - name: paced
    one_by_one: true
    targets: [direct, tiergate, haproxy, nginx]
    rounds: 11
    warm_up: 1s
    duration: 4s
    workloads:
      - {name: paced-1000, kind: frames, frame: 200, clients: 1000, requests_in_flight: 1, rate: 10000}
  - name: loops
    one_by_one: true
    targets: [tiergate, tiergate-64, tiergate-untuned]
    rounds: 11
    warm_up: 250ms
    duration: 750ms
    workloads:
      - {name: loops-full, kind: frames, frame: 200, clients: 64, requests_in_flight: 1}
      - {name: loops-5000, kind: frames, frame: 200, clients: 64, requests_in_flight: 1, rate: 5000}
  - name: tls
    one_by_one: true
    targets: [tiergate, haproxy, nginx, io.Copy]
    rounds: 9
    warm_up: 150ms
    duration: 400ms
    workloads:
      - {name: tls-down-1MiB-16, kind: frames, tls: true, frame: 1MiB, clients: 16, requests_in_flight: 2}
      - {name: tls-up-1MiB-16, kind: frames, tls: true, api: produce, frame: 1MiB, clients: 16, requests_in_flight: 2}
      - {name: tls-ping-64x8, kind: frames, tls: true, frame: 200, clients: 64, requests_in_flight: 8}
  # Here the duration is the most that the work may take.
  - name: idle
    one_by_one: true
    targets: [tiergate, haproxy, nginx, io.Copy]
    rounds: 2
    duration: 1m
    workloads:
      - {name: idle-1000, kind: frames-idle, frame: 200, clients: 1000}
      # io.Copy keeps two pipes for each client: 54,000 descriptors are more than many machines allow.
      - {name: idle-9000, kind: frames-idle, frame: 200, clients: 9000, targets: [tiergate, haproxy, nginx]}
  - name: stalled
    one_by_one: true
    targets: [direct, tiergate, haproxy, nginx, io.Copy]
    warm_up: 5s
    duration: 5m
    workloads:
      - {name: stalled-200x50MiB, kind: frames-stalled, frame: 50MiB, clients: 200}

# A bound is where a regression begins: about a third beyond what is measured, since medians of two runs differ by a tenth
# or more. The bounds for small requests are tighter, and lie just beyond the measured confidence intervals.
# CONTRIBUTING.md has the goals.
bounds:
  - {text: 'bulk throughput', target: tiergate, figure: throughput, by: ratio, best_of: [haproxy, haproxy-buffers, nginx], at_least: 0.7,
     workloads: [down-1MiB-1, down-1MiB-16, up-1MiB-1, up-1MiB-16, down-64MiB-4, down-64KiB-16, up-64KiB-16]}
  - {text: 'bulk CPU per GB', target: tiergate, figure: cpu_per_gb, by: ratio, best_of: [haproxy, haproxy-buffers, nginx], at_most: 1.25,
     workloads: [down-1MiB-1, down-1MiB-16, up-1MiB-1, up-1MiB-16, down-64MiB-4]}
  - {text: 'bulk CPU per GB', target: tiergate, figure: cpu_per_gb, by: ratio, best_of: [haproxy, haproxy-buffers, nginx], at_most: 1.5,
     workloads: [down-64KiB-16, up-64KiB-16]}
  - {text: 'bulk CPU per GB beside the bare relay', target: tiergate, figure: cpu_per_gb, by: ratio, against: relay, at_most: 1.4,
     workloads: [down-1MiB-1, down-1MiB-16, up-1MiB-1, up-1MiB-16, down-64MiB-4]}
  - {text: 'CPU per GB of all three processes', target: tiergate, figure: cpu_of_all_per_gb, by: ratio, against: haproxy, at_most: 1.4,
     workloads: [down-64KiB-16, up-64KiB-16]}
  - {text: 'epoll waits per GB', target: tiergate, figure: epoll_waits, by: ratio, against: haproxy, at_most: 2.8,
     workloads: [down-1MiB-1, down-1MiB-16, up-1MiB-1, up-1MiB-16, down-64MiB-4, down-64KiB-16, up-64KiB-16]}
  - {text: 'system calls per GB', target: tiergate, figure: system_calls, by: ratio, against: haproxy, at_most: 2,
     workloads: [down-1MiB-1, down-1MiB-16, up-1MiB-1, up-1MiB-16, down-64MiB-4, down-64KiB-16, up-64KiB-16]}
  - {text: 'useless events per GB', target: tiergate, figure: useless_events, by: value, at_most: 200,
     workloads: [down-1MiB-1, down-1MiB-16, up-1MiB-1, up-1MiB-16, down-64MiB-4, down-64KiB-16, up-64KiB-16]}
  - {text: 'ping-pong requests/s', target: tiergate, figure: rate, by: ratio, best_of: [haproxy, nginx], at_least: 0.8,
     workloads: [ping-64x1, ping-64x8, ping-1000x1, ping-1000x8]}
  - {text: 'ping-pong CPU per request', target: tiergate, figure: cpu_per_million, by: ratio, best_of: [haproxy, nginx], at_most: 1.35,
     workloads: [ping-64x1, ping-64x8, ping-1000x1, ping-1000x8]}
  - {text: 'CPU per request of an API', target: tiergate, figure: cpu_per_million, by: ratio, against: nginx, at_most: 1.3,
     workloads: [list-offsets-64x8, metadata-64x8]}
  - {text: 'CPU per request at a fixed rate', target: tiergate, figure: cpu_per_million, by: ratio, best_of: [haproxy, nginx], at_most: 1.2,
     workloads: [paced-1000]}
  - {text: 'CPU per request with 64 loops', target: tiergate-64, figure: cpu_per_million, by: ratio, against: tiergate, at_most: 1.35,
     workloads: [loops-full, loops-5000]}
  # This bound only limits the harm. The scenario maximum-and-half requires a gain, with Java's producer.
  - {text: 'CPU per request with scheduler tuning', target: tiergate, figure: cpu_per_million, by: ratio, against: tiergate-untuned, at_most: 1.25,
     workloads: [loops-full, loops-5000]}
  - {text: 'TLS bulk CPU per GB', target: tiergate, figure: cpu_per_gb, by: ratio, best_of: [haproxy, nginx], at_most: 1.35,
     workloads: [tls-down-1MiB-16, tls-up-1MiB-16]}
  - {text: 'memory per idle connection', target: tiergate, figure: rss_per_connection, by: value, at_most: 8192,
     workloads: [idle-1000, idle-9000]}
  - {text: 'own memory at rest (RssAnon)', target: tiergate, figure: rss_anon_at_rest, by: value, at_most: 8388608,
     workloads: [idle-1000, idle-9000]}
  - {text: 'memory while readers stall', target: tiergate, figure: peak_rss, by: value, at_most: 100663296,
     workloads: [stalled-200x50MiB]}
