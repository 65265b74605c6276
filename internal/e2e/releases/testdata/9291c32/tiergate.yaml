# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

upstream:
  bootstrap_servers: ["@BROKER@"]
listeners:
  - {name: clients, bootstrap: "@BOOTSTRAP@", nodes: "@NODES@", advertised_host: "127.0.0.1"}
  # These two cause warnings, for their log fields and metrics.
  - {name: partial, bootstrap: "@PARTIAL@", node_addresses: {0: "@NODE@"}}
  - name: expired
    sni: {bind: "@SNI@", bootstrap_host: kafka.test, node_host: b$(node_id).kafka.test}
    tls: {cert_file: expired.pem, key_file: expired.key}
earliest_pending_upload: auto
tiering: {verdict_ttl: 1m, tiered_topics: [orders]}
limits: {verdict_timeout: 1m, drain_timeout: 1m}
log: {level: info, format: json}
admin: {address: "@ADMIN@"}
