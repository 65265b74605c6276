// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"testing"

	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/config"
	"tiergate/config/loginconfig"
	"tiergate/upstream/login"
)

// Every node gets a port, whatever the ids are.
func TestPortsForNodes(t *testing.T) {
	f := func(port uint16, nodes []int32, want string) {
		t.Helper()
		cfg, _, err := (&Cluster{servers: []string{"kafka:9092"}, nodes: nodes}).Config(Ports{Port: port})
		if err != nil {
			t.Fatalf("%v: %v", nodes, err)
		}
		var got []string
		for _, id := range nodes {
			host, port, _ := listeners.Addresses(cfg.Listeners[0]).Advertised(id)
			got = append(got, fmt.Sprintf("%s:%d", strings.TrimPrefix(host, "127.0.0.1"), port))
		}
		if got := fmt.Sprint(got, len(listeners.Ports(cfg))-2); got != want {
			t.Errorf("%v: ports and their number %s, want %s", nodes, got, want)
		}
	}
	f(0, []int32{1, 2, 3}, "[:9194 :9195 :9196] 9")
	f(0, []int32{1001, 1003}, "[:9193 :9195] 8")
	f(0, []int32{1, 101, 201}, "[:9193 :9194 :9195] 3")
	f(0, []int32{math.MaxInt32}, "[:9193] 1")
	f(9642, []int32{0, 1}, "[:9643 :9645] 2") // around the admin port
}

// After an upgrade, each node has the port that it had before, whichever nodes are running.
func TestKeptPorts(t *testing.T) {
	f := func(before, running []int32, want string) {
		t.Helper()
		kept, err := (&Cluster{nodes: before}).nodePorts(Ports{})
		if err != nil {
			t.Fatal(err)
		}
		cfg, _, err := (&Cluster{servers: []string{"kafka:9092"}, nodes: running, keptPorts: kept}).Config(Ports{})
		if err != nil {
			t.Fatal(err)
		}
		got := map[int32]int32{}
		for _, id := range slices.Concat(before, running) {
			_, got[id], _ = listeners.Addresses(cfg.Listeners[0]).Advertised(id)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%v, then %v: got %v, want %s", before, running, got, want)
		}
	}
	f([]int32{6, 7}, []int32{7}, "map[6:9193 7:9194]")
	f([]int32{6, 7}, []int32{6, 12}, "map[6:9193 7:9194 12:9199]")
	f([]int32{6, 7}, []int32{5, 7, 101}, "map[5:9200 6:9193 7:9194 101:9201]")
	f([]int32{1, 101, 201}, []int32{2, 201}, "map[1:9193 2:9196 101:9194 201:9195]")
}

// If a configuration cannot refer to a properties file, its secrets become variables, and what a configuration cannot say is said.
func TestLoginOfProperties(t *testing.T) {
	c := &Cluster{servers: []string{"kafka:9092"}, nodes: []int32{0}, flags: login.Flags{CommandConfig: "p"}, login: login.Login{
		TLS: &login.TLS{
			CAs: []*x509.Certificate{{}}, Certificate: &tls.Certificate{}, CertFile: "/k.p12", AnyHost: true, Passwords: []string{"ssl.keystore.password"},
		},
		SASL: &login.SASL{Mechanism: login.OAuthBearer, Username: "id", TokenEndpoint: "https://u:secret@idp/token", Scopes: []string{"a"}, Extensions: map[string]string{"c": "d"}},
	}}
	text, _, err := c.Init(Ports{}, Public{})
	for _, want := range []string{
		"skip_hostname_verification: true", "ca_file: ca.pem # write the CA certificates", `cert_file: "/k.p12"`, "keystore_password_env: TIERGATE_KEYSTORE_PASSWORD #",
		" password_env: TIERGATE_PASSWORD #", `idp/token"`, `scopes: ["a"]`, `extensions: ["c=d"]`,
	} {
		if err != nil || !strings.Contains(text, want) || strings.Contains(text, "u:secret") {
			t.Errorf("%v\n%swant %s, and no secret", err, text, want)
		}
	}
	if _, _, err := c.Config(Ports{}); !errors.Is(err, loginconfig.ErrUndecided) {
		t.Errorf("got %v, want the refusal to lend the certificate", err)
	}
	if _, _, err := c.withoutPorts(Ports{}); err != nil {
		t.Errorf("check lends nothing, but got %v", err)
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestEndlessStandardInput(t *testing.T) {
	if _, err := (Source{File: "-", Stdin: endless{}}).Load(t.Context(), "", io.Discard); err == nil || !strings.Contains(err.Error(), "is larger than") {
		t.Errorf("got %v, want the limit", err)
	}
}

// Text that only resembles a variable stays as it is.
func TestUserWithDollars(t *testing.T) {
	for _, user := range []string{"a${B}", "a$${B}", "a${", "${a.b}"} {
		c := &Cluster{servers: []string{"kafka:9092"}, nodes: []int32{0}, flags: login.Flags{SASLPasswordFile: "config_test.go"}, login: login.Login{
			SASL: &login.SASL{Mechanism: login.Plain, Username: user},
		}}
		if cfg, _, err := c.Config(Ports{}); err != nil || string(cfg.Upstream.SASL.Username) != user {
			t.Errorf("%s: got %+v, %v", user, cfg.Upstream.SASL, err)
		}
	}
}

// A listener for other machines has spare ports even if the node ids are far apart.
func TestSparePortsForOtherMachines(t *testing.T) {
	for want, nodes := range map[string][]int32{
		"[0 1 2 3 4 5 6 7 8]":                   {1, 2, 3},
		"[1 2 101 102 201 202 203 204 205 206]": {1, 101, 201},
		"[100 101 102 2147483646 2147483647]":   {100, 101, math.MaxInt32 - 1},
	} {
		text, _, err := (&Cluster{servers: []string{"kafka:9092"}, nodes: nodes}).Init(Ports{}, Public{Host: "gate"})
		if err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Parse("init.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		l := cfg.Listeners[0]
		var got []int32
		for _, a := range l.NodeAddresses {
			got = append(got, a.NodeID)
		}
		if l.Kind() == config.KindRange {
			for i := range l.Nodes.Count() {
				got = append(got, l.FirstNodeID+i)
			}
		}
		if host, _, _ := listeners.Addresses(l).Advertised(nodes[0]); fmt.Sprint(got) != want || host != "gate" {
			t.Errorf("%v: the ids %v are at %s, want %s at gate", nodes, got, host, want)
		}
	}
}
