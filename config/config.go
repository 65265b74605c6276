// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package config reads the YAML file of tiergate into one checked Config.
//
// It is strict: an unknown key, a duplicate key, a wrong type and an unusable value are
// faults. All faults of a file are reported at once, each with its position, field, value and
// the accepted form. One error causes one line: its consequences are not reported.
//
// The comment of each field is the manual of its key. Its first paragraph goes into the tables of
// docs/configuration.md, and all of it into docs/tiergate.example.yaml. A key without a default has an example after
// "e.g." on the field's line. `go test ./config -run TestReference -update` writes both files.
//
// An optional block is nil if the file lacks it. A key that takes several files or directories is read with File.Names.
package config

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"tiergate/codec"
	"tiergate/internal/limits"
	"tiergate/rewrite"
	"tiergate/upstream/monitor/overdue"
)

// Config is a whole configuration. Parse and Load check it, and nothing changes it
// afterwards, so any goroutine can read it.
type Config struct {
	// Cluster is the cluster of a file that has its keys at the top level. It is unused if the file has Clusters.
	Cluster
	// Clusters lists several clusters for one process. Each element has a unique `name`, and the keys of one cluster.
	// Only `limits`, `log`, `admin` and `runtime` stay at the top level.
	Clusters []NamedCluster `yaml:"clusters"` // e.g. [{name: orders, upstream: {bootstrap_servers: ["orders-0:9092"]}, monitor: {}}]
	Limits   Limits         `yaml:"limits"`
	Log      Log            `yaml:"log"`
	Admin    Admin          `yaml:"admin"`
	Runtime  Runtime        `yaml:"runtime"`

	notes []string
	// spellings holds, by path, the values that contain variables, as they are written in the file.
	spellings map[string]string
	// plaintext are the clusters that have upstream.tls: false.
	plaintext []Name
}

// All returns every cluster, in the order of the file. A file with one cluster at the top
// level has one cluster without a name.
func (c *Config) All() []NamedCluster {
	if c.Clusters != nil {
		return c.Clusters
	}
	return []NamedCluster{{Cluster: c.Cluster}}
}

// Cluster is one Kafka cluster and its listeners.
type Cluster struct {
	Upstream Upstream `yaml:"upstream"`
	// Listeners are the ports on which tiergate accepts clients. A cluster needs a listener or a monitor.
	Listeners []Listener `yaml:"listeners"`
	// EarliestPendingUpload says for which brokers tiergate serves -6 itself. `auto` does so for Kafka 3.6 to 4.1, and
	// `off` for none. `always` includes later brokers, for tests. `metadata_topic` is like `auto`, but reads
	// `__remote_log_metadata` for Kafka 3.6 to 3.8 before a request needs it, so the first requests need not wait.
	//
	// tiergate detects the version on each connection. With `off`, ListOffsets passes through unchanged. Unless
	// `replica_bootstrap` is `always`, tiergate then neither lets replicas skip nor keeps them out of the ISR.
	EarliestPendingUpload rewrite.PendingUpload `yaml:"earliest_pending_upload"`
	// AnyListOffsetsVersion serves -6 at every version of ListOffsets from 1 on, so that kcat, librdkafka and Sarama
	// can request it.
	//
	// No broker does that: brokers serve it only from version 11 on.
	AnyListOffsetsVersion bool `yaml:"any_list_offsets_version"`
	// ReplicaBootstrap says which followers skip the uploaded records, if tiergate runs between the brokers. The values
	// are `requested` (those that request -6 themselves), `always` and `off`.
	ReplicaBootstrap rewrite.ReplicaBootstrap `yaml:"replica_bootstrap"`
	// TrustMetadataManager lets followers skip although the cluster has another metadata manager, whose data tiergate
	// cannot check.
	TrustMetadataManager bool    `yaml:"trust_metadata_manager"`
	Tiering              Tiering `yaml:"tiering"`
	// Monitor switches the upload monitor on. An empty block is enough.
	//
	// tiergate never monitors Kafka's internal topics, or topics without remote storage.
	Monitor *Monitor `yaml:"monitor"`
}

func (c *Cluster) setDefaults() {
	c.AnyListOffsetsVersion = true
	c.Upstream = Upstream{MetadataRefresh: Duration(limits.MetadataRefresh), SendProxyProtocol: SendProxyProtocolOff}
	c.Tiering = Tiering{
		StatusTTL: Duration(limits.StatusTTL), UnknownTTL: Duration(limits.UnknownTTL),
		MaxTopics: limits.MaxTopics, MaxTieredPartitions: limits.MaxTieredPartitions, MaxInFlightSegments: limits.MaxInFlightSegments,
	}
}

// NamedCluster is one of several clusters.
type NamedCluster struct {
	// Name is unique; it labels metrics and log lines.
	Name Name `yaml:"name"`
	Cluster
}

// Upstream is how tiergate connects to the Kafka cluster.
type Upstream struct {
	// BootstrapServers lists the brokers from which tiergate learns all others. It is required. Name three, so that one
	// can be down.
	//
	// A listener's `bootstrap` port leads to these servers. While none of them can be reached, it leads to other
	// brokers. tiergate refuses a server on whose address it listens itself.
	BootstrapServers []HostPort `yaml:"bootstrap_servers"` // e.g. ["kafka-0:9092", "kafka-1:9092", "kafka-2:9092"]
	// MetadataRefresh is how often tiergate reads the broker list.
	//
	// tiergate also learns brokers from the responses to clients, so this matters only for brokers that no client has
	// seen yet.
	MetadataRefresh Duration `yaml:"metadata_refresh"`
	// Hosts maps host names to IP addresses, like `/etc/hosts`.
	//
	// Use it for advertised names that DNS resolves wrongly or not at all. tiergate tries several addresses in order.
	// With TLS, the certificate must still be valid for the name.
	Hosts Hosts `yaml:"hosts"` // e.g. {kafka-0.internal: "10.0.0.10", kafka-1.internal: ["10.0.0.11", "2001:db8::11"]}
	// ConnectTo maps a broker's advertised address to the address that tiergate dials, as for a port forward.
	//
	// With TLS, the certificate must still be valid for the advertised host.
	ConnectTo ConnectTo `yaml:"connect_to"` // e.g. {"kafka-2.internal:9092": "127.0.0.1:19092"}
	// CommandConfig is the properties file of a Kafka client, from which tiergate takes TLS and SASL. It replaces `sasl`,
	// and all of `tls` except `share_identity`, `client_identity` and `server_name`.
	//
	// Relative names in that file start in its directory, and KAFKA_OPTS has no effect. The brokers' names are verified
	// by Java's rules. A new password and renewed certificates are used at once. Other changes need a reload.
	CommandConfig File `yaml:"command_config"` // e.g. gate.properties
	// TLS switches on TLS for all connections to brokers. An empty block is enough. `false` confirms that tiergate may
	// send its own password or token unencrypted.
	//
	// A broker's certificate must be valid for the host as it is configured or advertised. If that host is a name,
	// tiergate sends it as the server name (SNI).
	TLS *UpstreamTLS `yaml:"tls"`
	// SASL is the login of the service client. Other clients log in with their own credentials.
	SASL *SASL `yaml:"sasl"`
	// ShareAddress confirms that ACLs for tiergate's IP address are meant for all of its clients. Otherwise such an ACL
	// fails `check`, and `serve` may refuse clients from other hosts.
	ShareAddress bool `yaml:"share_address"`
	// SendProxyProtocol sends a PROXY protocol header to a load balancer in front of the brokers: `off`, `v1` or `v2`.
	// Kafka itself does not support that header.
	//
	// The header has the client's address, and is sent before TLS begins. The connections of the service client have
	// LOCAL in v2, and UNKNOWN in v1.
	SendProxyProtocol SendProxyProtocol `yaml:"send_proxy_protocol"`
}

// Tiering bounds the cache of the topics' remote storage status.
type Tiering struct {
	// StatusTTL is how long tiergate uses a status that it has read. After someone re-creates a topic or switches its
	// remote storage, -6 can be wrong for this long.
	StatusTTL Duration `yaml:"status_ttl"`
	// UnknownTTL is how long tiergate waits before it repeats a failed lookup of a status.
	//
	// Keep it short, because -6 fails meanwhile. Without this wait, a cluster that denies the lookup would get one for
	// every request.
	UnknownTTL Duration `yaml:"unknown_ttl"`
	// MaxTopics is for how many topics tiergate remembers the status.
	//
	// tiergate forgets the least recently used topic first. The default needs up to about 12 MB.
	MaxTopics int `yaml:"max_topics"`
	// MaxTieredPartitions is for how many partitions of Kafka 3.6 to 3.8 tiergate remembers the uploads. For further
	// partitions, -5 and -6 return UNKNOWN_SERVER_ERROR.
	//
	// The partitions of deleted topics count too, because their records stay in `__remote_log_metadata`. The default
	// needs up to about 50 MB.
	MaxTieredPartitions int `yaml:"max_tiered_partitions"`
	// MaxInFlightSegments is how many unfinished uploads of Kafka 3.6 to 3.8 tiergate remembers.
	//
	// Beyond this limit, a partition can get UNKNOWN_SERVER_ERROR until its next upload.
	// The default needs up to about 20 MB.
	MaxInFlightSegments int `yaml:"max_in_flight_segments"`
	// TieredTopics lists topics that count as tiered without a lookup, for clusters that deny DESCRIBE_CONFIGS. For
	// other topics, -6 is then an error. Kafka's internal topics are refused, because they are never tiered.
	TieredTopics []TopicName `yaml:"tiered_topics"` // e.g. [orders, payments]
}

// Monitor is the upload monitor of a cluster.
type Monitor struct {
	// Topics lists the topics to monitor, by name or with `*` and `?`. By default, these are all topics with remote
	// storage.
	//
	// Patterns are not regular expressions. tiergate logs an entry that matches no topic.
	Topics []TopicPattern `yaml:"topics"` // e.g. [orders, "payments-*"]
	// ExcludeTopics lists topics that are not monitored, even if `topics` matches them.
	ExcludeTopics []TopicPattern `yaml:"exclude_topics"` // e.g. ["payments-test-*"]
	// Series exports metrics for each `partition`, or only for each `topic`. Use `topic` for large clusters.
	Series Series `yaml:"series"`
	// Interval is the time between two rounds of requests, at least 100ms.
	//
	// Brokers upload a segment only when it is closed, so a shorter interval rarely shows more.
	Interval Duration `yaml:"interval"`
	// OverdueAfter is how long a closed segment may wait for its upload, at least 30s. Raise it if healthy copies take
	// longer.
	OverdueAfter Duration `yaml:"overdue_after"`
	// FetchBudget is how much the monitor may fetch from each leader in 30 s, at least 8MiB.
	//
	// Raise it if verdicts or ages are missing because batches are large.
	FetchBudget Size `yaml:"fetch_budget"`
	// WithoutRead lets the monitor do without READ on its topics.
	//
	// No command with this file then fetches their records. Most partitions are `unverified`, a closed segment can wait
	// unnoticed, and pending records have no age.
	WithoutRead bool `yaml:"without_read"`
	// MaxPartitions limits the monitored partitions, except with `series: topic`. Each partition has up to 12 series.
	// tiergate monitors partitions in the order of their topics' names, and only counts the rest.
	MaxPartitions int `yaml:"max_partitions"`
	// MaxExportedTopics limits the topics that have series of their own. The others are monitored too, and share their
	// series.
	//
	// Topics in trouble come first. Each topic has about 10 series, and at most 18.
	MaxExportedTopics int `yaml:"max_exported_topics"`
}

func (m *Monitor) setDefaults() {
	m.Series = SeriesPartition
	m.Interval = Duration(30 * time.Second)
	m.OverdueAfter = Duration(overdue.After)
	m.FetchBudget = overdue.FetchBudget
	m.MaxPartitions = 2000
	m.MaxExportedTopics = 10_000
}

// Series is the finest level for which the upload monitor exports series.
type Series string

const (
	// SeriesPartition is series for each partition and each topic.
	SeriesPartition Series = "partition"
	// SeriesTopic is series for each topic only.
	SeriesTopic Series = "topic"
)

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Series) UnmarshalText(text []byte) error {
	return codec.ParseName(s, text, SeriesPartition, SeriesTopic)
}

// Limits bound memory and time.
type Limits struct {
	// MaxRequestBytes is the largest request (`frame_too_large`). Keep it above the brokers'
	// `socket.request.max.bytes`.
	MaxRequestBytes Size `yaml:"max_request_bytes"`
	// MaxResponseBytes is the largest response.
	//
	// The default is the protocol's maximum, because `fetch.max.bytes` can be that large, and tiergate streams
	// responses without buffering them.
	MaxResponseBytes Size `yaml:"max_response_bytes"`
	// MaxHeldBytes is how much of one request or response tiergate collects in order to change it (`held_too_large`).
	//
	// A Metadata response needs about 50 bytes for each broker.
	MaxHeldBytes Size `yaml:"max_held_bytes"`
	// MaxUnauthenticatedBytes replaces `max_held_bytes` until the broker has responded to a request other than
	// ApiVersions or SASL.
	//
	// An error counts as a response. The minimum is 1KiB. The default is enough to request -6 for 200,000 partitions.
	MaxUnauthenticatedBytes Size `yaml:"max_unauthenticated_bytes"`
	// MaxBufferedBytes is the memory that all connections together may use for buffers and lookups (`buffer_full`).
	MaxBufferedBytes Size `yaml:"max_buffered_bytes"`
	// MaxInflight is how many requests of one connection may wait for their response.
	//
	// At the limit, tiergate stops reading from the client until half of them have a response.
	MaxInflight int `yaml:"max_inflight"`
	// MaxPipes is how many kernel pipes forward large frames without copying them, on Linux. `0` switches pipes off.
	//
	// A pipe has 512 KiB. Up to half of the number goes to pipes of 1 MiB, which count twice.
	// The default needs about 64 MiB, which is what the kernel allows an unprivileged user. tiergate copies the bytes
	// if all pipes are in use, under gVisor, and if a seccomp filter refuses `splice` or pipes.
	MaxPipes int `yaml:"max_pipes"`
	// MaxSocketBufferBytes limits the receive buffer of a socket. All busy sockets together may exceed their limits by
	// 16 times this value. Raise it for links with a long round trip, up to 512MiB. `0` leaves the size to the kernel.
	//
	// Half as many bytes may be unsent. Neither limit is strict: a receive buffer can be an eighth larger, and the unsent
	// bytes about 64 KiB more. On a new connection, a value below the default may be exceeded several times over. A
	// connection carries one receive buffer in each round trip, which by default is 80 MiB/s over a link of 100 ms.
	// The limit on received bytes needs Linux 5.14, and a `net.core.rmem_max` of at least half the value. Otherwise,
	// the last number of `net.ipv4.tcp_rmem` is the limit.
	MaxSocketBufferBytes Size `yaml:"max_socket_buffer_bytes"`
	// MaxSessions limits the sessions of all clients (`sessions`, `displaced`). With `0`, only `ulimit -n` limits them,
	// at two file descriptors each.
	MaxSessions int `yaml:"max_sessions"`
	// MaxSessionsPerClient limits the sessions of one client address (`sessions_per_client`). `0` means no limit,
	// because all clients behind a NAT share one address.
	//
	// An address may also keep this many silent connections, plus 1,024. tiergate resets the newest of the others after
	// a second.
	MaxSessionsPerClient int `yaml:"max_sessions_per_client"`
	// AcceptRate limits the connections that tiergate accepts in a second, on all listeners together. `0` means no
	// limit. The other connections wait in the kernel's queue. Use it if the brokers cannot take all connections at
	// once after a restart.
	AcceptRate int `yaml:"accept_rate"`
	// MaxHandshakes limits the TLS handshakes with clients that tiergate computes at the same time.
	//
	// tiergate also computes at most two for each core. A handshake that waits for its client does not count.
	MaxHandshakes int `yaml:"max_handshakes"`
	// MaxPendingConnections limits the connections that are in a TLS handshake (`pending_connections`). If handshakes
	// take more than a second, keep it above the number of clients that connect at once.
	//
	// Further handshakes wait, or displace one whose client has stalled for a second. All pending connections together
	// are limited to this number plus `max_sessions`, or plus 32,768 without that key. Each needs a file descriptor.
	MaxPendingConnections int `yaml:"max_pending_connections"`
	// HandshakeTimeout is how long a TLS handshake with a broker may take. If you set only this timeout, it applies to
	// clients too.
	HandshakeTimeout Duration `yaml:"handshake_timeout"`
	// ClientHandshakeTimeout is how long a TLS handshake with a client may take (`handshake`).
	//
	// That includes the wait for the client's first byte, and a PROXY protocol header.
	ClientHandshakeTimeout Duration `yaml:"client_handshake_timeout"`
	// IdleTimeout closes a silent connection, unless the client waits for a response (`idle`). `0` means never. Keep it
	// above `connections.max.idle.ms` of brokers and clients.
	//
	// An incomplete frame does not keep the connection open. TCP keepalive detects a vanished broker within a minute,
	// and a vanished client after about 10 minutes.
	IdleTimeout Duration `yaml:"idle_timeout"`
	// DialTimeout is how long connecting to a broker may take (`dial_failed`). Keep it below the clients'
	// `request.timeout.ms`.
	//
	// It covers all addresses of the broker's name. After 3 s without a response, tiergate tries the next address. If
	// the broker drops a dial but accepts others, that dial begins again. Connecting then takes at most three times this
	// timeout.
	DialTimeout Duration `yaml:"dial_timeout"`
	// RemoteStorageTimeout is how long a lookup of `remote.storage.enable` may take. The affected partitions then get
	// OFFSET_NOT_AVAILABLE.
	//
	// tiergate then sends that broker no more requests of its own, until the broker responds to a probe.
	RemoteStorageTimeout Duration `yaml:"remote_storage_timeout"`
	// FirstRequestTimeout is how long a client may take to start its first request (`no_request`).
	//
	// The default is long, because some clients connect long before their first request. The admin client of Sarama
	// 1.45 does, and never replaces that connection.
	FirstRequestTimeout Duration `yaml:"first_request_timeout"`
	// ProgressTimeout closes a connection that occupies memory and moves less than 64 KiB in this time (`no_progress`).
	//
	// It applies while tiergate buffers an incomplete frame, or more than 130 KiB that a peer has not read. A consumer
	// that stops polling stays below that size.
	ProgressTimeout Duration `yaml:"progress_timeout"`
	// LookupTimeout is how long a broker may be silent during a lookup for -6 (`lookup_timeout`). Keep it below the
	// clients' `request.timeout.ms`.
	//
	// tiergate then resets the client's connection. Requests that also search offsets by time are exempt.
	LookupTimeout Duration `yaml:"lookup_timeout"`
	// LingerTimeout is how long a closing connection may stay open while no byte moves (`linger`).
	//
	// After one side has closed, or has sent a frame that cannot be parsed, tiergate uses this time to deliver the
	// remaining responses.
	LingerTimeout Duration `yaml:"linger_timeout"`
	// DrainTimeout is how long open requests may take after SIGTERM (`shutdown`). Keep it below the time after which
	// your supervisor kills the process.
	//
	// In Kubernetes, that time is `terminationGracePeriodSeconds`.
	DrainTimeout Duration `yaml:"drain_timeout"`
}

// Log is the level and the format of the log.
type Log struct {
	// Level is the lowest level that is logged: `debug`, `info`, `warn` or `error`.
	//
	// At `info`, single requests are not logged.
	Level LogLevel `yaml:"level"`
	// Format chooses key=value pairs (`text`) or one object for each line (`json`). The log goes to standard error.
	Format LogFormat `yaml:"format"`
}

// Admin is the HTTP server for /status, /metrics, /healthz and /readyz.
type Admin struct {
	// Address is the address of the admin port. In a container, use `0.0.0.0:9644`. Other machines get the status page
	// only with a password or a client certificate.
	Address HostPort `yaml:"address"`
	// TLS makes the port accept only HTTPS, with the keys of `listeners[].tls`. Set `scheme: HTTPS` in Kubernetes
	// probes. With `client_ca_file`, health checks need a certificate too. `tiergate reload` and `tiergate upgrade`
	// have none, so send signals instead.
	TLS *ListenerTLS `yaml:"tls"`
	// PasswordFile contains a password for everything except `/healthz`, `/readyz` and `/process`. Without `admin.tls`,
	// clients send it unencrypted. Clients send it as a bearer token, or with basic authentication and any user name.
	// tiergate reads the file for every request.
	PasswordFile File `yaml:"password_file"` // e.g. secrets/admin
	// Control enables `POST /reload`, `POST /drain` and `/debug/pprof/`. Everyone who reaches the port can then stop
	// tiergate, so also set a password.
	Control bool `yaml:"control"`
	// AllowedHosts lists further host names under which a browser may open the port without HTTPS and a password.
	//
	// tiergate refuses other names, to prevent DNS rebinding. "*.example.com" allows all names in a domain, and "*" all
	// names.
	AllowedHosts HostPatterns `yaml:"allowed_hosts"` // e.g. [tiergate.example.com]
}

// Password reads PasswordFile at each call, as SASL.Password does. Safe for any goroutine.
func (a *Admin) Password() (string, error) { return readSecret(a.PasswordFile) }

// Runtime is how tiergate uses Go's runtime.
type Runtime struct {
	// EventLoops is the highest number of event loops, and so of cores in use, up to 1024. `0` means all cores, or the
	// CPU limit.
	//
	// That is GOMAXPROCS at the start. tiergate runs only as many loops as it needs.
	EventLoops int `yaml:"event_loops"`
	// SchedulerTuning tunes Go's scheduler. Without it, tiergate needs more CPU time, and new connections take longer
	// under load.
	//
	// All event loops are then active.
	SchedulerTuning bool `yaml:"scheduler_tuning"`
	// CycleLoops keeps sessions moving between the event loops. Use it only in load tests.
	//
	// It changes the number of active loops every second, and requires the scheduler tuning and at least 2 loops.
	CycleLoops bool `yaml:"cycle_loops"`
}

// Defaults returns the default of every key. Upstream.BootstrapServers and Listeners have
// none.
func Defaults() Config {
	c := Config{
		Limits: Limits{
			MaxRequestBytes:         limits.MaxRequestBytes,
			MaxResponseBytes:        limits.MaxResponseBytes,
			MaxHeldBytes:            limits.MaxHeldBytes,
			MaxUnauthenticatedBytes: limits.MaxUnauthenticatedBytes,
			MaxBufferedBytes:        limits.MaxBufferedBytes,
			MaxInflight:             limits.MaxInflight,
			MaxPipes:                limits.MaxPipes,
			MaxSocketBufferBytes:    limits.MaxSocketBufferBytes,
			MaxHandshakes:           limits.MaxHandshakes,
			MaxPendingConnections:   limits.MaxPendingConnections,
			HandshakeTimeout:        Duration(limits.HandshakeTimeout),
			ClientHandshakeTimeout:  Duration(limits.ClientHandshakeTimeout),
			IdleTimeout:             Duration(limits.IdleTimeout),
			DialTimeout:             Duration(limits.DialTimeout),
			RemoteStorageTimeout:    Duration(limits.RemoteStorageTimeout),
			FirstRequestTimeout:     Duration(limits.FirstRequestTimeout),
			ProgressTimeout:         Duration(limits.ProgressTimeout),
			LookupTimeout:           Duration(limits.LookupTimeout),
			LingerTimeout:           Duration(limits.LingerTimeout),
			DrainTimeout:            Duration(limits.DrainTimeout),
		},
		Log:     Log{Level: LogLevelInfo, Format: LogFormatText},
		Admin:   Admin{Address: HostPort{Host: "127.0.0.1", Port: 9644}},
		Runtime: Runtime{SchedulerTuning: true},
	}
	c.setDefaults()
	return c
}

// HostPort is one address: a DNS name or an IP literal, and a port from 1 to 65535.
type HostPort struct {
	// Host has no brackets, even if it is an IPv6 literal.
	Host string
	Port uint16
}

// String returns host:port, an IPv6 literal in brackets.
func (a HostPort) String() string {
	return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port)))
}

// PortRange is the ports First to Last of one host, both included.
type PortRange struct {
	// Host has no brackets, even if it is an IPv6 literal.
	Host        string
	First, Last uint16
}

// Count is the number of ports.
func (r PortRange) Count() int32 { return int32(r.Last) - int32(r.First) + 1 }

// String returns host:first-last, an IPv6 literal in brackets.
func (r PortRange) String() string {
	return net.JoinHostPort(r.Host, fmt.Sprintf("%d-%d", r.First, r.Last))
}

// Host is a DNS name or an IP literal without brackets.
type Host string

// Name is the name of a cluster or of a listener.
type Name string

// TopicName is the name of a Kafka topic.
type TopicName string

// TopicPattern is a topic name in which * stands for any text, and ? for any character.
type TopicPattern string

// Duration is written with its unit: 500ms, 10s, 5m.
type Duration time.Duration

// String returns the duration as a file can give it.
func (d Duration) String() string { return time.Duration(d).String() }

// Size is a number of bytes, written plain or with KiB, MiB or GiB.
type Size int64

var sizeUnits = [...]struct {
	suffix string
	bytes  Size
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}

// String returns the size with the largest unit that divides it.
func (s Size) String() string {
	for _, u := range sizeUnits {
		if s != 0 && s%u.bytes == 0 {
			return strconv.FormatInt(int64(s/u.bytes), 10) + u.suffix
		}
	}
	return strconv.FormatInt(int64(s), 10)
}

// LogLevel is the lowest level that is logged.
type LogLevel string

// The levels of log/slog.
const (
	LogLevelDebug LogLevel = "debug"
	LogLevelInfo  LogLevel = "info"
	LogLevelWarn  LogLevel = "warn"
	LogLevelError LogLevel = "error"
)

// LogFormat is the form of a log line.
type LogFormat string

const (
	// LogFormatText is key=value, for people.
	LogFormatText LogFormat = "text"
	// LogFormatJSON is one JSON object per line, for machines.
	LogFormatJSON LogFormat = "json"
)
