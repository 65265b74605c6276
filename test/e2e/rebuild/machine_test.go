// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package rebuild

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/rebuildlab"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

// TestMachines has brokers whose machine or settings are unusual.
func TestMachines(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launchWatched(t, rebuildlab.Options{})
	l.compare("firewall", firewall)
	l.run("a firewall comes later", laterFirewall)
	l.compare("no backoff", noBackoff)
	l.compare("service address", serviceAddress)
	// These two change the cluster for good.
	l.compare("serve at the leader", func(inner *namespaceLab, name string, with bool) {
		if with {
			l.serveInFront(2)
		}
		restartedFollower(inner, name, with)
	})
	l.run("a failed log folder", failedLogFolder)
}

// TestKafkaAloneOnMachines shows that Kafka copes with the scenes in which tiergate must do no harm.
func TestKafkaAloneOnMachines(t *testing.T) {
	stand.Tier(t, stand.KafkaAlone)
	version := stand.KafkaVersion(kafka.Kafka41)
	t.Run("machines", func(t *testing.T) {
		l := launchWatched(t, rebuildlab.Options{Version: version})
		l.compare("firewall", firewall)
		l.compare("no backoff", noBackoff)
		l.compare("service address", serviceAddress)
		l.compare("serve at the leader", restartedFollower)
	})
	t.Run("keys", func(t *testing.T) {
		launchWatched(t, rebuildlab.Options{Version: version, Security: rebuildlab.MutualTLS}).compare("renewed key", renewedKey)
	})
	t.Run("storage", func(t *testing.T) {
		l := launchWithFaultyStorage(t, version)
		l.compare("silent", silentStorage)
		l.run("histories", randomHistories)
	})
}

func (l *namespaceLab) host(node int32) string { return l.rig.Host(node).IPv4.String() }

// foreignTable adds a table of another program to a node, until the test ends.
func (l *namespaceLab) foreignTable(node int32, chains string) {
	l.T.Helper()
	l.Must(l.rig.Nft(node, "table ip foreign {\n"+chains+"\n}"))
	l.T.Cleanup(func() { l.rig.Nft(node, "delete table ip foreign") })
}

// closeFirewall drops outgoing packets, except on loopback, of known connections, and to the other brokers.
func (l *namespaceLab) closeFirewall() {
	l.T.Helper()
	l.foreignTable(l.node, fmt.Sprintf(`chain out { type filter hook output priority 0; policy drop
		oif lo accept; ct state established,related accept; ip daddr { %s, %s } accept; }`, l.host(1), l.host(2)))
}

func firewall(l *namespaceLab, name string, with bool) {
	moved := small(name, 2)
	l.ready(moved)
	l.closeFirewall()
	stop := l.unharmed()
	var p *cluster.Command
	if with {
		for _, flag := range []string{"--keep-waiting", "--dry-run"} {
			refused, err := l.rig.Rebuild(l.node, flag)
			l.refuses("accept TCP to 127.0.0.1", refused, err)
		}
		l.Must(l.rig.Nft(l.node, "add rule ip foreign out ip daddr 127.0.0.1 meta l4proto tcp accept"))
		p = l.stepIn()
	}
	if l.move(moved); with {
		l.skips(l.stepOut(p, 0), 2)
	}
	stop()
	l.drop(moved)
}

func (l *namespaceLab) skips(r rebuildlab.Result, least int) {
	l.T.Helper()
	if l.T.Logf("%d replicas skipped", len(r.Skipped)); len(r.Skipped) < least {
		l.T.Errorf("want at least %d skips in %+v", least, r)
	}
}

// laterFirewall drops the packets of the redirected connections too.
func laterFirewall(l *namespaceLab) {
	stop := l.unharmed()
	p := l.stepIn()
	l.foreignTable(l.node, "chain out { type filter hook output priority 0; ip daddr 127.0.0.1 drop; }")
	l.ends(p, 1)
	l.T.Log(l.result(p).Cause)
	stop()
}

func noBackoff(l *namespaceLab, name string, with bool) {
	const backoff = "replica.fetch.backoff.ms"
	moved := topics(name, 1, 2)
	l.ready(moved...)
	if !with {
		l.restart(l.node, func(n *kafka.Node) { l.Must(n.SetProperty(backoff, "0")) })
	}
	stop := l.unharmed()
	var p *cluster.Command
	if with {
		p = l.stepIn()
	}
	if l.move(moved...); with {
		l.skips(l.stepOut(p, 0), 3)
	}
	stop()
	l.finish(func() {}, moved...)
	if with {
		l.StopNode(l.node)
		l.Must(l.Node(l.node).SetProperty(backoff, "1000"))
		l.StartNode(l.node)
	}
}

// serviceAddress translates the address of node 1 on the way, as kube-proxy does.
func serviceAddress(l *namespaceLab, name string, with bool) {
	moved := small(name, 2)
	l.ready(moved)
	_, port, _ := net.SplitHostPort(l.rig.ReplicationAddress(1))
	l.foreignTable(1, "chain in { type nat hook prerouting priority -100; tcp dport 9 redirect to :"+port+"; }")
	l.foreignTable(l.node, fmt.Sprintf("chain out { type nat hook output priority -150; ip daddr %s tcp dport %s dnat to %[1]s:9; }", l.host(1), port))
	l.reconnect(1)
	stop := l.unharmed()
	var p *cluster.Command
	if with {
		p = l.stepIn()
	}
	if l.move(moved); with {
		l.skips(l.stepOut(p, 0), 2)
	}
	stop()
	l.drop(moved)
	l.T.Cleanup(func() { l.rig.Host(1).Run("ss -K sport = :" + port) }) // without the rules, its packets would go astray
}

// resetConnections resets those to a leader's inter-broker listener, and reports whether there were any.
func (l *namespaceLab) resetConnections(leader int32) bool {
	l.T.Helper()
	_, port, _ := net.SplitHostPort(l.rig.ReplicationAddress(leader))
	closed, err := l.rig.Host(leader).Run("ss -HK state established sport = :" + port)
	l.Must(err)
	return closed != ""
}

func (l *namespaceLab) reconnect(leader int32) {
	l.T.Helper()
	l.awaitTrue("a connection that can be reset, which needs CONFIG_INET_DIAG_DESTROY", func() bool { return l.resetConnections(leader) })
}

// serveInFront restarts a node so that its followers pass through a tiergate with the mode always.
func (l *namespaceLab) serveInFront(node int32) {
	config, front := filepath.Join(l.T.TempDir(), "tiergate.yaml"), l.host(node)+":19092"
	l.Must(os.WriteFile(config, fmt.Appendf(nil, "upstream: {bootstrap_servers: [%q]}\nlisteners: [{name: replication, direct: {%q: %q}}]\nreplica_bootstrap: always\n",
		l.rig.ReplicationAddress(1), front, l.rig.ReplicationAddress(node)), 0o600))
	l.started(l.rig.Tiergate(node, "serve", config))
	l.restart(node, func(n *kafka.Node) {
		l.Must(n.SetProperty("advertised.listeners", fmt.Sprintf("PLAINTEXT://%s,%s://%s", n.Address(), replication.Listener, front)))
	})
}

// restartedFollower lacks three records, and must keep its log.
func restartedFollower(l *namespaceLab, name string, with bool) {
	kept := rebuildlab.Topic{Name: name, Partitions: 1, Replicas: []int32{2, 1, 3}, Bytes: 4*mib + mib/4}
	l.ready(kept)
	var p *cluster.Command
	segment := filepath.Join(l.Node(l.node).DataDir(), name+"-0", "00000000000000000000.log")
	held := filepath.Join(filepath.Dir(l.Node(l.node).DataDir()), name) // keeps the inode from being used again
	l.restart(l.node, func(*kafka.Node) {
		l.Must(os.Link(segment, held))
		l.Must(l.rig.Write(l.Ctx, kept, 3))
		if with {
			p = l.rebuild("--json", "-b", l.rig.ReplicationAddress(1))
			l.Must(p.Await(l.Ctx, `"broker_runs":false`))
		}
	})
	if l.Must(l.AwaitISR(l.Ctx, l.node, name)); with {
		l.ends(p, 0)
	}
	before, _ := os.Stat(held)
	if after, err := os.Stat(segment); err != nil || !os.SameFile(before, after) {
		l.T.Errorf("the follower has deleted its log (%v)", err)
	}
	l.finish(func() {}, kept)
}

func TestKeys(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launchWatched(t, rebuildlab.Options{Security: rebuildlab.MutualTLS})
	l.compare("renewed key", renewedKey)
	l.run("the broker lacks rights", brokerLacksRights)
}

// renewedKey replaces the broker's key store in place, and lets the old certificate expire.
func renewedKey(l *namespaceLab, _ string, with bool) {
	renew := func(lifetime time.Duration) {
		file, err := l.rig.WriteKey("kafka-3", l.node, lifetime)
		l.Must(err)
		l.Must(l.rig.Configure(l.Ctx, l.node, rebuildlab.KeyStore, file))
	}
	const lifetime = 30 * time.Second
	renew(lifetime)
	expired := time.After(lifetime + time.Second)
	stop := l.unharmed()
	var p *cluster.Command
	if with {
		p = l.stepIn()
	}
	renew(time.Hour)
	<-expired
	l.reconnect(1)
	l.Must(l.rig.Write(l.Ctx, bystanders[0], 1))
	if with {
		if l.direct(1) {
			l.T.Error("the broker replicates directly")
		}
		l.stepOut(p, 0)
	}
	stop()
}

// brokerLacksRights gives the broker a principal that may replicate, and nothing else. tiergate's client has all rights.
func brokerLacksRights(l *namespaceLab) {
	moved := allLocal("denied", 2)
	l.ready(moved)
	_, err := l.Admin().CreateACLs(l.Ctx, kadm.NewACLs().Clusters().Allow("User:CN=limited").AllowHosts("*").Operations(kadm.OpClusterAction).ResourcePatternType(kadm.ACLPatternLiteral))
	l.Must(err)
	key, err := l.rig.WriteKey("limited", l.node, time.Hour)
	l.Must(err)
	_, err = l.Admin().AlterBrokerConfigs(l.Ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: rebuildlab.KeyStore}}, l.node)
	l.Must(err)
	l.restart(l.node, func(n *kafka.Node) { l.Must(n.SetProperty(rebuildlab.KeyStore, key)) })
	p := l.stepIn("--tls-ca", l.rig.File("ca.pem"), "--tls-cert", l.rig.File("kafka-1.pem"))
	l.limit(slow) // so that tiergate sees the replicas out of sync
	l.move(moved)
	l.limit(0)
	l.reasons(l.stepOut(p, 0), moved, "denied")
}

// reasons checks why the partitions of a topic did not skip.
func (l *namespaceLab) reasons(r rebuildlab.Result, t rebuildlab.Topic, want string) {
	l.T.Helper()
	found := slices.DeleteFunc(slices.Clone(r.NotSkipped), func(p rebuildlab.Partition) bool { return p.Topic != t.Name || p.Reason != want })
	if len(found) != t.Partitions {
		l.T.Errorf("want the reason %q for all of %s in %+v", want, t.Name, r.NotSkipped)
	}
}
