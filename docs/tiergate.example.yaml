# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0
#
# All keys of tiergate. Those that are commented out have their default values.
# Values can have ${VARIABLES}. docs/configuration.md describes each key. To check a file:
#
#     tiergate serve --config FILE --dry-run     # the file alone
#     tiergate check --config FILE               # and connections to the brokers

upstream:
  # Brokers from which tiergate learns all others, host:port. Name three, so that one can be down.
  bootstrap_servers: ["kafka-0:9092", "kafka-1:9092", "kafka-2:9092"]
  # How often the broker list is read.
  # metadata_refresh: 30s
  # Addresses for names that brokers advertise and that DNS does not resolve here.
  #   hosts:
  #     kafka-0.internal: "10.0.0.10"
  #     kafka-1.internal: ["10.0.0.11", "2001:db8::11"]
  # Brokers that are reached at another host and port than they advertise.
  #   connect_to:
  #     "kafka-2.internal:9092": "127.0.0.1:19092"
  # TLS to brokers. tls: {} is enough if a public CA signs their certificates.
  # File names are relative to the directory of this file.
  # tls:
  #   ca_file: tls/kafka-ca.pem         # or a directory, or a list; default: the system's CAs
  #   cert_file: tls/tiergate.pem       # client certificate, for brokers that require one (mTLS)
  #   key_file: tls/tiergate.key        # default: the key in cert_file
  #   key_alias: kafka                  # for a store with several keys
  #   share_identity: false             # true: all clients use cert_file; cert_file needs this or client_identity
  #   server_name: kafka.internal       # default: the host that is dialed
  #   skip_hostname_verification: false # true: verifies the CA only
  #   insecure_skip_verify: false       # true: accepts any certificate; for tests only
  #   min_version: "1.2"                # or "1.3"
  #   cipher_suites: [default]          # names as in Java or Go
  #   groups: [X25519, P-256, P-384]    # for a router that cannot read a large TLS hello; default: also ML-KEM
  #   client_identity:                  # brokers see the subject of each client's certificate
  #     allowed_subjects: ["CN=billing,O=example", "CN=*,OU=apps,O=example"]
  #     allowed_uris: ["spiffe://example.org/ns/*/sa/billing"]
  #     certificates: [{cert_file: tls/billing.pem, key_file: tls/billing.key}]
  #     issuer:                         # for the other subjects; see security.md
  #       cert_file: tls/issuer.pem
  #       key_file: tls/issuer.key
  #       lifetime: 1h
  #       max_cached: 10000
  #       crl_url: http://pki.example.com/issuer.crl # for brokers that check revocation
  # In every tls block, the files can be PKCS #12 or JKS, and keys can be encrypted. Of each pair, use one.
  #   keystore_password_file: secrets/keystore
  #   keystore_password_env: KEYSTORE_PASSWORD
  #   key_password_file: secrets/key
  #   key_password_env: KEY_PASSWORD
  #   truststore_password_file: secrets/truststore
  #   truststore_password_env: TRUSTSTORE_PASSWORD
  # Credentials of tiergate's own client. SASL of other clients passes through unchanged.
  # sasl:
  #   mechanism: SCRAM-SHA-512          # or PLAIN, SCRAM-SHA-256, OAUTHBEARER, GSSAPI, AWS_MSK_IAM
  #   username: tiergate
  #   password_file: secrets/password   # or password_env: NAME_OF_A_VARIABLE
  #   password_env: KAFKA_PASSWORD
  # For OAUTHBEARER: a token that another program renews, or an endpoint that issues tokens
  # for the client id in username and the client secret in password_file.
  #   token_file: secrets/token
  #   token_endpoint: https://idp.example.com/oauth2/token
  #   token_endpoint_tls:               # only for a private CA or a client certificate; the keys are those of tls
  #     ca_file: certs/idp-ca.pem
  #   scopes: [kafka]
  #   extensions: [logicalCluster=lkc-1234]
  # For GSSAPI (Kerberos), with the principal in username:
  #   keytab_file: secrets/tiergate.keytab
  #   service_name: kafka
  #   krb5_conf_file: /etc/krb5.conf
  # PROXY protocol header for a load balancer in front of the brokers: off, v1 or v2.
  # send_proxy_protocol: off

listeners:
  # A listener that rewrites addresses: clients reach every broker through tiergate.
  - name: clients
    # Where clients connect first: their bootstrap.servers.
    bootstrap: "0.0.0.0:9192"
    # One port for each node id, in order: node 0 at 9200 ... node 9 at 9209. Leave room for
    # more brokers: tiergate listens on all ports from the start.
    nodes: "0.0.0.0:9200-9209"
    # The node id of the first port.
    # first_node_id: 0
    # The host that is advertised to clients for every node: a name or an address of this
    # machine that they can reach, no wildcard. The ports are those of nodes.
    advertised_host: kafka.example.com
    # What is advertised for brokers without a port here: an address where nothing listens
    # (reject), nothing (hide), or the broker's own address (passthrough).
    # unmapped_nodes: reject
    # Instead of nodes and advertised_host: an address for each node.
    #   node_addresses:
    #     0: {bind: "0.0.0.0:9200", advertised: "kafka-0.example.com:9092"}
    #     7: "10.0.0.17:9207"           # listens here, and advertises the same address
    # Instead of bootstrap and nodes: one port for all, and a name for each node. Needs tls.
    # sni:
    #   bind: "0.0.0.0:9093"
    #   bootstrap_host: kafka.example.com
    #   node_host: b$(node_id).kafka.example.com
    #   advertised_port: 443            # default: the port of bind
    # TLS with clients. Changed files are loaded without a restart.
    # With upstream.tls, a listener beyond loopback needs this block, or tls: false.
    # tls:
    #   cert_file: tls/server.pem       # valid for advertised_host; followed by its intermediates
    #   key_file: tls/server.key
    #   client_ca_file: tls/clients.pem # CAs of client certificates (mTLS)
    #   client_crl_file: tls/clients.crl # their revocation lists
    #   client_auth: require            # none, request or require
    #   min_version: "1.2"              # or "1.3"
    #   cipher_suites: [default]        # names as in Java or Go
    # Whether connections start with a PROXY protocol header: off, optional or required.
    # proxy_protocol: off

  # A listener that takes over a broker's advertised address, as a sidecar does. The broker
  # now listens on another port. No address is rewritten. Listen address first, then the broker.
  - name: sidecar
    direct:
      "10.0.0.10:9092": "10.0.0.10:19092"

# For which brokers tiergate itself serves EARLIEST_PENDING_UPLOAD (-6):
#   auto            Kafka 3.6 to 4.1; later brokers serve it themselves
#   metadata_topic  as auto, but reads __remote_log_metadata for Kafka 3.6 to 3.8 before a request needs it
#   always          later brokers too; for tests
#   off             none
# earliest_pending_upload: auto

# Serves -6 to clients that lack version 11 of ListOffsets too, such as kcat. No broker does that.
# any_list_offsets_version: true

# Which followers skip what is in remote storage, where replication passes through tiergate:
#   requested  those of Kafka 4.3 and later that request it themselves (KIP-1023)
#   always     all followers of Kafka 3.9 and later
#   off        none
# replica_bootstrap: requested

# Lets followers skip in a cluster without __remote_log_metadata. tiergate cannot check another metadata manager.
# trust_metadata_manager: false

tiering:
  # How long the remote storage status of a topic is used before it is read again.
  # status_ttl: 1s
  # How long tiergate waits after a failed lookup of the status.
  # unknown_ttl: 5s
  # How many topics to remember.
  # max_topics: 20000
  # With Kafka 3.6 to 3.8: for how many partitions to remember what is uploaded.
  # max_tiered_partitions: 200000
  # With Kafka 3.6 to 3.8: how many uploads can be in progress.
  # max_in_flight_segments: 100000
  # Tiered topics, for clusters that deny tiergate DESCRIBE_CONFIGS.
  tiered_topics: [orders, payments]

# Exports for each partition how far uploads to remote storage are; off without this block.
# monitor:
#   topics: [orders, "payments-*"]      # default: all topics with remote storage
#   exclude_topics: ["payments-test-*"]
#   series: partition                   # or topic, for large clusters
#   interval: 30s
#   overdue_after: 2m                   # raise it if healthy copies take longer
#   fetch_budget: 8MiB                  # for each leader in 30 s
#   max_partitions: 2000

# Several clusters: a list instead of the keys above. Each element has these keys and a name.
# The keys below apply to all clusters.
# clusters:
#   - name: orders
#     upstream: {bootstrap_servers: ["orders-0:9092"]}
#     listeners: [{name: orders, bootstrap: "0.0.0.0:9192", nodes: "0.0.0.0:9200-9209", advertised_host: kafka.example.com}]

limits:
  # Sizes are bytes, or numbers with KiB, MiB or GiB.
  # The largest request that clients may send.
  # max_request_bytes: 256MiB
  # The largest response that brokers may send.
  # max_response_bytes: 2147483647
  # How many bytes of one frame are collected to change it.
  # max_held_bytes: 32MiB
  # Memory that all connections together may use.
  # max_buffered_bytes: 512MiB
  # As max_held_bytes, for clients without a response yet, except to ApiVersions and SASL requests.
  # max_unauthenticated_bytes: 4MiB
  # Requests without a response on one connection.
  # max_inflight: 1024
  # Kernel pipes of 512 KiB for large frames; 0 for none.
  # max_pipes: 128
  # The largest receive buffer of one socket; half as much may be unsent. 0: no limit.
  # max_socket_buffer_bytes: 8MiB
  # Open connections of all clients (0: as many as ulimit -n allows), and of one client address (0: no limit).
  # max_sessions: 0
  # max_sessions_per_client: 0
  # Connections accepted per second; 0: no limit.
  # accept_rate: 0
  # TLS handshakes computed at the same time, connections whose handshake is not complete,
  # and the time for one handshake with a broker and with a client. If you set only the first time, it applies to both.
  # max_handshakes: 256
  # max_pending_connections: 4096
  # handshake_timeout: 10s
  # client_handshake_timeout: 15m
  # Time after which an idle connection is closed; 0s: never.
  # idle_timeout: 15m
  # Time to connect to a broker, all of its addresses together.
  # dial_timeout: 10s
  # Time for one lookup of a topic's remote storage status.
  # remote_storage_timeout: 5s
  # Time that a client has for its first request.
  # first_request_timeout: 15m
  # Time without progress while a frame is incomplete or its receiver does not read.
  # progress_timeout: 15m
  # Time that a broker may be silent while it works on a lookup request for -6.
  # lookup_timeout: 20s
  # Time that a connection may be half closed.
  # linger_timeout: 30s
  # Time for requests in progress to complete when tiergate stops.
  # drain_timeout: 30s

log:
  # debug, info, warn or error
  # level: info
  # text or json
  # format: text

admin:
  # Serves /status, /metrics, /healthz and /readyz. In a container use 0.0.0.0, so that probes reach it.
  # address: "127.0.0.1:9644"
  # HTTPS, as for a listener.
  # tls:
  #   cert_file: tls/admin.pem
  #   key_file: tls/admin.key
  # A file with a password, for everything except health checks (beside tls, not in it).
  #   password_file: admin-password
  # Allows POST /reload, POST /drain and profiles to everyone who reaches the port.
  # control: false
  # Further names by which browsers reach the port over HTTP, such as that of an ingress.
  #   allowed_hosts: [tiergate.example.com]

runtime:
  # The most event loops, and so the most cores in use. 0: one for each processor (GOMAXPROCS).
  # event_loops: 0
  # false switches off the tuning of Go's scheduler (gnet.md).
  # scheduler_tuning: true
  # For load tests only: sessions move between the event loops every second.
  # cycle_loops: false
