// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"time"

	"tiergate/codec"
	"tiergate/internal/input/strictyaml"
	"tiergate/upstream/monitor/overdue"
)

// validate checks rules that concern several values. It skips values that are reported
// already.
func (d *decoder) validate(c *Config) {
	d.alternative(c)
	d.commandConfigs(c)
	clusterNames := map[Name]string{}
	for i, one := range c.Clusters {
		if path := fmt.Sprintf("clusters[%d]", i); d.Given(path) {
			d.uniqueName(path+".name", one.Name, clusterNames)
		}
	}
	names := map[Name]string{}
	for _, at := range d.clusters(c) {
		d.cluster(at, names)
	}
	d.admin(&c.Admin)
	d.advertisedTwice(c)
	d.namedTwice(c)
	binds := d.binds(c)
	d.loops(c, binds, d.overlaps(binds))
	d.limits(c.Limits)
	d.inheritHandshakeTimeout(&c.Limits)
	d.eventLoops(c.Runtime.EventLoops)
}

// upstreams is the part of validate that concerns connections to brokers.
func (d *decoder) upstreams(c *Config) {
	d.alternative(c)
	d.commandConfigs(c)
	for _, at := range d.clusters(c) {
		d.bootstrapServers(at)
		d.login(at)
	}
}

// maxEventLoops bounds runtime.event_loops. Each loop takes a thread, buffers and descriptors.
const maxEventLoops = 1024

func (d *decoder) eventLoops(n int) {
	if path := "runtime.event_loops"; d.Given(path) && (n < 0 || n > maxEventLoops) {
		d.Fault(path, "invalid value %q: want 1 to %d, or 0 (one for each processor)", d.Texts[path], maxEventLoops)
	}
}

// located is a cluster and its path, which is empty for the top level of the file.
type located struct {
	path string
	NamedCluster
}

// clusters returns the clusters of the file, without those that are invalid.
func (d *decoder) clusters(c *Config) []located {
	if !d.present("clusters") {
		return []located{{Cluster: c.Cluster}}
	}
	var all []located
	for i, one := range c.Clusters {
		if path := fmt.Sprintf("clusters[%d]", i); d.Given(path) {
			all = append(all, located{path, one})
		}
	}
	return all
}

// alternative rejects a file that has both the key clusters and the top-level keys of a single cluster.
func (d *decoder) alternative(c *Config) {
	if !d.present("clusters") {
		return
	}
	for _, f := range strictyaml.FieldsOf(reflect.TypeFor[Cluster]()) {
		if d.Given(f.Key) {
			d.Fault(f.Key, "conflicts with clusters (line %d): move it into one of the clusters, or remove clusters",
				d.Places["clusters"].Line)
		}
	}
	if d.Given("clusters") && len(c.Clusters) == 0 {
		d.Fault("clusters", "empty list: want at least one cluster, or the keys of one cluster at the top level")
	}
}

// shortestInterval is the least monitor.interval.
const shortestInterval = 100 * time.Millisecond

// cluster checks one cluster; names are those of the earlier listeners.
func (d *decoder) cluster(c located, names map[Name]string) {
	d.bootstrapServers(c)
	if len(c.Listeners) > 0 || !d.present(strictyaml.Join(c.path, "monitor")) { // the monitor alone needs no listener
		d.listeners(strictyaml.Join(c.path, "listeners"), c.Listeners, names)
	}
	d.positive([]positive{
		{
			strictyaml.Join(c.path, "upstream.metadata_refresh"), int64(c.Upstream.MetadataRefresh),
			wantDuration, "brokers are queried without a pause",
		},
		{
			strictyaml.Join(c.path, "tiering.status_ttl"), int64(c.Tiering.StatusTTL),
			wantDuration, "brokers are queried for every -6 request",
		},
		{
			strictyaml.Join(c.path, "tiering.unknown_ttl"), int64(c.Tiering.UnknownTTL),
			wantDuration, "a lookup that failed is repeated for every -6 request",
		},
		{
			strictyaml.Join(c.path, "tiering.max_topics"), int64(c.Tiering.MaxTopics), "a positive number of topics",
			"the remote storage status of topics is not cached",
		},
		{
			strictyaml.Join(c.path, "tiering.max_tiered_partitions"), int64(c.Tiering.MaxTieredPartitions), "a positive number of partitions",
			"no tiered offset is known",
		},
		{
			strictyaml.Join(c.path, "tiering.max_in_flight_segments"), int64(c.Tiering.MaxInFlightSegments), "a positive number of segments",
			"no upload is recorded",
		},
	})
	d.longEnough(strictyaml.Join(c.path, "upstream.metadata_refresh"), c.Upstream.MetadataRefresh)
	if m := c.Monitor; m != nil {
		if m.Interval > 0 && time.Duration(m.Interval) < shortestInterval {
			path := strictyaml.Join(c.path, "monitor.interval")
			d.Fault(path, "invalid interval %v: want at least %v, because every round has requests to every broker",
				time.Duration(m.Interval), shortestInterval)
		}
		if after := time.Duration(m.OverdueAfter); after < overdue.LeastAfter {
			d.Fault(strictyaml.Join(c.path, "monitor.overdue_after"), "invalid time %v: want at least %v, because brokers look for closed segments only that often",
				after, overdue.LeastAfter)
		}
		if m.FetchBudget < overdue.FetchBudget {
			d.Fault(strictyaml.Join(c.path, "monitor.fetch_budget"), "invalid size %v: want at least %v, because each probe can return a whole batch",
				m.FetchBudget, Size(overdue.FetchBudget))
		}
		if path := strictyaml.Join(c.path, "monitor.max_partitions"); m.Series == SeriesTopic && d.Given(path) {
			d.Fault(path, "has no effect with series: topic, which monitors all partitions: remove it")
		}
		d.positive([]positive{
			{strictyaml.Join(c.path, "monitor.interval"), int64(m.Interval), wantDuration, "brokers are queried without a pause"},
			{
				strictyaml.Join(c.path, "monitor.max_partitions"), int64(m.MaxPartitions), "a positive number of partitions",
				"nothing is monitored",
			},
			{
				strictyaml.Join(c.path, "monitor.max_exported_topics"), int64(m.MaxExportedTopics), "a positive number of topics",
				"no alert names its topic",
			},
		})
	}
	d.security(c)
	for i, topic := range c.Tiering.TieredTopics {
		path := fmt.Sprintf("%s[%d]", strictyaml.Join(c.path, "tiering.tiered_topics"), i)
		if d.Given(path) && codec.NeverTiered(string(topic)) {
			d.Fault(path, "invalid topic %q: Kafka never tiers its internal topics; remove it", topic)
		}
	}
}

func (d *decoder) bootstrapServers(c located) {
	servers := c.Upstream.BootstrapServers
	upstream := strictyaml.Join(c.path, "upstream")
	path := strictyaml.Join(upstream, "bootstrap_servers")
	if d.Missing(upstream) || d.Given(upstream) && d.Missing(path) {
		d.Fault(path, `missing: want a list of host:port, e.g. ["kafka-0:9092", "kafka-1:9092"]`)
		return
	}
	if d.Given(path) && len(servers) == 0 {
		d.Fault(path, "empty list: want at least one broker, better three")
	}
	seen := map[string]string{}
	for i, a := range servers {
		item := fmt.Sprintf("%s[%d]", path, i)
		if !d.Given(item) {
			continue
		}
		d.brokerAddress(item, a)
		if c.Upstream.TLS == nil {
			d.scheme(item, upstream+".tls")
		}
		if first, ok := seen[addressKey(a)]; ok {
			d.Fault(item, "duplicate address %q, already given as %s: remove one of them", a, first)
			continue
		}
		seen[addressKey(a)] = item
	}
}

// brokerAddress rejects a wildcard as the address of a broker.
func (d *decoder) brokerAddress(path string, a HostPort) {
	if isWildcard(a.Host) {
		d.Fault(path, "invalid address %q: nobody can connect to a wildcard; want the host:port of the broker", a)
	}
}

// present reports whether the file has the key, valid or not.
func (d *decoder) present(path string) bool { return !d.Missing(path) }

// bind is a range of ports to listen on.
type bind struct {
	path  string
	ports PortRange
	text  fmt.Stringer
}

func (d *decoder) binds(c *Config) []bind {
	var all []bind
	for _, at := range d.clusters(c) {
		for i, l := range at.Listeners {
			item := fmt.Sprintf("%s[%d]", strictyaml.Join(at.path, "listeners"), i)
			add := func(path string, ports PortRange, text fmt.Stringer) {
				d.scheme(path, item+".tls")
				if d.Given(path) {
					all = append(all, bind{path, ports, text})
				}
			}
			add(item+".bootstrap", l.Bootstrap.ports(), l.Bootstrap)
			add(item+".nodes", l.Nodes, l.Nodes)
			for _, a := range l.NodeAddresses {
				add(nodePath(item+".node_addresses", a.key)+".bind", a.Bind.ports(), a.Bind)
			}
			if l.SNI != nil {
				add(item+".sni.bind", l.SNI.Bind.ports(), l.SNI.Bind)
			}
			for _, r := range l.Direct {
				path := routePath(item+".direct", r.key)
				d.scheme(path+".broker", strictyaml.Join(at.path, "upstream.tls"))
				add(path, r.Listen.ports(), r.Listen)
			}
		}
	}
	d.scheme("admin.address", "admin.tls")
	if !d.Faulty["admin"] && !d.Faulty["admin.address"] {
		all = append(all, bind{"admin.address", c.Admin.Address.ports(), c.Admin.Address})
	}
	return all
}

// overlaps rejects ports that are listened on twice. It returns all the ports, each with its entry of binds as the
// owner.
func (d *decoder) overlaps(binds []bind) boundPorts {
	bound := boundPorts{}
	for i, b := range binds {
		if first, ok := bound.overlapping(b.ports); ok {
			a := binds[first]
			port := max(a.ports.First, b.ports.First)
			if d.Given(b.path) {
				d.Fault(b.path, "conflict: %q overlaps %s, %q (line %d), at port %d; want other ports",
					b.text, a.path, a.text, d.Places[a.path].Line, port)
			} else { // only admin.address has a default
				d.Fault(a.path, "conflict: %q overlaps the default of %s, %q, at port %d; want other ports", a.text, b.path, b.text, port)
			}
		}
		bound.add(b.ports, i)
	}
	return bound
}

// loops rejects broker addresses that tiergate listens on: it would connect to itself.
func (d *decoder) loops(c *Config, binds []bind, bound boundPorts) {
	check := func(path string, broker HostPort) {
		if i, ok := bound.serving(broker); ok && d.Given(path) {
			d.Fault(path, "invalid broker address %q: tiergate itself listens there (%s, line %d); want the address of a broker",
				broker, binds[i].path, d.Places[binds[i].path].Line)
		}
	}
	for _, at := range d.clusters(c) {
		hosts := map[string][]IPAddress{}
		for _, h := range at.Upstream.Hosts {
			hosts[hostKey(h.Name)] = h.Addresses
		}
		for i, a := range at.Upstream.BootstrapServers {
			path := fmt.Sprintf("%s[%d]", strictyaml.Join(at.path, "upstream.bootstrap_servers"), i)
			if to, mapped := at.Upstream.ConnectTo[a]; mapped {
				a = to
			}
			check(path, a)
			for _, addr := range hosts[hostKey(a.Host)] {
				check(path, HostPort{Host: addr.String(), Port: a.Port})
			}
		}
		for i, l := range at.Listeners {
			for _, r := range l.Direct {
				check(routePath(fmt.Sprintf("%s[%d].direct", strictyaml.Join(at.path, "listeners"), i), r.key), r.Broker)
			}
		}
	}
}

// hostKey is the same for all spellings of one host.
func hostKey(host string) string {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Unmap().String()
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

func addressKey(a HostPort) string {
	return HostPort{Host: hostKey(a.Host), Port: a.Port}.String()
}

func isLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return hostKey(host) == "localhost" || err == nil && addr.Unmap().IsLoopback()
}

// minFrameLimit detects a limit without its unit (32 for 32MiB). The ApiVersions and Metadata
// responses of a small cluster are smaller.
const minFrameLimit = 64 << 10

// positive is a number that must be above zero. otherwise describes, for the error, what zero or less would cause.
type positive struct {
	path      string
	value     int64
	wanted    string
	otherwise string
}

func (d *decoder) positive(numbers []positive) {
	for _, n := range numbers {
		if d.Given(n.path) && n.value <= 0 {
			d.Fault(n.path, "invalid value %q: want %s; otherwise %s", d.Texts[n.path], n.wanted, n.otherwise)
		}
	}
}

// shortestWait is the least time for anything that involves a peer.
const shortestWait = Duration(time.Millisecond)

// longEnough rejects a time that is above zero, but in which no peer can respond.
func (d *decoder) longEnough(path string, wait Duration) {
	if d.Given(path) && wait > 0 && wait < shortestWait {
		d.Fault(path, "invalid time %q: want at least %v, because no peer responds sooner", d.Texts[path], shortestWait)
	}
}

// minUnauthenticated detects a limit without its unit (4 for 4MiB). ListOffsets for a few partitions is smaller.
const minUnauthenticated Size = 1 << 10

func (d *decoder) limits(l Limits) {
	d.positive([]positive{
		{"limits.max_request_bytes", int64(l.MaxRequestBytes), wantPositiveSize, "every request is rejected"},
		{"limits.max_response_bytes", int64(l.MaxResponseBytes), wantPositiveSize, "every response is rejected"},
		{"limits.max_held_bytes", int64(l.MaxHeldBytes), wantPositiveSize, "no response can be changed"},
		{"limits.max_unauthenticated_bytes", int64(l.MaxUnauthenticatedBytes), wantPositiveSize, "no client can send ListOffsets first"},
		{"limits.max_buffered_bytes", int64(l.MaxBufferedBytes), wantPositiveSize, "no response can be changed"},
		{"limits.max_inflight", int64(l.MaxInflight), "a positive number of requests", "no request is read"},
		{"limits.max_handshakes", int64(l.MaxHandshakes), "a positive number of handshakes", "no client can use TLS"},
		{"limits.max_pending_connections", int64(l.MaxPendingConnections), "a positive number of connections", "no client can use TLS"},
		{"limits.handshake_timeout", int64(l.HandshakeTimeout), wantDuration, "every handshake times out"},
		{"limits.client_handshake_timeout", int64(l.ClientHandshakeTimeout), wantDuration, "every handshake times out"},
		{"limits.dial_timeout", int64(l.DialTimeout), wantDuration, "every dial times out"},
		{"limits.remote_storage_timeout", int64(l.RemoteStorageTimeout), wantDuration, "every lookup times out"},
		{"limits.first_request_timeout", int64(l.FirstRequestTimeout), wantDuration, "every client times out"},
		{"limits.progress_timeout", int64(l.ProgressTimeout), wantDuration, "every frame times out"},
		{"limits.lookup_timeout", int64(l.LookupTimeout), wantDuration, "every lookup request times out"},
		{"limits.linger_timeout", int64(l.LingerTimeout), wantDuration, "connections are closed before their last response"},
		{
			"limits.drain_timeout", int64(l.DrainTimeout), wantDuration,
			"open exchanges are cut off at the stop (a second signal stops at once too)",
		},
	})
	d.longEnough("limits.handshake_timeout", l.HandshakeTimeout)
	d.longEnough("limits.client_handshake_timeout", l.ClientHandshakeTimeout)
	d.longEnough("limits.idle_timeout", l.IdleTimeout)
	d.longEnough("limits.dial_timeout", l.DialTimeout)
	d.longEnough("limits.remote_storage_timeout", l.RemoteStorageTimeout)
	d.longEnough("limits.first_request_timeout", l.FirstRequestTimeout)
	d.longEnough("limits.progress_timeout", l.ProgressTimeout)
	d.longEnough("limits.lookup_timeout", l.LookupTimeout)
	if path := "limits.max_unauthenticated_bytes"; d.Given(path) && l.MaxUnauthenticatedBytes < minUnauthenticated {
		d.Fault(path, "invalid size %q: too small for a ListOffsets request; want %v or more: %s", d.Texts[path], minUnauthenticated, wantSize)
	}
	if path, size := "limits.max_socket_buffer_bytes", l.MaxSocketBufferBytes; d.Given(path) &&
		size != 0 && (size < 1<<20 || size > 512<<20) {
		d.Fault(path, "invalid value %q: want 0 (the kernel's own limits), or 1MiB to 512MiB", d.Texts[path])
	}
	for _, n := range []struct {
		path  string
		value int64
		means string
	}{
		{"limits.max_pipes", int64(l.MaxPipes), "no pipes, bytes are copied"},
		{"limits.max_sessions", int64(l.MaxSessions), "unlimited"},
		{"limits.max_sessions_per_client", int64(l.MaxSessionsPerClient), "unlimited"},
		{"limits.accept_rate", int64(l.AcceptRate), "unlimited"},
		{"limits.idle_timeout", int64(l.IdleTimeout), "never"},
	} {
		if d.Given(n.path) && n.value < 0 {
			d.Fault(n.path, "invalid value %q: want 0 (%s) or more", d.Texts[n.path], n.means)
		}
	}
	d.bufferLimit(l)
	d.frameLimit("limits.max_request_bytes", l.MaxRequestBytes)
	d.frameLimit("limits.max_response_bytes", l.MaxResponseBytes)
	d.frameLimit("limits.max_held_bytes", l.MaxHeldBytes)
}

// inheritHandshakeTimeout applies a handshake_timeout from the file to clients too, unless they have their own.
func (d *decoder) inheritHandshakeTimeout(l *Limits) {
	if d.Given("limits.handshake_timeout") && !d.Given("limits.client_handshake_timeout") {
		l.ClientHandshakeTimeout = l.HandshakeTimeout
	}
}

// bufferLimit rejects a bound for all connections that is below the bound for one frame.
func (d *decoder) bufferLimit(l Limits) {
	path := "limits.max_buffered_bytes"
	if d.Faulty[path] || d.Faulty["limits.max_held_bytes"] || l.MaxBufferedBytes >= l.MaxHeldBytes {
		return
	}
	if !d.Given(path) {
		path = "limits.max_held_bytes"
	}
	d.Fault(path, "invalid value %q: max_buffered_bytes (%v) is less than max_held_bytes (%v), which bounds a single frame; "+
		"want several times max_held_bytes", d.Texts[path], l.MaxBufferedBytes, l.MaxHeldBytes)
}

func (d *decoder) frameLimit(path string, size Size) {
	switch {
	case !d.Given(path):
	case size < minFrameLimit:
		d.Fault(path, "invalid size %q: too small for the Metadata response of a small cluster; want 64KiB or more: %s",
			d.Texts[path], wantSize)
	case size > maxFrameSize:
		d.Fault(path, "invalid size %q: want at most %d, the limit of the size field of a Kafka frame",
			d.Texts[path], maxFrameSize)
	}
}
