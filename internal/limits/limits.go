// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package limits has the defaults that the configuration shares with packages proxy and upstream.
// docs/configuration.md gives the reason for each.
package limits

import "time"

// IdleTimeout is the default of every timeout that waits for a silent client. It exceeds the 10 minutes of a broker's
// connections.max.idle.ms, which is the only such timeout that a broker has.
const IdleTimeout = 15 * time.Minute

// Defaults of proxy.Options.
const (
	MaxRequestBytes         = 256 << 20
	MaxResponseBytes        = 1<<31 - 1
	MaxHeldBytes            = 32 << 20
	MaxUnauthenticatedBytes = 4 << 20
	MaxBufferedBytes        = 512 << 20
	MaxInflight             = 1024
	MaxPipes                = 128
	MaxSocketBufferBytes    = 8 << 20
	MaxHandshakes           = 256
	MaxPendingConnections   = 4096
	HandshakeTimeout        = 10 * time.Second
	ClientHandshakeTimeout  = IdleTimeout
	DialTimeout             = 10 * time.Second
	RemoteStorageTimeout    = 5 * time.Second
	FirstRequestTimeout     = IdleTimeout
	ProgressTimeout         = IdleTimeout
	LookupTimeout           = 20 * time.Second
	LingerTimeout           = 30 * time.Second
	DrainTimeout            = 30 * time.Second
)

// MaxSilentConnections is how many connections may wait for their first request, beyond MaxPendingConnections, if no
// maximum of sessions is set.
const MaxSilentConnections = 32 << 10

// Defaults of upstream.Options.
const (
	MetadataRefresh     = 30 * time.Second
	StatusTTL           = time.Second
	UnknownTTL          = 5 * time.Second
	MaxTopics           = 20_000
	MaxTieredPartitions = 200_000
	MaxInFlightSegments = 100_000
)
