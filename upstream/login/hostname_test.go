// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"crypto/x509"
	"testing"

	"tiergate/loadtest/rig/authority"
)

func TestHostNamesAsJava(t *testing.T) {
	ca, _ := authority.New("brokers")
	stranger, _ := authority.New("brokers")
	for _, c := range []struct {
		name  string
		hosts []string
		host  string
		want  bool
	}{
		{"Kafka-1.example", nil, "kafka-1.example.", true},
		{"kafka-1", []string{"10.0.0.1"}, "kafka-1", true},
		{"*.example", nil, "kafka-1.example", true},
		{"any", []string{"kafka-*.example"}, "kafka-1.example", true},
		{"any", []string{"10.0.0.1"}, "10.0.0.1", true},

		{"kafka-1", nil, "kafka-2", false},
		{"kafka-1", []string{"kafka-2"}, "kafka-1", false},
		{"10.0.0.1", nil, "10.0.0.1", false},
		{"*.0.0.1", nil, "10.0.0.1", false},
		{"*", nil, "kafka-1", false},
		{"*.example", nil, "a.b.example", false},
		{"ab*ba.example", nil, "aba.example", false},
	} {
		pair, err := ca.Issue(authority.Leaf{Name: c.name, Hosts: c.hosts})
		if err != nil {
			t.Fatal(err)
		}
		sent := []*x509.Certificate{pair.Certificate}
		if err := verifyServer(sent, ca.Pool(), c.host); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
		if verifyServer(sent, stranger.Pool(), c.host) == nil {
			t.Errorf("%+v: accepted of another authority", c)
		}
	}
}

func TestConstraintsBindTheCommonName(t *testing.T) {
	chain := []*x509.Certificate{{}, {PermittedDNSDomains: []string{"apps.example"}, ExcludedDNSDomains: []string{".secret.apps.example"}}}
	for host, want := range map[string]bool{"apps.example": true, "a.apps.example": true, "kafka.example": false, "myapps.example": false, "a.secret.apps.example": false} {
		if permits(chain, host) != want {
			t.Errorf("%s: want %v", host, want)
		}
	}
}
