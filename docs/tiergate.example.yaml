# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0
#
# All keys of tiergate. To set a key, remove the # in front of it, and in front of its blocks.
# A key shows its default, unless it is marked as an example. docs/configuration.md has an overview.
#
#     tiergate serve FILE --dry-run     # checks the file
#     tiergate check FILE               # also connects to the brokers

upstream:

  # Lists the brokers from which tiergate learns all others. It is required. Name three, so that one can be
  # down.
  #
  # A listener's bootstrap port leads to these servers. While none of them can be reached, it leads to other
  # brokers. tiergate refuses a server on whose address it listens itself.
  bootstrap_servers: ["kafka-0:9092", "kafka-1:9092", "kafka-2:9092"]

  # How often tiergate reads the broker list.
  #
  # tiergate also learns brokers from the responses to clients, so this matters only for brokers that no
  # client has seen yet.
  #metadata_refresh: 30s

  # Maps host names to IP addresses, like /etc/hosts.
  #
  # Use it for advertised names that DNS resolves wrongly or not at all. tiergate tries several addresses in
  # order. With TLS, the certificate must still be valid for the name.
  #hosts: {kafka-0.internal: "10.0.0.10", kafka-1.internal: ["10.0.0.11", "2001:db8::11"]}  # example

  # Maps a broker's advertised address to the address that tiergate dials, as for a port forward.
  #
  # With TLS, the certificate must still be valid for the advertised host.
  #connect_to: {"kafka-2.internal:9092": "127.0.0.1:19092"}  # example

  # The properties file of a Kafka client, from which tiergate takes TLS and SASL. It replaces sasl, and all
  # of tls except share_identity, client_identity and server_name.
  #
  # Relative names in that file start in its directory, and KAFKA_OPTS has no effect. The brokers' names are
  # verified by Java's rules. A new password and renewed certificates are used at once. Other changes need a
  # reload.
  #command_config: gate.properties  # example

  # Switches on TLS for all connections to brokers. An empty block is enough. false confirms that tiergate may
  # send its own password or token unencrypted.
  #
  # A broker's certificate must be valid for the host as it is configured or advertised. If that host is a
  # name, tiergate sends it as the server name (SNI).
  #tls:

    # The CAs that sign the brokers' certificates, in place of the system's. It can be a file, a directory or
    # a list.
    #ca_file: tls/kafka-ca.pem  # example

    # A client certificate, followed by its intermediates. With listeners, it needs either client_identity or
    # share_identity.
    #cert_file: tls/tiergate.pem  # example

    # The private key, unless cert_file contains it.
    #key_file: tls/tiergate.key  # example

    # Selects a key of a key store. The default is the key whose CA the broker names.
    #
    # It is required if the broker trusts several of the keys, and their names differ.
    #key_alias: tiergate  # example

    # Lets everyone who reaches a listener use cert_file, and so its permissions. Give the listeners a
    # client_ca_file to check clients in the brokers' place.
    #share_identity: false

    # The name that every broker's certificate must have, in place of the broker's host. Do not use it behind
    # a router that selects the broker by this name.
    #server_name: kafka.internal  # example

    # Verifies only the CA, as for certificates that have only a common name. It requires ca_file.
    #skip_hostname_verification: false

    # Accepts any certificate. Use it only in tests, because a machine in between could read and change
    # everything.
    #
    # That includes passwords of SASL/PLAIN. tiergate logs a warning at every start.
    #insecure_skip_verify: false

    # The lowest TLS version, 1.2 or 1.3.
    #min_version: 1.2

    # Lists the offered cipher suites.
    #cipher_suites: [default]  # example

    # Lists the offered groups for the key exchange.
    #
    # The groups are X25519, P-256, P-384, P-521, and with TLS 1.3 X25519MLKEM768, SecP256r1MLKEM768 and
    # SecP384r1MLKEM1024. Java's names, such as secp256r1, work too. The order has no effect, and the list
    # does not apply to a token endpoint.
    #groups: [X25519, P-256, P-384]  # example

    # Contains the password of the key store. The default is the key's password.
    #
    # tiergate reads it again whenever it reads the store.
    #keystore_password_file: secrets/keystore  # example

    # Names an environment variable with that password.
    #keystore_password_env: KEYSTORE_PASSWORD  # example

    # Contains the password of the key. The default is the key store's password.
    #key_password_file: secrets/key  # example

    # Names an environment variable with that password.
    #key_password_env: KEY_PASSWORD  # example

    # Contains the password of the trust store. JKS needs none.
    #
    # The trust store is ca_file or client_ca_file.
    #truststore_password_file: secrets/truststore  # example

    # Names an environment variable with that password.
    #truststore_password_env: TRUSTSTORE_PASSWORD  # example

    # Lets brokers see the subject of each client's certificate. Every listener then needs a client_ca_file.
    #
    # tiergate opens the files of this block with the passwords of upstream.tls, and reloads them like other
    # certificates. tiergate check tests the certificates against the brokers.
    #client_identity:

      # Lists the subjects that may connect, each in quotes. * matches any text within one value. Set this
      # key, allowed_uris or both. Write a subject as a broker without mapping rules prints it (RFC 2253).
      # Case and order matter. \* matches a star, and "*" alone matches every subject.
      #allowed_subjects: ["CN=billing,O=example", "CN=*,OU=apps,O=example"]  # example

      # Lists the URI names that may connect. * matches any text without a slash.
      #
      # Without allowed_subjects, a client must have such a name, and may have any subject.
      #allowed_uris: ["spiffe://example.org/ns/*/sa/billing"]  # example

      # Lists a certificate for each client, as {cert_file, key_file, key_alias}.
      #
      # It must have the client's names. tiergate prefers it to issuer, even after it has expired.
      #certificates: [{cert_file: tls/billing.pem, key_file: tls/billing.key}]  # example

      # A CA that the brokers trust. tiergate uses it to issue certificates for the other allowed clients.
      #issuer:

        # The certificate, followed by its intermediates. It is required.
        #cert_file: tls/issuer.pem  # example

        # The private key, unless cert_file contains it.
        #key_file: tls/issuer.key  # example

        # Selects a key of a key store.
        #
        # The default is the first in alphabetical order.
        #key_alias: issuer  # example

        # How long an issued certificate is valid, from 1m to 24h.
        #
        # tiergate uses it for half of that time. Its validity starts 5 minutes in the past, for brokers whose
        # clocks are behind.
        #lifetime: 1h

        # How many issued certificates stay in memory.
        #
        # Each needs a few KiB. A client whose certificate is not in memory costs one signature.
        #max_cached: 10000

        # The CRL distribution point of issued certificates.
        #
        # Brokers that check revocation need it.
        #crl_url: http://pki.example.com/issuer.crl  # example

  # The login of the service client. Other clients log in with their own credentials.
  #sasl:

    # The mechanism, which is required: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or
    # AWS_MSK_IAM. Without upstream.tls, PLAIN sends the password in clear text.
    #mechanism: SCRAM-SHA-512  # example

    # The user name, the Kerberos principal, or the client id for token_endpoint.
    #
    # With a token, the brokers' ACLs need its claim sub instead.
    #username: tiergate  # example

    # Contains the password, or the client secret for token_endpoint. tiergate ignores one line end at the
    # end of the file, but no other white space. It reads the file for every login, so a new password needs no
    # restart.
    #password_file: secrets/password  # example

    # Names an environment variable with that password.
    #
    # Prefer password_file: a file can change while tiergate runs, and an environment is visible in more
    # places.
    #password_env: KAFKA_PASSWORD  # example

    # Contains a token for OAUTHBEARER, which another program renews.
    #
    # tiergate reads the file for every login.
    #token_file: secrets/token  # example

    # The URL that issues tokens for OAUTHBEARER, in place of token_file.
    #
    # tiergate sends it client credentials (RFC 6749, section 4.4). Only a loopback address may use http.
    #token_endpoint: https://idp.example.com/oauth2/token  # example

    # How tiergate connects to that URL, because upstream.tls does not apply there.
    #
    # tiergate reads the files of this block for every token, so renewed files need no reload.
    #token_endpoint_tls:

      # The endpoint's CAs, in place of the system's.
      #ca_file: tls/idp-ca.pem  # example

      # A client certificate for the endpoint.
      #cert_file: tls/idp-client.pem  # example

      # The private key, unless cert_file contains it.
      #key_file: tls/idp-client.key  # example

      # Selects a key of a key store.
      #
      # The default is the first key.
      #key_alias: tiergate  # example

      # Lists the offered cipher suites.
      #cipher_suites: [default]  # example
      #keystore_password_file: secrets/keystore  # example
      #keystore_password_env: KEYSTORE_PASSWORD  # example
      #key_password_file: secrets/key  # example
      #key_password_env: KEY_PASSWORD  # example
      #truststore_password_file: secrets/truststore  # example
      #truststore_password_env: TRUSTSTORE_PASSWORD  # example

    # Lists the scopes that tiergate requests from token_endpoint.
    #scopes: [kafka]  # example

    # Lists name=value pairs that are sent with a token (KIP-342).
    #
    # Confluent Cloud needs those of the example.
    #extensions: [logicalCluster=lkc-1234, identityPoolId=pool-5678]  # example

    # The keytab, which GSSAPI requires.
    #
    # tiergate reads it again when the old keys stop working, so a new keytab needs no restart.
    #keytab_file: secrets/tiergate.keytab  # example

    # The brokers' sasl.kerberos.service.name, if it is not kafka.
    #
    # tiergate expects a broker's principal to be SERVICE_NAME/HOST, where HOST is the host to which it
    # connects. If the KDC does not know that principal, tiergate tries the host's fully qualified name.
    # It waits at most 10 s for the KDC.
    #service_name: kafka  # example

    # Names the KDCs, in place of KRB5_CONFIG or /etc/krb5.conf.
    #krb5_conf_file: /etc/krb5.conf  # example

  # Confirms that ACLs for tiergate's IP address are meant for all of its clients. Otherwise such an ACL fails
  # check, and serve may refuse clients from other hosts.
  #share_address: false

  # Sends a PROXY protocol header to a load balancer in front of the brokers: off, v1 or v2. Kafka itself does
  # not support that header.
  #
  # The header has the client's address, and is sent before TLS begins. The connections of the service client
  # have LOCAL in v2, and UNKNOWN in v1.
  #send_proxy_protocol: off

# The ports on which tiergate accepts clients. A cluster needs a listener or a monitor.
listeners:

    # Identifies the listener in metrics and log lines. It is required, and must be unique in the file.
    #
    # It has up to 64 letters, digits, dots, underscores and hyphens.
  - name: clients

    # The address to which clients connect first. It leads to any broker, and is required with nodes and
    # node_addresses.
    bootstrap: "0.0.0.0:9192"

    # A range of ports, one for each node id. Leave room for more brokers. tiergate listens on all ports from
    # its start. So you can add a broker without a restart, and a client that remembers only a node's address
    # can reconnect. No port may occur twice in the file.
    nodes: "0.0.0.0:9200-9209"

    # The node id of the first port in nodes.
    #first_node_id: 0

    # The host that clients are given for every node. It is required with nodes, and cannot be a wildcard.
    advertised_host: kafka.example.com

    # Maps each node id to an address, or to {bind: ADDRESS, advertised: ADDRESS}.
    #
    # tiergate listens on a single address, and advertises it too. No address may belong to two nodes.
    #node_addresses: {0: {bind: "0.0.0.0:9200", advertised: "kafka-0.example.com:9092"}, 7: "10.0.0.17:9207"}  # example

    # Serves all nodes on one port. It needs bind, bootstrap_host and node_host, and a listener with tls.
    #sni:

      # The one address on which tiergate listens.
      #bind: "0.0.0.0:9093"  # example

      # The name in the clients' bootstrap.servers.
      #bootstrap_host: kafka.example.com  # example

      # The name of each node, in which $(node_id) stands for its id.
      #
      # Java clients reject a TLS name with an underscore, so tiergate check reports such names.
      #node_host: b$(node_id).kafka.example.com  # example

      # The port that clients are given, if it differs from that of bind.
      #advertised_port: 443  # example

    # Says what clients receive for a broker without an address on this listener: reject, hide or passthrough.
    #
    # It is not allowed with sni and direct. With reject, up to 240 nodes get different ports, and above that
    # number their ports can change with every response. With node_addresses, the host is that of the first
    # node. With hide, a hidden controller becomes -1. With both, clients get COORDINATOR_NOT_AVAILABLE in
    # place of such a coordinator, and retry. A node whose own port is not bound yet is always rejected.
    # No mode changes the controllers' addresses in DescribeQuorum responses.
    #unmapped_nodes: reject

    # Maps each listen address to the address of one broker. Of the keys above, only name is allowed with it.
    #direct: {"10.0.0.10:9092": "10.0.0.10:19092"}  # example

    # Makes all addresses of the listener accept only TLS. If the brokers have TLS, a listener beyond loopback
    # needs this block, or false.
    #
    # Use false if your network needs no encryption, or if a load balancer terminates TLS. Clients can resume
    # TLS sessions with tickets.
    #tls:

      # The server certificate, followed by its intermediates, or a key store. It is required, and must be
      # valid for the bootstrap name and all advertised names.
      #
      # If the certificate in use expires, tiergate logs a warning and still uses it.
      #cert_file: tls/server.pem  # example

      # The private key, unless cert_file contains it.
      #key_file: tls/server.key  # example

      # Selects a key of a key store. The default is the first in alphabetical order.
      #key_alias: server  # example

      # The CAs that sign client certificates. It can be a file, a directory or a list. Brokers see the
      # clients' subjects only with client_identity.
      #client_ca_file: tls/clients-ca.pem  # example

      # The revocation lists of those CAs, as PEM or DER.
      #
      # It can be a file, a directory or a list.
      #client_crl_file: tls/clients.crl  # example

      # Says whether clients need a certificate: none, request or require. request also accepts clients
      # without a certificate. With client_ca_file, the default is require.
      #
      # An invalid certificate is refused with request too.
      #client_auth: require  # example

      # The lowest TLS version, 1.2 or 1.3.
      #min_version: 1.2

      # Lists the accepted cipher suites.
      #cipher_suites: [default, TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256]  # example
      #keystore_password_file: secrets/keystore  # example
      #keystore_password_env: KEYSTORE_PASSWORD  # example
      #key_password_file: secrets/key  # example
      #key_password_env: KEY_PASSWORD  # example
      #truststore_password_file: secrets/truststore  # example
      #truststore_password_env: TRUSTSTORE_PASSWORD  # example

    # Says whether connections begin with a PROXY protocol header: off, optional or required. A header can
    # claim any address, so let only the load balancer reach the port.
    #
    # The header can be v1 or v2, and is sent before TLS begins. tiergate uses its address in the log,
    # for max_sessions_per_client, and for send_proxy_protocol.
    #proxy_protocol: off

# Says for which brokers tiergate serves -6 itself. auto does so for Kafka 3.6 to 4.1, and off for none.
# always includes later brokers, for tests. metadata_topic is like auto, but reads __remote_log_metadata for
# Kafka 3.6 to 3.8 before a request needs it, so the first requests need not wait.
#
# tiergate detects the version on each connection. With off, ListOffsets passes through unchanged. Unless
# replica_bootstrap is always, tiergate then neither lets replicas skip nor keeps them out of the ISR.
#earliest_pending_upload: auto

# Serves -6 at every version of ListOffsets from 1 on, so that kcat, librdkafka and Sarama can request it.
#
# No broker does that: brokers serve it only from version 11 on.
#any_list_offsets_version: true

# Says which followers skip the uploaded records, if tiergate runs between the brokers. The values are
# requested (those that request -6 themselves), always and off.
#replica_bootstrap: requested

# Lets followers skip although the cluster has another metadata manager, whose data tiergate cannot check.
#trust_metadata_manager: false

tiering:

  # How long tiergate uses a status that it has read. After someone re-creates a topic or switches its remote
  # storage, -6 can be wrong for this long.
  #status_ttl: 1s

  # How long tiergate waits before it repeats a failed lookup of a status.
  #
  # Keep it short, because -6 fails meanwhile. Without this wait, a cluster that denies the lookup would get
  # one for every request.
  #unknown_ttl: 5s

  # For how many topics tiergate remembers the status.
  #
  # tiergate forgets the least recently used topic first. The default needs up to about 12 MB.
  #max_topics: 20000

  # For how many partitions of Kafka 3.6 to 3.8 tiergate remembers the uploads. For further partitions,
  # -5 and -6 return UNKNOWN_SERVER_ERROR.
  #
  # The partitions of deleted topics count too, because their records stay in __remote_log_metadata. The
  # default needs up to about 50 MB.
  #max_tiered_partitions: 200000

  # How many unfinished uploads of Kafka 3.6 to 3.8 tiergate remembers.
  #
  # Beyond this limit, a partition can get UNKNOWN_SERVER_ERROR until its next upload. The default needs up to
  # about 20 MB.
  #max_in_flight_segments: 100000

  # Lists topics that count as tiered without a lookup, for clusters that deny DESCRIBE_CONFIGS. For other
  # topics, -6 is then an error. Kafka's internal topics are refused, because they are never tiered.
  #tiered_topics: [orders, payments]  # example

# Switches the upload monitor on. An empty block is enough.
#
# tiergate never monitors Kafka's internal topics, or topics without remote storage.
#monitor:

  # Lists the topics to monitor, by name or with * and ?. By default, these are all topics with remote
  # storage.
  #
  # Patterns are not regular expressions. tiergate logs an entry that matches no topic.
  #topics: [orders, "payments-*"]  # example

  # Lists topics that are not monitored, even if topics matches them.
  #exclude_topics: ["payments-test-*"]  # example

  # Exports metrics for each partition, or only for each topic. Use topic for large clusters.
  #series: partition

  # The time between two rounds of requests, at least 100ms.
  #
  # Brokers upload a segment only when it is closed, so a shorter interval rarely shows more.
  #interval: 30s

  # How long a closed segment may wait for its upload, at least 30s. Raise it if healthy copies take longer.
  #overdue_after: 2m

  # How much the monitor may fetch from each leader in 30 s, at least 8MiB.
  #
  # Raise it if verdicts or ages are missing because batches are large.
  #fetch_budget: 8MiB

  # Lets the monitor do without READ on its topics.
  #
  # No command with this file then fetches their records. Most partitions are unverified, a closed segment can
  # wait unnoticed, and pending records have no age.
  #without_read: false

  # Limits the monitored partitions, except with series: topic. Each partition has up to 12 series. tiergate
  # monitors partitions in the order of their topics' names, and only counts the rest.
  #max_partitions: 2000

  # Limits the topics that have series of their own. The others are monitored too, and share their series.
  #
  # Topics in trouble come first. Each topic has about 10 series, and at most 18.
  #max_exported_topics: 10000

# Lists several clusters for one process. Each element has a unique name, and the keys of one cluster.
# Only limits, log, admin and runtime stay at the top level.
#clusters: [{name: orders, upstream: {bootstrap_servers: ["orders-0:9092"]}, monitor: {}}]  # example

limits:

  # The largest request (frame_too_large). Keep it above the brokers' socket.request.max.bytes.
  #max_request_bytes: 256MiB

  # The largest response.
  #
  # The default is the protocol's maximum, because fetch.max.bytes can be that large, and tiergate streams
  # responses without buffering them.
  #max_response_bytes: 2147483647

  # How much of one request or response tiergate collects in order to change it (held_too_large).
  #
  # A Metadata response needs about 50 bytes for each broker.
  #max_held_bytes: 32MiB

  # Replaces max_held_bytes until the broker has responded to a request other than ApiVersions or SASL.
  #
  # An error counts as a response. The minimum is 1KiB. The default is enough to request -6 for 200,000
  # partitions.
  #max_unauthenticated_bytes: 4MiB

  # The memory that all connections together may use for buffers and lookups (buffer_full).
  #max_buffered_bytes: 512MiB

  # How many requests of one connection may wait for their response.
  #
  # At the limit, tiergate stops reading from the client until half of them have a response.
  #max_inflight: 1024

  # How many kernel pipes forward large frames without copying them, on Linux. 0 switches pipes off.
  #
  # A pipe has 512 KiB. Up to half of the number goes to pipes of 1 MiB, which count twice. The default needs
  # about 64 MiB, which is what the kernel allows an unprivileged user. tiergate copies the bytes if all pipes
  # are in use, under gVisor, and if a seccomp filter refuses splice or pipes.
  #max_pipes: 128

  # Limits the receive buffer of a socket. All busy sockets together may exceed their limits by 16 times this
  # value. Raise it for links with a long round trip, up to 512MiB. 0 leaves the size to the kernel.
  #
  # Half as many bytes may be unsent. Neither limit is strict: a receive buffer can be an eighth larger,
  # and the unsent bytes about 64 KiB more. On a new connection, a value below the default may be exceeded
  # several times over. A connection carries one receive buffer in each round trip, which by default is 80
  # MiB/s over a link of 100 ms. The limit on received bytes needs Linux 5.14, and a net.core.rmem_max of at
  # least half the value. Otherwise, the last number of net.ipv4.tcp_rmem is the limit.
  #max_socket_buffer_bytes: 8MiB

  # Limits the sessions of all clients (sessions, displaced). With 0, only ulimit -n limits them, at two file
  # descriptors each.
  #max_sessions: 0

  # Limits the sessions of one client address (sessions_per_client). 0 means no limit, because all clients
  # behind a NAT share one address.
  #
  # An address may also keep this many silent connections, plus 1,024. tiergate resets the newest of the
  # others after a second.
  #max_sessions_per_client: 0

  # Limits the connections that tiergate accepts in a second, on all listeners together. 0 means no limit.
  # The other connections wait in the kernel's queue. Use it if the brokers cannot take all connections at
  # once after a restart.
  #accept_rate: 0

  # Limits the TLS handshakes with clients that tiergate computes at the same time.
  #
  # tiergate also computes at most two for each core. A handshake that waits for its client does not count.
  #max_handshakes: 256

  # Limits the connections that are in a TLS handshake (pending_connections). If handshakes take more than a
  # second, keep it above the number of clients that connect at once.
  #
  # Further handshakes wait, or displace one whose client has stalled for a second. All pending connections
  # together are limited to this number plus max_sessions, or plus 32,768 without that key. Each needs a file
  # descriptor.
  #max_pending_connections: 4096

  # How long a TLS handshake with a broker may take. If you set only this timeout, it applies to clients too.
  #handshake_timeout: 10s

  # How long a TLS handshake with a client may take (handshake).
  #
  # That includes the wait for the client's first byte, and a PROXY protocol header.
  #client_handshake_timeout: 15m

  # Closes a silent connection, unless the client waits for a response (idle). 0 means never. Keep it above
  # connections.max.idle.ms of brokers and clients.
  #
  # An incomplete frame does not keep the connection open. TCP keepalive detects a vanished broker within a
  # minute, and a vanished client after about 10 minutes.
  #idle_timeout: 15m

  # How long connecting to a broker may take (dial_failed). Keep it below the clients' request.timeout.ms.
  #
  # It covers all addresses of the broker's name. After 3 s without a response, tiergate tries the next
  # address. If the broker drops a dial but accepts others, that dial begins again. Connecting then takes at
  # most three times this timeout.
  #dial_timeout: 10s

  # How long a lookup of remote.storage.enable may take. The affected partitions then get
  # OFFSET_NOT_AVAILABLE.
  #
  # tiergate then sends that broker no more requests of its own, until the broker responds to a probe.
  #remote_storage_timeout: 5s

  # How long a client may take to start its first request (no_request).
  #
  # The default is long, because some clients connect long before their first request. The admin client of
  # Sarama 1.45 does, and never replaces that connection.
  #first_request_timeout: 15m

  # Closes a connection that occupies memory and moves less than 64 KiB in this time (no_progress).
  #
  # It applies while tiergate buffers an incomplete frame, or more than 130 KiB that a peer has not read.
  # A consumer that stops polling stays below that size.
  #progress_timeout: 15m

  # How long a broker may be silent during a lookup for -6 (lookup_timeout). Keep it below the clients'
  # request.timeout.ms.
  #
  # tiergate then resets the client's connection. Requests that also search offsets by time are exempt.
  #lookup_timeout: 20s

  # How long a closing connection may stay open while no byte moves (linger).
  #
  # After one side has closed, or has sent a frame that cannot be parsed, tiergate uses this time to deliver
  # the remaining responses.
  #linger_timeout: 30s

  # How long open requests may take after SIGTERM (shutdown). Keep it below the time after which your
  # supervisor kills the process.
  #
  # In Kubernetes, that time is terminationGracePeriodSeconds.
  #drain_timeout: 30s

log:

  # The lowest level that is logged: debug, info, warn or error.
  #
  # At info, single requests are not logged.
  #level: info

  # Chooses key=value pairs (text) or one object for each line (json). The log goes to standard error.
  #format: text

admin:

  # The address of the admin port. In a container, use 0.0.0.0:9644. Other machines get the status page only
  # with a password or a client certificate.
  #address: 127.0.0.1:9644

  # Makes the port accept only HTTPS, with the keys of listeners[].tls. Set scheme: HTTPS in Kubernetes
  # probes. With client_ca_file, health checks need a certificate too. tiergate reload and tiergate upgrade
  # have none, so send signals instead.
  #tls:
    #cert_file: tls/server.pem  # example
    #key_file: tls/server.key  # example
    #key_alias: server  # example
    #client_ca_file: tls/clients-ca.pem  # example
    #client_crl_file: tls/clients.crl  # example
    #client_auth: require  # example
    #min_version: 1.2
    #cipher_suites: [default, TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256]  # example
    #keystore_password_file: secrets/keystore  # example
    #keystore_password_env: KEYSTORE_PASSWORD  # example
    #key_password_file: secrets/key  # example
    #key_password_env: KEY_PASSWORD  # example
    #truststore_password_file: secrets/truststore  # example
    #truststore_password_env: TRUSTSTORE_PASSWORD  # example

  # Contains a password for everything except /healthz, /readyz and /process. Without admin.tls, clients
  # send it unencrypted. Clients send it as a bearer token, or with basic authentication and any user name.
  # tiergate reads the file for every request.
  #password_file: secrets/admin  # example

  # Enables POST /reload, POST /drain and /debug/pprof/. Everyone who reaches the port can then stop tiergate,
  # so also set a password.
  #control: false

  # Lists further host names under which a browser may open the port without HTTPS and a password.
  #
  # tiergate refuses other names, to prevent DNS rebinding. "*.example.com" allows all names in a domain,
  # and "*" all names.
  #allowed_hosts: [tiergate.example.com]  # example

runtime:

  # The highest number of event loops, and so of cores in use, up to 1024. 0 means all cores, or the CPU
  # limit.
  #
  # That is GOMAXPROCS at the start. tiergate runs only as many loops as it needs.
  #event_loops: 0

  # Tunes Go's scheduler. Without it, tiergate needs more CPU time, and new connections take longer under
  # load.
  #
  # All event loops are then active.
  #scheduler_tuning: true

  # Keeps sessions moving between the event loops. Use it only in load tests.
  #
  # It changes the number of active loops every second, and requires the scheduler tuning and at least 2
  # loops.
  #cycle_loops: false
