// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package upstream connects tiergate to the brokers. It opens the broker side of sessions, to a bootstrap server, a
// node id or a fixed address, and it keeps the map from node ids to addresses. It also has tiergate's own Kafka
// client, the service client, which requests broker lists and the remote.storage.enable of topics.
//
// If it is configured, a second client reads the topic __remote_log_metadata. That gives the highest tiered offsets
// for brokers that lack timestamp -5 (see HighestTiered).
//
// The bytes of sessions do not pass through this package: a dialed connection belongs to the caller. The package
// only watches whether the connection still leads to the right node.
package upstream
