// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package config reads the YAML file of tiergate into one checked Config.
//
// It is strict: an unknown key, a duplicate key, a wrong type and an unusable value are
// faults. All faults of a file are reported at once, each with its position, field, value and
// the accepted form. One error causes one line: its consequences are not reported.
//
// docs/configuration.md lists every key with unit, default and reason. A test compares it
// with the types here.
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
	// Cluster is the cluster of a file that has its keys at the top level.
	Cluster
	// Clusters are those of a file that lists several. Cluster is unused then.
	Clusters []NamedCluster `yaml:"clusters"`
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
	Upstream              Upstream              `yaml:"upstream"`
	Listeners             []Listener            `yaml:"listeners"`
	EarliestPendingUpload rewrite.PendingUpload `yaml:"earliest_pending_upload"`
	// AnyListOffsetsVersion serves -6 at every version of ListOffsets from 1 on. Brokers serve it only from version 11 on.
	AnyListOffsetsVersion bool                     `yaml:"any_list_offsets_version"`
	ReplicaBootstrap      rewrite.ReplicaBootstrap `yaml:"replica_bootstrap"`
	// TrustMetadataManager lets replicas skip although the cluster has another metadata manager, whose data tiergate cannot check.
	TrustMetadataManager bool    `yaml:"trust_metadata_manager"`
	Tiering              Tiering `yaml:"tiering"`
	// Monitor exports the progress of uploads. If it is nil, the monitor is off.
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
	// BootstrapServers are the brokers that the others are discovered from: at least one.
	BootstrapServers []HostPort `yaml:"bootstrap_servers"`
	// MetadataRefresh is the interval of broker discovery.
	MetadataRefresh Duration `yaml:"metadata_refresh"`
	// Hosts are names of brokers that are resolved without DNS, in the order of the file.
	Hosts Hosts `yaml:"hosts"`
	// ConnectTo has the brokers that are dialed at another host and port than they advertise.
	ConnectTo ConnectTo `yaml:"connect_to"`
	// TLS applies to the connections of sessions and of the service client; nil is
	// plaintext.
	TLS *UpstreamTLS `yaml:"tls"`
	// SASL is how the service client authenticates. If it is nil, the service client does not use SASL. The SASL
	// exchanges of clients pass through unchanged.
	SASL *SASL `yaml:"sasl"`
	// SendProxyProtocol is the version of the PROXY protocol header that every
	// connection to a broker begins with.
	SendProxyProtocol SendProxyProtocol `yaml:"send_proxy_protocol"`
}

// Tiering bounds the cache of the topics' remote storage status.
type Tiering struct {
	// StatusTTL is how long a remote storage status is used after its lookup.
	StatusTTL Duration `yaml:"status_ttl"`
	// UnknownTTL is the time after which a failed lookup is repeated.
	UnknownTTL Duration `yaml:"unknown_ttl"`
	// MaxTopics bounds the number of topics in the cache.
	MaxTopics int `yaml:"max_topics"`
	// MaxTieredPartitions bounds the number of partitions that tiergate remembers from the topic __remote_log_metadata.
	MaxTieredPartitions int `yaml:"max_tiered_partitions"`
	// MaxInFlightSegments bounds the number of segments with an unfinished upload that tiergate remembers from
	// __remote_log_metadata.
	MaxInFlightSegments int `yaml:"max_in_flight_segments"`
	// TieredTopics have remote storage enabled. No lookup is made for them.
	TieredTopics []TopicName `yaml:"tiered_topics"`
}

// Monitor is the upload monitor of a cluster.
type Monitor struct {
	// Topics are names or patterns; empty: all topics with remote storage.
	Topics []TopicPattern `yaml:"topics"`
	// ExcludeTopics are names or patterns of topics that are left out.
	ExcludeTopics []TopicPattern `yaml:"exclude_topics"`
	// Series says whether metrics are exported for each partition, or only for each topic.
	Series Series `yaml:"series"`
	// Interval is the time between two rounds of requests.
	Interval Duration `yaml:"interval"`
	// OverdueAfter is how long a closed segment may be due for upload before its partition is overdue.
	OverdueAfter Duration `yaml:"overdue_after"`
	// FetchBudget is the least that the monitor may fetch from each leader in 30 seconds.
	FetchBudget Size `yaml:"fetch_budget"`
	// MaxPartitions bounds the monitored partitions, with SeriesPartition.
	MaxPartitions int `yaml:"max_partitions"`
}

func (m *Monitor) setDefaults() {
	m.Series = SeriesPartition
	m.Interval = Duration(30 * time.Second)
	m.OverdueAfter = Duration(overdue.After)
	m.FetchBudget = overdue.FetchBudget
	m.MaxPartitions = 2000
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
	// MaxRequestBytes bounds the size field of a request.
	MaxRequestBytes Size `yaml:"max_request_bytes"`
	// MaxResponseBytes bounds the size field of a response.
	MaxResponseBytes Size `yaml:"max_response_bytes"`
	// MaxHeldBytes bounds the bytes that are buffered of a frame that tiergate rewrites.
	MaxHeldBytes Size `yaml:"max_held_bytes"`
	// MaxUnauthenticatedBytes bounds a rewritten frame as long as the broker has responded only to the client's
	// ApiVersions and SASL requests.
	MaxUnauthenticatedBytes Size `yaml:"max_unauthenticated_bytes"`
	// MaxBufferedBytes bounds the memory of all connections together.
	MaxBufferedBytes Size `yaml:"max_buffered_bytes"`
	// MaxInflight is the number of in-flight requests at which tiergate stops reading from a connection.
	MaxInflight int `yaml:"max_inflight"`
	// MaxPipes bounds the kernel pipes for large frames; 0: none.
	MaxPipes int `yaml:"max_pipes"`
	// MaxSocketBufferBytes limits the receive buffer of a socket, and its unsent bytes to half as much; 0: no limit.
	MaxSocketBufferBytes Size `yaml:"max_socket_buffer_bytes"`
	// MaxSessions bounds the connections of all clients; 0: as many as descriptors allow.
	MaxSessions int `yaml:"max_sessions"`
	// MaxSessionsPerClient bounds the connections of one client address; 0: no bound.
	MaxSessionsPerClient int `yaml:"max_sessions_per_client"`
	// AcceptRate bounds the connections accepted in a second; 0: no bound.
	AcceptRate int `yaml:"accept_rate"`
	// MaxHandshakes bounds the concurrent TLS handshakes with clients.
	MaxHandshakes int `yaml:"max_handshakes"`
	// MaxPendingConnections bounds the connections whose handshake is not complete.
	MaxPendingConnections int `yaml:"max_pending_connections"`
	// HandshakeTimeout bounds one TLS handshake with a broker.
	HandshakeTimeout Duration `yaml:"handshake_timeout"`
	// ClientHandshakeTimeout bounds one TLS handshake with a client, with the wait for its first byte and the PROXY
	// protocol header. If a file sets only HandshakeTimeout, Parse copies that value.
	ClientHandshakeTimeout Duration `yaml:"client_handshake_timeout"`
	// IdleTimeout closes a connection without traffic; 0: never.
	IdleTimeout Duration `yaml:"idle_timeout"`
	// DialTimeout bounds opening a broker connection, all its addresses together.
	DialTimeout Duration `yaml:"dial_timeout"`
	// RemoteStorageTimeout bounds one lookup of remote.storage.enable.
	RemoteStorageTimeout Duration `yaml:"remote_storage_timeout"`
	// FirstRequestTimeout bounds the time until a client's first request.
	FirstRequestTimeout Duration `yaml:"first_request_timeout"`
	// ProgressTimeout bounds how long a peer occupies memory without moving bytes.
	ProgressTimeout Duration `yaml:"progress_timeout"`
	// LookupTimeout bounds the time without bytes from a broker during a lookup request.
	LookupTimeout Duration `yaml:"lookup_timeout"`
	// LingerTimeout bounds how long a connection stays open after one side has closed it.
	LingerTimeout Duration `yaml:"linger_timeout"`
	// DrainTimeout bounds the time for open exchanges at a stop.
	DrainTimeout Duration `yaml:"drain_timeout"`
}

// Log is the level and the format of the log.
type Log struct {
	Level  LogLevel  `yaml:"level"`
	Format LogFormat `yaml:"format"`
}

// Admin is the HTTP server for /status, /metrics, /healthz and /readyz.
type Admin struct {
	Address HostPort `yaml:"address"`
	// TLS makes the server speak HTTPS; nil is HTTP.
	TLS *ListenerTLS `yaml:"tls"`
	// PasswordFile has the password for everything except health checks; empty: none.
	PasswordFile File `yaml:"password_file"`
	// Control allows POST /reload, POST /drain and /debug/pprof/.
	Control bool `yaml:"control"`
	// AllowedHosts are further names by which a browser may reach the port without TLS and a password.
	AllowedHosts HostPatterns `yaml:"allowed_hosts"`
}

// Password reads PasswordFile at each call, as SASL.Password does. Safe for any goroutine.
func (a *Admin) Password() (string, error) { return readSecret(a.PasswordFile) }

// Runtime is how tiergate uses Go's runtime.
type Runtime struct {
	// EventLoops bounds the event loops, and Go's processors; 0: GOMAXPROCS.
	EventLoops int `yaml:"event_loops"`
	// SchedulerTuning allows the tuning of Go's scheduler in docs/gnet.md.
	SchedulerTuning bool `yaml:"scheduler_tuning"`
	// CycleLoops makes sessions move between the event loops all the time. It is meant for load tests.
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
