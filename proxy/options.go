// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math"
	"net"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/codec"
	"tiergate/internal/limits"
	"tiergate/proxy/identity"
	"tiergate/proxy/replica"
	"tiergate/rewrite"
	"tiergate/rewrite/pendingupload"
)

// RemoteStorage reports whether remote storage is enabled for topics. The proxy needs this for -6 of a partition that
// has no upload yet (rule 2).
type RemoteStorage interface {
	// CachedRemoteStorage returns the status that is in memory. It must not block, because event loops call it.
	CachedRemoteStorage(topic string) codec.RemoteStorage
	// ResolveRemoteStorage requests the statuses that are not in memory, and blocks until it has them or ctx ends. A
	// topic without a response counts as unavailable, and may be absent from the result. It is called concurrently, and
	// never on an event loop.
	ResolveRemoteStorage(ctx context.Context, topics []string) map[string]codec.RemoteStorage
	// ObserveRemoteStorage records topics that must be tiered, because a broker returned an offset for -5. It must not
	// block, because event loops call it.
	ObserveRemoteStorage(topics []string)
}

// Uploads reports how far partitions are uploaded, for brokers that do not support -5. Both methods return one element
// for each partition, and block at most until ctx ends. They are called concurrently, and never on an event loop.
type Uploads interface {
	rewrite.Uploads
	// ResolveUploads returns the uploads that are known now. The result may be some seconds old.
	ResolveUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded
	// ResolveCurrentUploads returns a result that includes every upload that the brokers knew of at the time of the
	// call.
	ResolveCurrentUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded
}

// Endpoint is one address that the proxy listens on.
type Endpoint struct {
	// Listener is the name of the configured listener that the endpoint belongs to. It appears in metric labels and in
	// the log.
	Listener string
	// Address is the host:port to listen on.
	Address string
	// Listen, if set, opens the socket in place of the server. The listener's Addr must be Address, and each of its
	// connections must be a *net.TCPConn or embed one. The server closes the listener.
	Listen func() (net.Listener, error)
	// Broker describes the broker behind the endpoint for the log, such as "bootstrap", "node 3" or "kafka-0:9092".
	Broker string
	// NodeID is the node whose advertised address leads to this endpoint, or nil. While Address is not bound, that
	// address is not advertised.
	NodeID *int32
	// Dial opens the broker side of this endpoint's sessions.
	Dial Dial
	// DialName, if set, is called instead of Dial, under the same rules. serverName is the server name (SNI) in the
	// client's TLS handshake, or empty if the client sent none. DialName requires TLS.
	DialName func(ctx context.Context, serverName string) (net.Conn, error)
	// Ambiguous, if set, reports whether a client with this server name may want another broker than DialName gives it.
	// It is called on the loops, and must not block.
	Ambiguous func(serverName string) bool
	// ProxyProtocol says whether client connections begin with a PROXY protocol header. It is off by default.
	ProxyProtocol ProxyProtocol
	// SendProxy is the version of the PROXY protocol header that is sent to brokers. It is off by default.
	SendProxy SendProxy
	// TLS returns the configuration for the next handshake with a client, which may differ after a reload. If TLS is
	// nil, clients use plaintext. It is called concurrently, and never on an event loop.
	//
	// The configuration should have DynamicRecordSizingDisabled. Otherwise each handshake gets a copy with that
	// setting. Each copy has its own ticket keys, so no TLS session is ever resumed.
	TLS func() *tls.Config
	// BrokerTLS returns the configuration for the next handshake with a broker. If BrokerTLS is nil, broker connections
	// use plaintext. serverName comes from the ServerName method of the dialed connection, and is empty if the
	// connection has no such method.
	BrokerTLS func(serverName string) *tls.Config
	// Identities, if set, makes each session connect to its broker with a certificate that has the client's subject.
	// Clients for which it has no certificate are refused. Identities requires TLS and BrokerTLS.
	Identities *identity.Forwarder
	// Hosts, if set, refuses clients by their address.
	Hosts Hosts
	// Rules say how the endpoint's sessions treat requests and responses, and must not change. Nil means the zero
	// value. The endpoints of one listener should share their Rules, so that the broker list is parsed once for all
	// of them (see rewrite.Scratch).
	Rules *rewrite.Rules
	// RemoteStorage describes the topics of the endpoint's cluster. It is required unless Rules turn -6 off.
	RemoteStorage RemoteStorage
	// Uploads describes the uploads of the endpoint's cluster. If it is nil, the proxy does not serve -5 and -6 for
	// brokers that lack -5.
	Uploads Uploads
	// Brokers is tiergate's own client for the endpoint's cluster. If it is nil, a replica does not skip while another
	// replica is out of sync.
	Brokers replica.Brokers
	// Mover, if set, chooses the replicas that skip. It can also choose a replica in the middle of its copy.
	Mover replica.Mover
}

// Options configure a Server. A limit that is zero has the default of docs/configuration.md,
// unless its comment says otherwise.
type Options struct {
	// Endpoints are the addresses to listen on. Start binds either all of them or none.
	Endpoints []Endpoint
	// Inherited are listening sockets that the previous process has handed over. Start uses those whose address belongs
	// to an endpoint, and closes the others. The server owns all of them.
	Inherited []net.Listener
	// Loops is the number of event loops. Default: GOMAXPROCS.
	Loops int
	// SetProcessors, if set, makes the number of active loops follow the load on Linux: sessions are kept on as few
	// loops as the CPU time of the process requires. The function receives the number of processors that Go needs for
	// these loops, and must set GOMAXPROCS. If it is nil, new sessions go to all loops in turn. Only Start reads it.
	SetProcessors func(n int)
	// CycleLoops is for tests. Together with SetProcessors, it changes the number of active loops every second
	// regardless of the load, so that sessions keep moving. Only Start reads it.
	CycleLoops bool
	// NoYield keeps the loops from yielding to goroutines (reactor/scheduler_linux.go). Only Start reads it.
	NoYield bool
	// MaxRequestBytes bounds the size field of a request.
	MaxRequestBytes int32
	// MaxResponseBytes bounds the size field of a response.
	MaxResponseBytes int32
	// MaxHeldBytes bounds how much of a single frame the proxy buffers in order to change it.
	MaxHeldBytes int
	// MaxUnauthenticatedBytes bounds a buffered request of a client that may not be authenticated yet, which is a
	// client that has had responses only to ApiVersions and SASL requests.
	MaxUnauthenticatedBytes int
	// MaxBufferedBytes bounds the bytes that all sessions together keep in memory: see account.
	MaxBufferedBytes int64
	// MaxSessions bounds the sessions of all endpoints together: see admission. If it is 0, only MaxDescriptors limits
	// them.
	MaxSessions int
	// MaxDescriptors is the RLIMIT_NOFILE of the process. It bounds sessions (two descriptors each), pipes and pending
	// connections, so that some descriptors are left for other uses. 0 means no limit.
	MaxDescriptors int
	// MaxSessionsPerClient bounds the sessions of one client address. The address may keep 1,024 more connections than that
	// waiting for their first request. 0 means no limit.
	MaxSessionsPerClient int
	// AcceptRate bounds the connections that all endpoints together accept per second. Further connections wait in the
	// kernel's accept queue. 0 means no limit.
	AcceptRate int
	// IdleTimeout ends a session in which no byte has moved for this long, unless a response is outstanding. 0 means
	// never.
	IdleTimeout time.Duration
	// MaxInflight bounds the requests of one session that await a response. At the limit, the proxy stops reading from
	// the client.
	MaxInflight int
	// MaxPipes bounds the pipes of all loops together (Linux only). Large frames are spliced through pipes of 512 KiB,
	// or of 1 MiB that count twice, and are copied if no pipe is left. A negative value means no pipes. Under gVisor, there
	// are none either.
	MaxPipes int
	// MaxSocketBufferBytes limits the receive buffer of a socket, and limits its unsent bytes to half as much (Linux
	// only). Busy flows share a reserve beyond it: see buffers.go. A negative value leaves the buffers to the kernel.
	MaxSocketBufferBytes int
	// DialTimeout bounds the time to connect to a broker, for all of its addresses together. A dial that a full accept
	// queue has dropped gets it anew: see overflow.go.
	DialTimeout time.Duration
	// HandshakeTimeout bounds one TLS handshake with a broker. If it is set, it is also the default of
	// ClientHandshakeTimeout.
	HandshakeTimeout time.Duration
	// ClientHandshakeTimeout bounds one TLS handshake with a client. It includes the wait for the client's first byte,
	// the PROXY protocol header and the wait for other handshakes.
	ClientHandshakeTimeout time.Duration
	// MaxHandshakes bounds how many TLS handshakes with clients are computed at the same time: see handshakeSlots. They
	// are never more than two for each processor.
	MaxHandshakes int
	// MaxPendingConnections bounds the client connections whose TLS handshake has begun and is incomplete. All connections
	// that have sent no request yet are bounded by this number plus MaxSessions, or plus 32,768 if that is 0: see pending.
	MaxPendingConnections int
	// RemoteStorageTimeout bounds one lookup of remote.storage.enable. After a timeout, the status counts as
	// unavailable.
	RemoteStorageTimeout time.Duration
	// FirstRequestTimeout bounds how long a client may take to begin its first request.
	FirstRequestTimeout time.Duration
	// ProgressTimeout bounds how long a collected frame may move less than 64 KiB, while it arrives or while it waits
	// for its reader. A response that is streamed has no such limit.
	ProgressTimeout time.Duration
	// LookupTimeout bounds how long a broker may send nothing while a lookup request is outstanding.
	LookupTimeout time.Duration
	// LingerTimeout bounds how long a half-closed or closing session stays while no byte moves.
	LingerTimeout time.Duration
	// DrainTimeout bounds how long a session may stay after Reconfigure has pointed its address elsewhere.
	DrainTimeout time.Duration
	// Trace, if set, prints the frames of one client.
	Trace *Trace
	// Logger gets one line for each error. By default, the lines are discarded.
	Logger *slog.Logger
	// Registerer, if set, gets the proxy's metrics.
	Registerer prometheus.Registerer
}

// capacity has the limits that follow from several options.
type capacity struct {
	// sessions is 0 if there is no limit.
	sessions int
	pending  pendingLimits
}

// complete fills in the defaults, and checks the endpoints.
func (o *Options) complete() error {
	o.MaxRequestBytes = cmp.Or(o.MaxRequestBytes, limits.MaxRequestBytes)
	o.MaxResponseBytes = cmp.Or(o.MaxResponseBytes, limits.MaxResponseBytes)
	o.MaxHeldBytes = cmp.Or(o.MaxHeldBytes, limits.MaxHeldBytes)
	o.MaxBufferedBytes = cmp.Or(o.MaxBufferedBytes, limits.MaxBufferedBytes)
	o.MaxInflight = cmp.Or(o.MaxInflight, limits.MaxInflight)
	o.MaxPipes = cmp.Or(o.MaxPipes, limits.MaxPipes)
	o.MaxSocketBufferBytes = cmp.Or(o.MaxSocketBufferBytes, limits.MaxSocketBufferBytes)
	o.DialTimeout = cmp.Or(o.DialTimeout, limits.DialTimeout)
	o.ClientHandshakeTimeout = cmp.Or(o.ClientHandshakeTimeout, o.HandshakeTimeout, limits.ClientHandshakeTimeout)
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
			return fmt.Errorf("endpoint %s: Dial is missing", e.Address)
		case e.DialName != nil && e.TLS == nil:
			return fmt.Errorf("endpoint %s: DialName needs TLS, which tells the name", e.Address)
		case e.Identities != nil && (e.TLS == nil || e.BrokerTLS == nil):
			return fmt.Errorf("endpoint %s: Identities needs TLS and BrokerTLS", e.Address)
		}
		if e.RemoteStorage == nil && (e.Rules == nil || e.Rules.PendingUpload != rewrite.PendingUploadOff) {
			return fmt.Errorf("endpoint %s answers -6 and needs RemoteStorage", e.Address)
		}
	}
	return nil
}

// capacity lowers complete options to what the descriptors allow, and returns the limits that follow.
func (o *Options) capacity() capacity {
	sessions, descriptors := o.MaxSessions, 0
	if o.MaxDescriptors > 0 {
		var possible int
		possible, descriptors = o.share()
		if sessions > possible {
			o.Logger.Warn("limits.max_sessions is more than the file descriptors allow: "+
				"raise ulimit -n (LimitNOFILE in systemd), or lower limits.max_sessions",
				"max_sessions", sessions, "possible", possible, "descriptors", o.MaxDescriptors)
		}
		if sessions == 0 || sessions > possible {
			sessions = possible
		}
	}
	// Either option may be the largest integer, so the sum must not overflow.
	silent := min(cmp.Or(o.MaxSessions, limits.MaxSilentConnections), math.MaxInt-o.MaxPendingConnections)
	return capacity{sessions: sessions, pending: pendingLimits{
		connections: o.MaxPendingConnections + silent,
		handshakes:  o.MaxPendingConnections,
		descriptors: descriptors,
		slots:       min(o.MaxHandshakes, slotsPerProcessor*max(o.Loops, runtime.GOMAXPROCS(0))),
	}}
}
