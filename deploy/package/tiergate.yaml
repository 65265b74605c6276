# The configuration of tiergate. /usr/share/doc/tiergate/tiergate.example.yaml has all keys.
#
#     tiergate check --config /etc/tiergate/tiergate.yaml     # are the file and the brokers right?
#     systemctl enable --now tiergate

upstream:
  bootstrap_servers: ["kafka-0.example.com:9092", "kafka-1.example.com:9092"]
  # tls: {ca_file: kafka-ca.pem}          # for brokers with TLS; the listener then needs tls too
listeners:
  - name: clients
    bootstrap: "0.0.0.0:9192"             # the bootstrap.servers of clients
    nodes: "0.0.0.0:9200-9209"            # node id 0 at 9200 ... node id 9 at 9209
    advertised_host: tiergate.example.com # this machine, as clients resolve it
    # tls: {cert_file: tls.crt, key_file: tls.key} # a certificate for advertised_host
# Reports late uploads on the status page, in the log and in metrics.
# With more than 2,000 tiered partitions, write monitor: {series: topic}.
monitor: {}
