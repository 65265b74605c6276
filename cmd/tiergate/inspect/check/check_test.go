// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/loadtest/rig/authority"
	"tiergate/test/kit/fixture"
	"tiergate/upstream"
)

// versions is a broker's versions with these highest ones.
func versions(listOffsets, epochs, metadata int16) codec.BrokerVersions {
	return codec.BrokerVersions{
		ListOffsets: codec.VersionRange{Highest: listOffsets}, OffsetForLeaderEpoch: codec.VersionRange{Highest: epochs}, Metadata: codec.VersionRange{Highest: metadata},
	}
}

// broker returns a capability of a healthy broker at kafka-NODE:9092.
func broker(nodeID int32, listOffsets int16) upstream.Capability {
	return upstream.Capability{
		NodeID: nodeID, Host: fmt.Sprintf("kafka-%d", nodeID), Port: 9092, Versions: versions(listOffsets, 4, 12),
		RemoteStorage: codec.RemoteStorageEnabled,
	}
}

// A bootstrap server that cannot be reached has one row, also when a direct listener leads there.
func TestUnreachableBootstrapServers(t *testing.T) {
	c := fixture.Config(t, `
upstream: {bootstrap_servers: ["kafka-0:9092", "kafka-1:9092"]}
listeners:
  - {name: sidecar, direct: {"10.0.0.1:9092": "kafka-0:9092"}}
`)
	down := func(host string) upstream.Capability {
		return upstream.Capability{NodeID: -1, Host: host, Port: 9092, Err: errors.New("connection refused")}
	}
	b := Cluster{Config: c, NamedCluster: c.All()[0], Nodes: []upstream.Capability{down("kafka-0"), down("kafka-1")}, Direct: map[string]upstream.Capability{"kafka-0:9092": down("kafka-0")}}
	var got []string
	for _, r := range b.Rows() {
		got = append(got, r.Address()+" "+cmp.Or(strings.Join(r.Advertised, ", "), "-"))
	}
	if want := []string{"kafka-0:9092 (unchanged)", "kafka-1:9092 -"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCheckReport(t *testing.T) {
	c := fixture.Config(t, `
upstream: {bootstrap_servers: ["kafka-0:9092"]}
listeners:
  - {name: clients, bootstrap: "0.0.0.0:9192", nodes: "0.0.0.0:9200-9203", advertised_host: kafka-3}
  - {name: sidecar, direct: {"10.0.0.1:9092": "kafka-0:9092", "10.0.0.2:9092": "kafka-9:19092"}}
`)
	off, unknown, twin, own, down := broker(1, 9), broker(2, 11), broker(3, 10), broker(0, 10), broker(7, -1)
	off.RemoteStorage = codec.RemoteStorageDisabled
	unknown.RemoteStorage, unknown.RemoteStorageErr = codec.RemoteStorageUnknown, errors.New("CLUSTER_AUTHORIZATION_FAILED")
	twin.Host = "kafka-1"
	own.Release = "v4.1"
	down.Err = errors.New("kafka-7:9092: connection refused")
	loop := broker(5, 10)
	loop.Host, loop.Port, loop.NodeID = "kafka-3", 9203, 3
	moved := upstream.Capability{NodeID: -1, Host: "kafka-9", Port: 19092, Versions: versions(7, 4, 12), RemoteStorageErr: errors.New("no node id")}
	found := Report{Clusters: []Cluster{{
		Config: c, NamedCluster: c.All()[0],
		Nodes:  []upstream.Capability{own, off, unknown, twin, loop, down},
		Direct: map[string]upstream.Capability{"kafka-0:9092": own, "kafka-9:19092": moved},
		servers: []upstream.BootstrapServer{
			{Address: "kafka-0:9092", Err: errors.New("connection refused")},
			{Address: "kafka-1:9092", ClusterID: "orders"},
			{Address: "kafka-2:9092", ClusterID: "orders"},
			{Address: "meter-0:9092", ClusterID: "metering"},
		},
	}}}
	var out bytes.Buffer
	if err := found.Print(&out); err != nil {
		t.Fatal(err)
	}
	_, got, _ := strings.Cut(out.String(), "Support for EARLIEST_PENDING_UPLOAD (-6):\n\n")
	want := `NODE  BROKER         ADVERTISED AS                     KAFKA         LISTOFFSETS  TIERED STORAGE  -6           WHY
0     kafka-0:9092   kafka-3:9200, (unchanged)         4.1           up to 10     on              by tiergate  the broker's highest ListOffsets version is 10; tiergate looks up -4, -2, -5 and -1 instead
1     kafka-1:9092   kafka-3:9201                      3.9           up to 9      off             by tiergate  the broker's highest ListOffsets version is 9; tiergate looks up -4, -2, -5 and -1 instead
2     kafka-2:9092   kafka-3:9202                      4.2 or later  up to 11     unknown         by broker    the broker supports -6; tiergate passes requests through unchanged
3     kafka-1:9092   kafka-3:9203                      4.0 or 4.1    up to 10     on              by tiergate  the broker's highest ListOffsets version is 10; tiergate looks up -4, -2, -5 and -1 instead
3     kafka-3:9203   kafka-3:9203                      4.0 or 4.1    up to 10     on              by tiergate  the broker's highest ListOffsets version is 10; tiergate looks up -4, -2, -5 and -1 instead
7     kafka-7:9092   no address on listener "clients"  -             -            -               unreachable  see below
?     kafka-9:19092  (unchanged)                       before 3.6    up to 7      unknown         unsupported  see below

PROBLEM: node 3 (kafka-1:9092) has the same address as node 1 (kafka-1:9092), so clients cannot distinguish them: check advertised.listeners of the brokers
PROBLEM: node 7 (kafka-7:9092) cannot be reached: kafka-7:9092: connection refused
PROBLEM: -6 is unsupported at kafka-9:19092: the broker's highest ListOffsets version is 7; tiered storage needs Kafka 3.6 or later
PROBLEM: bootstrap server meter-0:9092 belongs to another cluster (metering) than kafka-1:9092 (orders), so clients would reach brokers of both: remove one of them
PROBLEM: node 3 (kafka-3:9203) advertises the same address as listener "clients" does for it, so connections may reach the wrong one: if bootstrap_servers is an address of tiergate, set it to the brokers; otherwise change the host or ports of the listener
PROBLEM: listener "clients" has no address for node 7 (kafka-7:9092), so clients cannot connect there: set nodes: "0.0.0.0:9200-9207"
note: node 1 (kafka-1:9092) has remote.log.storage.system.enable=false, so no topic is tiered there, and the offset for -6 is -1
note: the tiered storage setting of node 2 (kafka-2:9092) is unknown: CLUSTER_AUTHORIZATION_FAILED
note: bootstrap server kafka-0:9092 cannot be used now: connection refused
note: clients of 10.0.0.1:9092 stay on tiergate only if they resolve kafka-0 to it, not to the broker: node 0 advertises its own address kafka-0:9092
note: some brokers support -6 and some do not, as during a rolling upgrade; tiergate decides this per connection

6 problems found.
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// Direct listeners also need the bootstrap servers, for the remote storage status of topics.
func TestCheckReportsBootstrapOfDirectListeners(t *testing.T) {
	c, _ := fixture.Listener(t, `{name: a, direct: {"h:1": "kafka-1:9092"}}`)
	lost := upstream.Capability{NodeID: -1, Host: "kafka-0", Port: 9092, Versions: codec.NoVersions(), Err: errors.New("no route to host")}
	found := Cluster{Config: c, NamedCluster: c.All()[0], Nodes: []upstream.Capability{lost}, Direct: map[string]upstream.Capability{"kafka-1:9092": broker(1, 10)}}
	if got, want := strings.Join(found.problems(), "\n"), "kafka-0:9092 cannot be reached: no route to host"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	found.Nodes = []upstream.Capability{broker(0, 8), broker(1, 10)} // no listener uses node 0
	if got := found.problems(); len(got) != 0 {
		t.Errorf("got %q, want none", got)
	}
	// The broker of this listener advertises its own address.
	want := "clients of h:1 leave tiergate after the first response, because node 1 advertises its own address kafka-1:9092: " +
		"set advertised.listeners of the broker to an address of tiergate, or use a listener that rewrites addresses"
	if got := strings.Join(found.notes(), "\n"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	found.Direct["kafka-1:9092"] = upstream.Capability{NodeID: -1, Host: "kafka-1", Port: 9092, Versions: broker(1, 10).Versions}
	if got := conclusion(found.problems(), found.risks, found.notes()); got != "OK." {
		t.Errorf("got %q", got)
	}
}

// A note names ports that the kernel may use for outgoing connections, unless they are reserved.
func TestUnreservedPorts(t *testing.T) {
	f := func(ports []int32, reserved, want string) {
		t.Helper()
		got := unreserved(ports, 32768, 60999, reserved)
		if want != "" {
			want = "the listen ports " + want + " are in the range for outgoing connections of this machine " +
				"(net.ipv4.ip_local_port_range is 32768 to 60999), so a port may be in use when tiergate starts: " +
				"add them to net.ipv4.ip_local_reserved_ports, or configure lower ports"
		}
		if strings.Join(got, "\n") != want {
			t.Errorf("%v without %q:\ngot  %q\nwant %s", ports, reserved, got, want)
		}
	}
	f([]int32{9192, 9200, 32767, 61000}, "\n", "")
	f([]int32{9192, 32768, 32769, 32770, 60999, 61000}, "\n", "32768-32770,60999")
	f([]int32{40000, 40001, 40002, 40003, 40004}, "80,40001-40002,40004\n", "40000,40003")
	f([]int32{40000, 40001}, "32768-60999\n", "")
}

// A note names host names that only Java clients refuse, if the listener has TLS.
func TestInvalidTLSNames(t *testing.T) {
	pair, err := authority.SelfSigned(authority.Leaf{Name: "tiergate"})
	if err != nil {
		t.Fatal(err)
	}
	dir := fixture.CertificateFolder(t, pair)
	const tls = ", tls: {cert_file: cert.pem, key_file: key.pem}}\n"
	cfg, err := config.Parse(filepath.Join(dir, "tiergate.yaml"), []byte("upstream: {bootstrap_servers: [\"kafka-0:9092\"]}\nlisteners:\n"+
		`  - {name: plain, bootstrap: "0.0.0.0:9100", nodes: "0.0.0.0:9101-9102", advertised_host: k_1.kafka.test}`+"\n"+
		`  - {name: range, bootstrap: "0.0.0.0:9200", nodes: "0.0.0.0:9201-9202", advertised_host: k_1.kafka.test`+tls+
		`  - {name: names, sni: {bind: "0.0.0.0:9300", bootstrap_host: kafka.test., node_host: "n_$(node_id).kafka.test"}`+tls+
		`  - {name: fine, bootstrap: "0.0.0.0:9400", nodes: "0.0.0.0:9401-9402", advertised_host: k-1.kafka.test`+tls))
	if err != nil {
		t.Fatal(err)
	}
	const invalid, why = "invalid TLS server name ", ": want letters, digits, hyphens and inner dots only; Java clients refuse others (Illegal given domain name)"
	want := []string{
		`listener "range": ` + invalid + `advertised_host k_1.kafka.test` + why,
		`listener "names": ` + invalid + `sni.bootstrap_host kafka.test.` + why,
		`listener "names": ` + invalid + `sni.node_host, such as n_0.kafka.test` + why,
	}
	if got := invalidNames(cfg); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// An address that leads to another broker is a problem: Kafka refuses config requests for another id.
func TestCheckOfAnotherBroker(t *testing.T) {
	c, _ := fixture.Listener(t, `{name: a, bootstrap: "h:1", nodes: "h:10-19", advertised_host: h}`)
	other := broker(1, 10)
	other.RemoteStorage, other.RemoteStorageErr = codec.RemoteStorageUnavailable, kerr.InvalidRequest
	found := Cluster{Config: c, NamedCluster: c.All()[0], Nodes: []upstream.Capability{broker(0, 10), other}}
	if got := found.problems(); len(got) != 1 || !strings.Contains(got[0], "is another broker") || len(found.notes()) != 0 {
		t.Errorf("problems %q, notes %q", got, found.notes())
	}
}

// check names the cluster in its table, and in each problem and note.
func TestCheckOfSeveralClusters(t *testing.T) {
	c := fixture.EveryKind(t, "two.example.com", "10.0.0.3")
	tls, err := certs.New(c, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		t.Fatal(err)
	}
	all := c.All()
	lost := broker(3, -1)
	lost.Err = errors.New("refused")
	found := Report{TLS: tls, Clusters: []Cluster{
		{Config: c, NamedCluster: all[0], Nodes: []upstream.Capability{broker(0, 10), lost, broker(7, 10)}},
		{Config: c, NamedCluster: all[1], Nodes: []upstream.Capability{broker(0, 9)}, Direct: map[string]upstream.Capability{"two-1:19092": broker(1, 11)}},
	}}
	var out bytes.Buffer
	if err := found.Print(&out); err != nil {
		t.Fatal(err)
	}
	_, got, _ := strings.Cut(out.String(), "Support for EARLIEST_PENDING_UPLOAD (-6):\n\n")
	want := `CLUSTER  NODE  BROKER        ADVERTISED AS                                                       KAFKA         LISTOFFSETS  TIERED STORAGE  -6           WHY
one      0     kafka-0:9092  h:9200, no address on listener "addresses"                          4.0 or 4.1    up to 10     on              by tiergate  the broker's highest ListOffsets version is 10; tiergate looks up -4, -2, -5 and -1 instead
one      3     kafka-3:9092  no address on listener "range", 10.0.0.3:9203                       -             -            -               unreachable  see below
one      7     kafka-7:9092  no address on listener "range", no address on listener "addresses"  4.0 or 4.1    up to 10     on              by tiergate  the broker's highest ListOffsets version is 10; tiergate looks up -4, -2, -5 and -1 instead
two      0     kafka-0:9092  b0.two.example.com:443                                              3.9           up to 9      on              off          earliest_pending_upload is off, and the broker does not support -6
two      1     kafka-1:9092  (unchanged)                                                         4.2 or later  up to 11     on              by broker    the broker supports -6; tiergate passes requests through unchanged

PROBLEM: cluster "one": node 3 (kafka-3:9092) cannot be reached: refused
PROBLEM: cluster "two": listener "names": its certificate (CN=tiergate) is not valid for the advertised host b0.two.example.com, so Java, librdkafka and Go clients refuse it: use a certificate that has the advertised hosts in subjectAltName
note: cluster "one": listener "range" has no address for node 3 (kafka-3:9092), node 7 (kafka-7:9092), so they are hidden from clients (unmapped_nodes: hide)
note: cluster "one": listener "addresses" has no address for node 0 (kafka-0:9092), node 7 (kafka-7:9092), so these addresses are passed through to clients (unmapped_nodes: passthrough)
note: cluster "two": clients of 10.0.0.9:9092 leave tiergate after the first response, because node 1 advertises its own address two-1:19092: set advertised.listeners of the broker to an address of tiergate, or use a listener that rewrites addresses

2 problems found.
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// The tables and lines of check, among them the map that serve prints, show control characters as text.
func TestHostsStayText(t *testing.T) {
	const oddHostEscaped = `k\x1b[2J\u009b2J\t\r\nOK.\x7f\u202e`
	c, _ := fixture.Listener(t, `{name: a, bootstrap: "h:1", nodes: "h:10-19", advertised_host: h}`)
	down, unknown := broker(0, -1), broker(1, 10)
	down.Host, down.Err = fixture.OddHost, errors.New("no such host")
	unknown.RemoteStorage, unknown.RemoteStorageErr = 0, errors.New(fixture.OddHost)
	var out bytes.Buffer
	if err := (Report{Clusters: []Cluster{{Config: c, NamedCluster: c.All()[0], Nodes: []upstream.Capability{down, unknown}}}}).Print(&out); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); strings.Count(got, oddHostEscaped) != 4 || strings.ContainsAny(got, "\x1b\u009b\t\r\x7f\u202e") {
		t.Errorf("got %q, want %s in both tables, a problem and a note", got, oddHostEscaped)
	}
}
