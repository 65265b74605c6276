// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/config"
	"tiergate/test/kit/fixture"
	"tiergate/upstream"
)

func TestUpstreamOptions(t *testing.T) {
	log, metrics := slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	c := fixture.Config(t, fixture.TwoListeners)
	want := upstream.Options{
		BootstrapServers: []string{"kafka-0:9092", "[2001:db8::1]:9092"},
		DialTimeout:      2500 * time.Millisecond, RequestTimeout: 6 * time.Second, MetadataRefresh: 7 * time.Second,
		StatusTTL: 8 * time.Second, UnknownTTL: 9 * time.Second, MaxTopics: 10, MaxTieredPartitions: 11, MaxInFlightSegments: 12,
		TieredTopics: []string{"orders", "payments"}, TieredOffsets: upstream.TieredOffsetsOnDemand,
		Version: "1.2.3",
		Logger:  log, Registerer: metrics,
	}
	if got := upstreamOptions(c, c.All()[0], "1.2.3", log, metrics); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	c.Limits.DialTimeout = config.Duration(10 * time.Second)
	if got := upstreamOptions(c, c.All()[0], "1.2.3", log, metrics).DialTimeout; got != 3*time.Second {
		t.Errorf("dial timeout of one address: got %v, want 3s", got)
	}
}

// Names in upstream.hosts are looked up there. Addresses and other names go to the system's
// resolver.
func TestUpstreamHosts(t *testing.T) {
	c, err := config.Parse("f", []byte(`
upstream: {bootstrap_servers: ["kafka-0.invalid:9092"], hosts: {kafka-0.invalid: ["10.0.0.10", "::1"]}}
listeners: [{name: direct, direct: {"127.0.0.1:9092": "kafka-0.invalid:9092"}}]
`))
	if err != nil {
		t.Fatal(err)
	}
	lookup := upstreamOptions(c, c.All()[0], "", nil, nil).LookupHost
	if got, err := lookup(t.Context(), "KAFKA-0.invalid"); fmt.Sprint(got, err) != "[10.0.0.10 ::1] <nil>" {
		t.Errorf("kafka-0.invalid: got %v, %v", got, err)
	}
	if got, err := lookup(t.Context(), "127.0.0.9"); fmt.Sprint(got, err) != "[::ffff:127.0.0.9] <nil>" {
		t.Errorf("127.0.0.9 by the system's resolver: got %v, %v", got, err)
	}
}

// The first message to a broker has the extensions of the configuration beside the token, as
// KIP-342 wants them.
func TestSASLExtensions(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	mechanism, err := authentication(&config.SASL{
		Mechanism: config.SASLOAuthBearer, TokenFile: config.File(token),
		Extensions: []config.Extension{"logicalCluster=lkc-1", "identityPoolId=a=b"},
	}).Authenticator()
	if err != nil {
		t.Fatal(err)
	}
	_, first, err := mechanism.Authenticate(t.Context(), "broker:9092")
	if want := "n,,\x01auth=Bearer secret\x01identityPoolId=a=b\x01logicalCluster=lkc-1\x01\x01"; string(first) != want || err != nil {
		t.Errorf("got  %q, %v\nwant %q", first, err, want)
	}
}

// The headers are those of sections 2.1 and 2.2 of HAProxy's proxy-protocol.txt.
func TestLocalHeader(t *testing.T) {
	for send, want := range map[config.SendProxyProtocol]string{
		config.SendProxyProtocolOff: "", config.SendProxyProtocolV1: "PROXY UNKNOWN\r\n", config.SendProxyProtocolV2: "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00",
	} {
		if got := localHeader(send); string(got) != want {
			t.Errorf("%v: got %q, want %q", send, got, want)
		}
	}
}
