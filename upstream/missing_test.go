// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"fmt"
	"testing"
	"time"

	"tiergate/codec"
)

// A broker is missing once two broker lists do not name it, until one names it again, or until it
// counts as removed.
func TestMissing(t *testing.T) {
	clock, log := newClock(), &logged{}
	c := newTestCluster(t, Options{BootstrapServers: []string{"kafka:9092"}, Logger: log.logger()}, clock.now)
	one, two := codec.Node{NodeID: 1, Host: "kafka-1", Port: 9092}, codec.Node{NodeID: 2, Host: "kafka-2", Port: 9092}
	list := func(want string, live ...codec.Node) {
		t.Helper()
		c.nodes.Sync(live, 1)
		c.nodes.noteMissing(live)
		if got := fmt.Sprint(c.Missing()); got != want {
			t.Fatalf("after a list of %v: %s is missing, want %s", live, got, want)
		}
	}
	gone := fmt.Sprint([]Missing{{two, clock.now()}})

	list("[]", one, two)
	list("[]", one)
	list(gone, one)
	list(gone, one)
	if got := log.lines("a broker is missing from the cluster's broker list"); len(got) != 1 {
		t.Errorf("warnings %q, want one", got)
	}
	clock.pass(90 * time.Second)
	list("[]", one, two)
	if got := log.lines(`msg="a broker is in the cluster's broker list again" node=2 address=kafka-2:9092 after=1m30s`); len(got) != 1 {
		t.Errorf("%q say that it is back, want one line", got)
	}

	// It stays missing when the node map has forgotten it, for an hour.
	gone = fmt.Sprint([]Missing{{two, clock.now()}})
	list("[]", one)
	for range 30 {
		list(gone, one)
	}
	clock.pass(missingFor - time.Second)
	list(gone, one)
	clock.pass(time.Second)
	list("[]", one)

	// Another broker has its address: it is not coming back.
	list("[]", one, two)
	list("[]", one)
	list(fmt.Sprint([]Missing{{two, clock.now()}}), one)
	list("[]", one, codec.Node{NodeID: 3, Host: two.Host, Port: two.Port})
	if got := log.lines("is in the cluster's broker list again"); len(got) != 1 {
		t.Errorf("%q say that a broker is back, want only the line from above", got)
	}
}

// An upstream that names other brokers all the time does not fill the memory, nor the log.
func TestMissingIsBounded(t *testing.T) {
	t.Parallel()
	log := &logged{}
	c := newTestCluster(t, Options{BootstrapServers: []string{"kafka:9092"}, Logger: log.logger()}, newClock().now)
	for list := range int32(10) {
		var live []codec.Node
		for i := range int32(300) {
			live = append(live, codec.Node{NodeID: 300*list + i, Host: "kafka", Port: 1 + 300*list + i})
		}
		for range missingLists {
			c.nodes.Sync(live, 1)
			c.nodes.noteMissing(live)
		}
	}
	if got, lines := len(c.Missing()), len(log.lines("a broker is missing")); got != maxMissing || lines != maxMissing {
		t.Errorf("%d brokers are missing in %d lines, want %d", got, lines, maxMissing)
	}
}
