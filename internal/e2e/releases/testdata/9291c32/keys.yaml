# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# Only checked (--dry-run): nothing is dialed or bound.
clusters:
  - name: one
    upstream:
      bootstrap_servers: ["kafka-0.test:9092", "kafka-1.test:9092"]
      metadata_refresh: 30s
      hosts: {kafka-0.test: "127.0.0.10", kafka-1.test: ["127.0.0.11", "::1"]}
      tls: {ca_file: valid.pem, cert_file: valid.pem, key_file: valid.key, server_name: kafka.test, insecure_skip_verify: false, min_version: "1.2"}
      sasl: {mechanism: SCRAM-SHA-512, username: tiergate, password_file: secret}
      send_proxy_protocol: off
    listeners:
      - name: range
        bootstrap: "0.0.0.0:9192"
        nodes: "0.0.0.0:9200-9209"
        first_node_id: 1
        advertised_host: kafka.test
        unmapped_nodes: reject
        tls: {cert_file: valid.pem, key_file: valid.key, client_ca_file: valid.pem, client_auth: require, min_version: "1.3"}
        proxy_protocol: off
      - name: addresses
        bootstrap: "0.0.0.0:9292"
        node_addresses: {0: {bind: "0.0.0.0:9300", advertised: "kafka-0.example.com:9092"}, 7: "127.0.0.17:9307"}
        unmapped_nodes: hide
        tls: {cert_file: valid.pem, key_file: valid.key, client_ca_file: valid.pem, client_auth: request}
        proxy_protocol: optional
      - name: names
        sni: {bind: "0.0.0.0:9393", bootstrap_host: kafka.test, node_host: b$(node_id).kafka.test, advertised_port: 443}
        tls: {cert_file: valid.pem, key_file: valid.key, client_auth: none}
        proxy_protocol: required
    earliest_pending_upload: auto
    tiering: {verdict_ttl: 1m, unknown_ttl: 5s, max_topics: 20000, tiered_topics: [orders, payments]}
  - name: two
    upstream: {bootstrap_servers: ["two.test:9092"], sasl: {mechanism: SCRAM-SHA-256, username: tiergate, password_env: KAFKA_PASSWORD}, send_proxy_protocol: v1}
    listeners: [{name: two, bootstrap: "0.0.0.0:9492", nodes: "0.0.0.0:9500-9509", advertised_host: kafka.test, unmapped_nodes: passthrough}]
    earliest_pending_upload: always
  - name: three
    upstream: {bootstrap_servers: ["three.test:9092"], sasl: {mechanism: PLAIN, username: tiergate, password_file: secret}, send_proxy_protocol: v2}
    listeners: [{name: three, direct: {"127.0.0.3:9603": "three.test:19092"}}]
    earliest_pending_upload: off
limits:
  max_request_bytes: 256MiB
  max_response_bytes: 2147483647
  max_held_bytes: 32768KiB
  max_buffered_bytes: 1GiB
  max_inflight: 1024
  max_pipes: 128
  max_sessions: 0
  max_sessions_per_client: 0
  accept_rate: 0
  max_handshakes: 256
  handshake_timeout: 10s
  idle_timeout: 0s
  dial_timeout: 10s
  verdict_timeout: 5s
  linger_timeout: 30s
  drain_timeout: 30s
log: {level: warn, format: text}
admin: {address: "127.0.0.1:9644"}
