// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/codec"
	"tiergate/internal/identity"
	"tiergate/internal/limits"
	"tiergate/internal/replica"
	"tiergate/rewrite"
	"tiergate/rewrite/pendingupload"
)

// RemoteStorage tells whether topics have remote storage on. The proxy needs it only for
// rule 2 of -6.
type RemoteStorage interface {
	// CachedRemoteStorage returns what is known now. It never blocks: loops call it.
	CachedRemoteStorage(topic string) codec.RemoteStorage
	// ResolveRemoteStorage requests what is not known and blocks until it has responses or
	// ctx ends. Topics that had none are unavailable, and may be absent from the result. It
	// is called off the loops, concurrently.
	ResolveRemoteStorage(ctx context.Context, topics []string) map[string]codec.RemoteStorage
	// ObserveRemoteStorage takes topics that a broker's response to -5 proved tiered.
	// It never blocks: loops call it.
	ObserveRemoteStorage(topics []string)
}

// Uploads tells what is uploaded of partitions, where brokers have no -5. Both methods
// return one element for each partition, block until ctx ends at the most, and are called
// off the loops, concurrently.
type Uploads interface {
	rewrite.Uploads
	// ResolveUploads returns what is known. It may be some seconds old.
	ResolveUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded
	// ResolveCurrentUploads returns what was known to the brokers at the time of the call.
	ResolveCurrentUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded
}

// Endpoint is one address that the proxy listens on.
type Endpoint struct {
	// Listener is the name of the configured listener that the endpoint belongs to: a
	// metric label and a log attribute.
	Listener string
	// Address is host:port to listen on.
	Address string
	// Listen, where it is set, opens the socket instead of the server. The listener's Addr must be Address, and its
	// connections must be a *net.TCPConn or embed one. The server closes it.
	Listen func() (net.Listener, error)
	// Broker says in words which broker is behind: "bootstrap", "node 3",
	// "kafka-0:9092". For logs only.
	Broker string
	// Dial opens the broker side of this endpoint's sessions.
	Dial Dial
	// DialName, where it is set, is called instead of Dial, in the same way. serverName is
	// the server name of the client's TLS handshake (SNI); empty without one.
	// It needs TLS.
	DialName func(ctx context.Context, serverName string) (net.Conn, error)
	// ProxyProtocol says whether clients' connections begin with a header of the PROXY
	// protocol. Default off.
	ProxyProtocol ProxyProtocol
	// SendProxy is the version of such a header that brokers are sent. Default off.
	SendProxy SendProxy
	// TLS gives the configuration for the next client's handshake; nil means plaintext.
	// Called concurrently, off the loops: it may give a new one after a reload.
	// With DynamicRecordSizingDisabled it is used as it is; else each handshake gets a copy
	// that has it, with ticket keys of its own, so that no session is ever resumed.
	TLS func() *tls.Config
	// BrokerTLS gives the configuration for the next handshake with a broker; nil means
	// plaintext. serverName is what the dialed connection's ServerName method says, or
	// empty when it has none.
	BrokerTLS func(serverName string) *tls.Config
	// Identities, unless nil, has each session connect to its broker with a certificate of its
	// client's subject. Other clients are refused. It needs TLS and BrokerTLS.
	Identities *identity.Forwarder
	// Rules say how the endpoint's sessions treat requests and responses, and must not change. Nil means the zero
	// value. The endpoints of one listener should share their Rules, so that the broker list is parsed once for all
	// of them (see rewrite.Scratch).
	Rules *rewrite.Rules
	// RemoteStorage are those of the endpoint's cluster. Required unless Rules have -6 off.
	RemoteStorage RemoteStorage
	// Uploads are those of the endpoint's cluster; nil leaves brokers without -5 alone.
	Uploads Uploads
	// Brokers is the own client of the endpoint's cluster. Without it, a replica does not skip while
	// another one is out of sync.
	Brokers replica.Brokers
	// Mover, unless nil, chooses the replicas that skip, also in the middle of a copy.
	Mover replica.Mover
}

// Options configure a Server. A limit that is zero has the default of docs/configuration.md,
// unless its comment says otherwise.
type Options struct {
	// Endpoints are bound by Start, all or none.
	Endpoints []Endpoint
	// Inherited are sockets that listen already, from the process before this one. Start uses
	// those at an endpoint's address, and closes the others. The server owns them.
	Inherited []net.Listener
	// Loops is the number of event loops. Default: GOMAXPROCS.
	Loops int
	// SetProcessors, unless nil, has the loops follow the need: sessions are kept on as few as the CPU time of
	// the process requires, on Linux. It is given how many processors Go needs for that, and must set
	// GOMAXPROCS. With nil, new sessions go to all loops in turn. Only Start reads it.
	SetProcessors func(n int)
	// CycleLoops is for tests: with SetProcessors, the number of active loops changes every second,
	// whatever the need, so that sessions move all the time. Only Start reads it.
	CycleLoops bool
	// NoYield keeps the loops from yielding to goroutines (docs/gnet.md). Only Start reads it.
	NoYield bool
	// MaxRequestBytes bounds the size field of a request.
	MaxRequestBytes int32
	// MaxResponseBytes bounds the size field of a response.
	MaxResponseBytes int32
	// MaxHeldBytes bounds what is collected of a single frame to be changed.
	MaxHeldBytes int
	// MaxUnauthenticatedBytes bounds a request that is collected while the broker has responded
	// only to ApiVersions and SASL.
	MaxUnauthenticatedBytes int
	// MaxBufferedBytes bounds what all sessions together keep in memory: see account.
	MaxBufferedBytes int64
	// MaxSessions bounds the sessions of all endpoints: see admission. 0: only MaxDescriptors does.
	MaxSessions int
	// MaxDescriptors is the process's RLIMIT_NOFILE. It bounds sessions, which have two descriptors
	// each, pipes and pending connections, so that some are left for all else. 0: no limit.
	MaxDescriptors int
	// MaxSessionsPerClient bounds the sessions of one client address. 0: no limit.
	MaxSessionsPerClient int
	// AcceptRate bounds accepted connections a second over all endpoints; the rest wait in
	// the kernel's accept queue. 0: no limit.
	AcceptRate int
	// IdleTimeout ends a session in which no byte has moved and no response is outstanding. 0: never.
	IdleTimeout time.Duration
	// MaxInflight is the number of exchanges of one session at which its client is not read.
	MaxInflight int
	// MaxPipes bounds the pipes of 512 KiB that large frames are spliced through, over all loops
	// (Linux only). Without a pipe, bytes are copied. Negative means none.
	MaxPipes int
	// MaxSocketBufferBytes limits the receive buffer of a socket, and its unsent bytes to half as much
	// (Linux only). Negative leaves the buffers to the kernel.
	MaxSocketBufferBytes int
	// DialTimeout bounds opening the broker side, all addresses together.
	DialTimeout time.Duration
	// HandshakeTimeout bounds one TLS handshake, on either side. For a client it includes the wait
	// for its first byte, the PROXY protocol header and the wait for other handshakes.
	HandshakeTimeout time.Duration
	// MaxHandshakes bounds the TLS handshakes with clients that are computed at once: see handshakeSlots.
	MaxHandshakes int
	// MaxPendingConnections bounds the client connections whose PROXY protocol header or TLS
	// handshake is incomplete: see pending.
	MaxPendingConnections int
	// RemoteStorageTimeout bounds one lookup of remote.storage.enable; after it the status is unavailable.
	RemoteStorageTimeout time.Duration
	// FirstRequestTimeout bounds how long a client may take to begin its first request.
	FirstRequestTimeout time.Duration
	// ProgressTimeout bounds how long a frame that is collected may take to arrive, or wait for its
	// reader, with less than 64 KiB moved. A response that streams has no such limit.
	ProgressTimeout time.Duration
	// LookupTimeout bounds the silence of a broker that works on a lookup request.
	LookupTimeout time.Duration
	// LingerTimeout bounds how long a half-closed or closing session stays while no byte moves.
	LingerTimeout time.Duration
	// DrainTimeout bounds how long sessions stay whose address leads elsewhere after Reconfigure.
	DrainTimeout time.Duration
	// Trace writes the frames of one client. Default nil: none.
	Trace *Trace
	// Logger gets one line per error. Default: discard.
	Logger *slog.Logger
	// Registerer gets the proxy's metrics. Default: none are registered.
	Registerer prometheus.Registerer
}

// complete fills in defaults and checks the endpoints. It returns how many sessions there can
// be; 0: any number.
func (o *Options) complete() (sessions int, err error) {
	o.MaxRequestBytes = cmp.Or(o.MaxRequestBytes, limits.MaxRequestBytes)
	o.MaxResponseBytes = cmp.Or(o.MaxResponseBytes, limits.MaxResponseBytes)
	o.MaxHeldBytes = cmp.Or(o.MaxHeldBytes, limits.MaxHeldBytes)
	o.MaxBufferedBytes = cmp.Or(o.MaxBufferedBytes, limits.MaxBufferedBytes)
	o.MaxInflight = cmp.Or(o.MaxInflight, limits.MaxInflight)
	o.MaxPipes = cmp.Or(o.MaxPipes, limits.MaxPipes)
	o.MaxSocketBufferBytes = cmp.Or(o.MaxSocketBufferBytes, limits.MaxSocketBufferBytes)
	o.DialTimeout = cmp.Or(o.DialTimeout, limits.DialTimeout)
	o.HandshakeTimeout = cmp.Or(o.HandshakeTimeout, limits.HandshakeTimeout)
	o.MaxHandshakes = cmp.Or(o.MaxHandshakes, limits.MaxHandshakes)
	o.MaxPendingConnections = cmp.Or(o.MaxPendingConnections, limits.MaxPendingConnections)
	o.RemoteStorageTimeout = cmp.Or(o.RemoteStorageTimeout, limits.RemoteStorageTimeout)
	o.LingerTimeout = cmp.Or(o.LingerTimeout, limits.LingerTimeout)
	o.MaxUnauthenticatedBytes = cmp.Or(o.MaxUnauthenticatedBytes, limits.MaxUnauthenticatedBytes)
	o.FirstRequestTimeout = cmp.Or(o.FirstRequestTimeout, limits.FirstRequestTimeout)
	o.ProgressTimeout = cmp.Or(o.ProgressTimeout, limits.ProgressTimeout)
	o.LookupTimeout = cmp.Or(o.LookupTimeout, limits.LookupTimeout)
	o.DrainTimeout = cmp.Or(o.DrainTimeout, limits.DrainTimeout)
	for _, e := range o.Endpoints {
		switch {
		case e.Dial == nil && e.DialName == nil:
			return 0, fmt.Errorf("endpoint %s: Dial is missing", e.Address)
		case e.DialName != nil && e.TLS == nil:
			return 0, fmt.Errorf("endpoint %s: DialName needs TLS, which tells the name", e.Address)
		case e.Identities != nil && (e.TLS == nil || e.BrokerTLS == nil):
			return 0, fmt.Errorf("endpoint %s: Identities needs TLS and BrokerTLS", e.Address)
		}
		if e.RemoteStorage == nil && (e.Rules == nil || e.Rules.PendingUpload != rewrite.PendingUploadOff) {
			return 0, fmt.Errorf("endpoint %s answers -6 and needs RemoteStorage", e.Address)
		}
	}
	sessions = o.MaxSessions
	if o.MaxDescriptors > 0 {
		possible := o.share()
		if sessions > possible {
			o.Logger.Warn("limits.max_sessions is more than the file descriptors allow: "+
				"raise ulimit -n (LimitNOFILE in systemd), or lower limits.max_sessions",
				"max_sessions", sessions, "possible", possible, "descriptors", o.MaxDescriptors)
		}
		if sessions == 0 || sessions > possible {
			sessions = possible
		}
	}
	return sessions, nil
}
