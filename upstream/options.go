// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/codec"
	"tiergate/internal/input/tlsgroup"
	"tiergate/internal/limits"
	"tiergate/upstream/login"
)

// Options configure a Cluster. A limit that is zero has the default of docs/configuration.md.
type Options struct {
	// BootstrapServers are the host:port of the brokers to begin with. At least one is required. Their names are
	// resolved again at every dial.
	BootstrapServers []string
	// DialTimeout limits one attempt to reach one resolved address. The context of a dial limits all attempts
	// together. The default of 3 s allows for a lost SYN and its first retransmission (after 1 s) on a slow path.
	DialTimeout time.Duration
	// Control is net.Dialer.Control for every connection to a broker. Default: none.
	Control func(network, address string, c syscall.RawConn) error
	// RequestTimeout bounds the wait for one response to the service client.
	RequestTimeout time.Duration
	// MetadataRefresh is the time between two requests for the broker list, give or
	// take a tenth. Less than 1 s is 1 s.
	MetadataRefresh time.Duration
	// StatusTTL is how long a topic's remote storage status (enabled or disabled) is used after it was requested.
	// If anyone creates the topic again or changes its remote.storage.enable, responses to -6 can rely on the old
	// status for at most this long.
	StatusTTL time.Duration
	// UnknownTTL is how long a topic is not requested again after a failed lookup.
	UnknownTTL time.Duration
	// MaxTopics limits the statuses in memory. The limit applies separately to the current statuses and to the last
	// known ones.
	MaxTopics int
	// TieredTopics have remote storage on without a lookup: for clusters that deny
	// DESCRIBE_CONFIGS to the service client. Exact names.
	TieredTopics []string
	// TieredOffsets says whether Cluster.Tiered works. Default off.
	TieredOffsets TieredOffsets
	// MaxTieredPartitions limits the partitions that Cluster.Tiered tracks, including those of deleted topics.
	// Partitions beyond the limit are unknown.
	MaxTieredPartitions int
	// MaxInFlightSegments bounds the segments whose upload has begun and not ended, of all
	// partitions. Past it a partition is unknown until its next upload succeeds.
	MaxInFlightSegments int
	// Security is how brokers are spoken to.
	Security
	// ClientID of the service client. Sessions keep their clients' own. Default
	// "tiergate".
	ClientID string
	// Version of tiergate, sent to brokers as the service client's software version
	// (KIP-511). Default "devel".
	Version string
	// LookupHost finds the addresses of a host name, in the order to try them. Only
	// the first 16 are tried. Default: the system's resolver.
	LookupHost func(ctx context.Context, host string) ([]netip.Addr, error)
	// ConnectTo returns the host:port to dial in place of a broker's address, as for a port forward. TLS still
	// verifies the original host. Default: the address itself.
	ConnectTo func(address string) string
	// Own says what this process listens on itself. Default: nothing.
	Own Own
	// Logger gets one line when the cluster can be reached or no longer can, when the
	// broker list changes, and a warning at most every ten minutes per reason when
	// statuses can not be had. Default: discard.
	Logger *slog.Logger
	// Registerer gets the metrics. Default: none are registered.
	Registerer prometheus.Registerer
	// Now is the clock. Default: time.Now.
	Now func() time.Time

	// dial connects to one resolved address. Tests replace it with a network in memory.
	dial func(ctx context.Context, at netip.AddrPort) (socket, error)
	// logins is shared by the cluster's clients and its dialer. withDefaults sets it.
	logins *logins
}

// TieredOffsets says whether highest tiered offsets are read from __remote_log_metadata.
type TieredOffsets uint8

const (
	// TieredOffsetsOff leaves the topic alone.
	TieredOffsetsOff TieredOffsets = iota
	// TieredOffsetsFromMetadataTopic reads the topic from Start to Close: for brokers that
	// have no -5 (Kafka 3.6 to 3.8). The service client needs READ on it.
	TieredOffsetsFromMetadataTopic
	// TieredOffsetsOnDemand begins to read the topic at the first call of Need. So a cluster that has newer
	// brokers, no tiered topic or no client for -6 feels nothing of the reader.
	TieredOffsetsOnDemand
)

// withDefaults returns the options complete and checked; all errors at once.
func (o Options) withDefaults() (Options, error) {
	setDefault(&o.DialTimeout, 3*time.Second)
	setDefault(&o.RequestTimeout, limits.RemoteStorageTimeout)
	setDefault(&o.MetadataRefresh, limits.MetadataRefresh)
	setDefault(&o.StatusTTL, limits.StatusTTL)
	setDefault(&o.UnknownTTL, limits.UnknownTTL)
	setDefault(&o.MaxTopics, limits.MaxTopics)
	setDefault(&o.MaxTieredPartitions, limits.MaxTieredPartitions)
	setDefault(&o.MaxInFlightSegments, limits.MaxInFlightSegments)
	setDefault(&o.HandshakeTimeout, limits.HandshakeTimeout)
	if o.Explain == nil {
		o.Explain = func(err error) error { return err }
	}
	if o.Names == (login.Names{}) {
		o.Names = NamesInConfig()
	}
	if o.ClientID == "" {
		o.ClientID = "tiergate"
	}
	if o.Version == "" {
		o.Version = "devel"
	}
	if o.LookupHost == nil {
		o.LookupHost = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	if o.ConnectTo == nil {
		o.ConnectTo = func(address string) string { return address }
	}
	if o.Own == nil {
		o.Own = func(netip.AddrPort) (string, bool) { return "", false }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.dial == nil {
		o.dial = o.dialTCP
	}
	o.BootstrapServers = slices.Clone(o.BootstrapServers)
	o.logins = new(logins)
	return o, o.check()
}

func setDefault[T int | time.Duration](v *T, value T) {
	if *v <= 0 {
		*v = value
	}
}

func (o Options) check() error {
	var errs []error
	if len(o.BootstrapServers) == 0 {
		errs = append(errs, errors.New("no bootstrap servers: at least one host:port is needed"))
	}
	for _, server := range o.BootstrapServers {
		if _, _, err := splitAddress(server); err != nil {
			errs = append(errs, fmt.Errorf("bootstrap server %w", err))
		}
	}
	for _, topic := range o.TieredTopics {
		if codec.NeverTiered(topic) {
			errs = append(errs, fmt.Errorf("tiered topic %q: Kafka never tiers this internal topic", topic))
		}
	}
	return errors.Join(errs...)
}

// splitAddress takes host:port apart and checks it.
func splitAddress(address string) (host string, port uint16, err error) {
	host, digits, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, fmt.Errorf("%q: want host:port, and an IPv6 address in brackets", address)
	}
	n, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || n == 0 || host == "" {
		return "", 0, fmt.Errorf("%q: want host:port with a port from 1 to 65535", address)
	}
	return host, uint16(n), nil
}

// NamesInConfig returns the keys of a configuration for TLS and SASL.
func NamesInConfig() login.Names {
	return login.Names{TLS: "upstream.tls", SASL: "upstream.sasl", Groups: tlsgroup.SmallInConfig}
}
