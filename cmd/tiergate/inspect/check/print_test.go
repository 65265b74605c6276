// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"tiergate/internal/output"
	"tiergate/test/kit/fixture"
	"tiergate/upstream"
)

// A large cluster fits a small terminal, with the broker that is down first.
func TestCheckFitsATerminal(t *testing.T) {
	c, _ := fixture.Listener(t, `{name: a, bootstrap: "0.0.0.0:9192", nodes: "0.0.0.0:9200-9299", advertised_host: tiergate.kafka.example.com}`)
	found := Cluster{Config: c, NamedCluster: c.All()[0]}
	for id := range int32(40) {
		b := broker(id, 10)
		b.Host = fmt.Sprintf("b-%d.orders-production.abc123.c2.kafka.eu-central-1.example.com", id)
		found.Nodes = append(found.Nodes, b)
	}
	found.Nodes[33].Err = errors.New("connection refused")
	size := output.Size{Columns: 80, Rows: 24}
	got := Report{Clusters: []Cluster{found}}.text(size)
	want := regexp.MustCompile(`(?s)connect to 0.0.0.0:9192\..*-6\n33 +b-33\.orders[^\n]* unreachable\n0 .*\nand 31 more: 31 by tiergate\n.*PROBLEM: node 33\s.*refused\n\n1 problem found\.\n$`)
	if !size.Fits(got) || size.Room(got) != 0 || !want.MatchString(got) {
		t.Errorf("got\n%s", got)
	}
}

// The monitor alone needs every broker, and has no addresses.
func TestCheckWithoutListeners(t *testing.T) {
	c, _ := fixture.Listener(t, `{name: a, bootstrap: "h:1", nodes: "h:10-19", advertised_host: h}`)
	c.Listeners = nil
	found := Cluster{Config: c, NamedCluster: c.All()[0], Nodes: []upstream.Capability{broker(0, 10), broker(1, 10)}}
	found.Nodes[1].Err = errors.New("connection refused")
	got := Report{Clusters: []Cluster{found}}.text(output.Size{})
	if !regexp.MustCompile(`(?s)^Support for .*\n0 .*by tiergate.*\n1 .*unreachable.*PROBLEM: node 1`).MatchString(got) {
		t.Errorf("got\n%s", got)
	}
}

// What is unknown is null.
func TestJSONOfABrokerThatIsDown(t *testing.T) {
	c, _ := fixture.Listener(t, `{name: a, bootstrap: "h:1", nodes: "h:10-19", advertised_host: h}`)
	down := upstream.Capability{NodeID: -1, Host: fixture.OddHost, Port: 9092, Err: errors.New("no such host")}
	var out bytes.Buffer
	if err := (Report{Clusters: []Cluster{{Config: c, NamedCluster: c.All()[0], Nodes: []upstream.Capability{down}}}}).PrintJSON(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"ok": false`, `"node_id": null`, `"kafka": null`, `"list_offsets_version": null`, `"tiered_storage": null`, `"unreachable"`} {
		if got := out.String(); !strings.Contains(got, want) || strings.ContainsAny(got, "\x1b\u009b\x7f\u202e") {
			t.Errorf("got %s\nwant %s, and no control character", got, want)
		}
	}
}
