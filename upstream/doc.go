// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package upstream connects tiergate to the brokers. It opens the broker side of sessions, to a bootstrap server, a
// node id or a fixed address, and it keeps the map from node ids to addresses. It also has tiergate's own Kafka
// client, the service client, which requests broker lists and the remote.storage.enable of topics. The commands connect
// through the same code: command.go has what those that report on a cluster do differently.
//
// If it is configured, a second client reads the topic __remote_log_metadata. That gives the highest tiered offsets
// for brokers that lack timestamp -5 (see Cluster.Tiered).
//
// The bytes of sessions do not pass through this package: a dialed connection belongs to the caller. The package
// only watches whether the connection still leads to the right node.
//
// # The parts of a Cluster
//
//	connector   opens tiergate's own connections, and sends requests to single addresses  service.go
//	nodeMap     keeps the addresses of the nodes current                                  nodemap.go
//	identity    decides which Kafka cluster is served                                     clusterid.go
//	router      chooses the broker for a session, and checks it later                     dial.go
//	Statuses    looks up whether topics have remote storage                               remotestorage.go
//	Password    keeps a working password after a failed reload                            password.go
//
// # Which broker is up
//
// A broker counts as up only after it has sent a Kafka response, because a load balancer completes TCP and TLS
// handshakes even without a broker. The one exception is a TLS 1.3 alert that refuses tiergate's certificate, since
// clients with an identity of their own do not need that certificate. health.go records the responses for each route.
// That record decides the order of dials, the alert for an unreachable node, and readiness.
//
// A silent bootstrap broker is replaced only if it is frozen, which means that it serves nobody while another broker
// responds. All sessions share the probes that tell a frozen broker from a busy one (evidence.go), because a probe for
// each session would double the brokers' handshakes. dialer.go has the delays for a server that does not accept
// connections.
//
// # Which broker is the right one
//
// A node is dialed at the address in the map. If that fails, the broker list is read again, at most ten times a second.
// A node that is down keeps its address until 20 broker lists have lacked it, or until another node has that address.
// If all brokers move at once, the bootstrap servers lead to them again. The reader of __remote_log_metadata follows
// after about twice upstream.metadata_refresh.
//
// The map may be stale, so a session that disagrees with the map only starts a check (nodeconn.go). The session requests
// the broker list on its own connection, because a broker cannot be wrong about itself. Only if that list confirms the
// mistake does the session deliver its open responses and close.
//
// # Which cluster is the right one
//
// A node's port says nothing about the cluster that its client has bootstrapped from, so a Cluster serves one Kafka
// cluster at a time: that of the first cluster id that it sees (clusterid.go). A broker list with another id neither
// enters the node map nor reaches its client. New sessions then go to the known brokers instead of the bootstrap servers.
//
// An outage is no proof that a cluster was replaced (replacement.go). The other cluster takes over only if the first one
// responds nowhere, and all bootstrap servers, or more than half of the known brokers' addresses, lead to the other one.
// New connections to each IP address of each name decide that (destination.go). Until then, the connections of new
// clients are closed, and a response without a cluster id changes no address.
//
// A broker that responds but gives tiergate no cluster id, as without a login, may belong to the first cluster. It
// counts for the other one only after sessions have reached nothing else for two seconds. If it has the address of a
// known broker, the other cluster must list that address too.
package upstream
