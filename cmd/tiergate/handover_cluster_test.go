// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// During an outage, the only cluster that responds to the new process is that of an outdated bootstrap server.
func TestUpgradeBesideAnOutdatedBootstrapServer(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	ports, err := kafka.FreePorts(5)
	if err != nil {
		t.Fatal(err)
	}
	launch := func(id string, port int) *kfake.Cluster {
		c, err := reserved.NewCluster(t, kfake.Ports(port), kfake.ClusterID(id))
		if err != nil {
			t.Fatal(err)
		}
		bounded.Cleanup(t, c.Close)
		return c
	}
	first := launch("first", ports[0])
	prepared := &serving{bootstrap: kafka.Loopback(ports[2])}
	prepared.process = newProcess(t, t.TempDir(), kafka.Loopback(ports[4]), fmt.Sprintf(`
upstream: {bootstrap_servers: [%q, %q], metadata_refresh: 1s}
listeners: [{name: clients, bootstrap: %q, nodes: "127.0.0.1:%d-%[4]d", advertised_host: 127.0.0.1}]
`, kafka.Loopback(ports[0]), kafka.Loopback(ports[1]), prepared.bootstrap, ports[3]))
	s := startReplaceable(t, prepared)
	fixture.Await(t, "a broker list", func() bool { return len(s.lines("brokers of the cluster")) == 1 })
	first.Close()
	fixture.Await(t, "the outage", func() bool { return len(s.lines("no broker list from the cluster")) == 1 })

	s.upgrade(t)
	s.awaitEnd(t)
	launch("second", ports[1])
	fixture.Await(t, "a warning of the new process", func() bool { return len(s.lines("cluster_id=first other_cluster_id=second")) > 0 })
}

// The new file has none of the old servers, so the running process cannot say which of its two clusters is meant.
func TestUpgradeDoesNotGuessTheCluster(t *testing.T) {
	t.Parallel()
	ports, err := kafka.FreePorts(6)
	if err != nil {
		t.Fatal(err)
	}
	for i, id := range []string{"first", "second", "third"} {
		c, err := reserved.NewCluster(t, kfake.Ports(ports[i]), kfake.ClusterID(id))
		if err != nil {
			t.Fatal(err)
		}
		bounded.Cleanup(t, c.Close)
	}
	prepared := &serving{bootstrap: kafka.Loopback(ports[3])}
	prepared.process = newProcess(t, t.TempDir(), kafka.Loopback(ports[5]), fmt.Sprintf(`
upstream: {bootstrap_servers: [%s]}
listeners: [{name: clients, bootstrap: %q, nodes: "127.0.0.1:%d-%[3]d", advertised_host: 127.0.0.1}]
`, kafka.Loopback(ports[0]), prepared.bootstrap, ports[4]))
	s := startReplaceable(t, prepared)
	fixture.Await(t, "a broker list", func() bool { return len(s.lines("brokers of the cluster")) == 1 })

	s.edit(t, "["+kafka.Loopback(ports[0])+"]", "["+kafka.Loopback(ports[1])+", "+kafka.Loopback(ports[2])+"]")
	if out, code := s.command(t, "upgrade"); code != 1 || !strings.Contains(out, "to the cluster third; remove the wrong one") {
		t.Errorf("exit code %d, %s\nwant 1 and both clusters", code, out)
	}
}
