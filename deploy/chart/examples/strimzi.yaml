# A gateway for the Strimzi cluster "my-cluster", whose listener at 9093 has TLS and scram-sha-512.
# docs/deployment.md has the steps.
image: registry.example.com/tiergate:2.0.0
config:
  upstream:
    bootstrap_servers: ["my-cluster-kafka-bootstrap:9093"]
    tls: {ca_file: /secrets/my-cluster-cluster-ca-cert} # the directory: while Strimzi replaces the key, it has both CAs
    sasl: {mechanism: SCRAM-SHA-512, username: tiergate, password_file: /secrets/tiergate/password}
  listeners:
    - name: clients
      bootstrap: "0.0.0.0:9093"
      nodes: "0.0.0.0:9200-9219" # node ids 0 to 19
      advertised_host: tiergate.kafka.svc.cluster.local
      tls: {cert_file: /secrets/kafka-tls/tls.crt, key_file: /secrets/kafka-tls/tls.key}
  monitor: {}
secrets: [my-cluster-cluster-ca-cert, tiergate, kafka-tls]
