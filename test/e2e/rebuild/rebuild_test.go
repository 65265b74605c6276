// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package rebuild

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/rebuildlab"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

func TestRebuild(t *testing.T) {
	stand.Tier(t, stand.Release)
	// On a busy machine, replicas can fall behind by themselves, and tiergate would step out.
	l := launch(t, rebuildlab.Options{Version: kafka.Kafka41, Security: rebuildlab.MutualTLS, Properties: map[string]string{"replica.lag.time.max.ms": "60000"}})
	l.run("what is missing", missing)
	l.run("wiped", wiped)
	l.run("reassignment", reassignment)
	l.run("freeze", func(l *namespaceLab) { fault(l, "freeze", syscall.SIGSTOP, 0) })
	l.run("unreadable remote storage", unreadable)
}

func TestVersionsAndProtocols(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, o := range []rebuildlab.Options{
		{Version: kafka.Kafka39, Security: rebuildlab.SASLSSL},
		{Version: kafka.Kafka41, IPv6: true},
		{Version: kafka.Kafka44, Security: rebuildlab.MutualTLS},
	} {
		t.Run(fmt.Sprintf("%s %s IPv6=%t", o.Version, o.Security, o.IPv6), func(t *testing.T) {
			l := launch(t, o)
			l.run("reassignment", reassignment)
			if o.Security == rebuildlab.SASLSSL {
				l.run("rights", rights)
			}
			if o.IPv6 {
				l.run("new broker", newBroker)
			} else {
				l.run("wiped", wiped)
			}
		})
	}
}

// refuses checks that a command changes nothing, and says why.
func (l *namespaceLab) refuses(want string, p *cluster.Command, err error) {
	l.T.Helper()
	if l.ends(l.started(p, err), 1); !strings.Contains(p.Output(), want) {
		l.T.Errorf("want %q in the output", want)
	}
}

func missing(l *namespaceLab) {
	file := l.Node(l.node).PropertiesPath()
	p, err := l.rig.Tiergate(l.node, "rebuild", file)
	l.refuses("Give one with --leader-cert, or a CA", p, err)
	p, err = l.rig.Start(l.node, "setpriv", "--bounding-set=-all", stand.Binary(), "rebuild", file, "--dry-run")
	l.refuses("Give one with --leader-cert, or a CA", p, err)
	p, err = l.rig.Start(l.node, "setpriv", "--bounding-set=-net_admin", stand.Binary(), "rebuild", file)
	l.refuses("give tiergate the capability NET_ADMIN", p, err)
	p, err = l.rig.Tiergate(1, "rebuild", file)
	l.refuses("is in another network namespace", p, err)
	p, err = l.rig.Tiergate(l.node, "rebuild", "--node-id", "3", "--log-dir", l.Node(l.node).DataDir(), "-b", l.Node(1).Address())
	l.refuses("is not the inter-broker listener REPLICATION", p, err)
	p, err = l.rig.Rebuild(l.node, "--log-dir", l.T.TempDir())
	l.refuses("no process here has locked", p, err)
}

func rights(l *namespaceLab) {
	password := l.T.TempDir() + "/password"
	l.Must(os.WriteFile(password, []byte("of the lab"), 0o600))
	p, err := l.rig.Rebuild(l.node, "--sasl-mechanism", "PLAIN", "--sasl-username", "guest", "--sasl-password-file", password)
	l.refuses("lacks DESCRIBE_CONFIGS on the cluster", p, err)
}

// wiped starts tiergate before a broker that has lost its disk, and that led a third of the partitions.
func wiped(l *namespaceLab) {
	skipping := topics("wiped", 1, 2, 3)
	copied := topics("copied", 1, 2, 3)
	copied[0].Configs = map[string]string{"unclean.leader.election.enable": "true"}
	copied[0].Partitions, copied[1].Partitions = 1, 1
	every := slices.Concat(skipping, copied)
	stop := l.fill(every...)
	l.Must(l.WipeDisk(l.Ctx, l.node, rebuildlab.Names(every...)...))
	l.pending(every...)
	pending := l.pending(skipping[1])
	flags := []string{"--json", "-b", l.rig.ReplicationAddress(1), "--exclude-topic", "copied-r*"}
	want := map[string]string{"wiped-local": "copying", "wiped-remote": "", "copied-local": "unclean_election", "copied-remote": "not_chosen", "__remote_log_metadata": "not_tiered"}

	plan := l.started(l.rig.Start(l.node, slices.Concat(
		[]string{"setpriv", "--bounding-set=-all", stand.Binary(), "rebuild", l.Node(l.node).PropertiesPath(), "--dry-run"}, l.rig.Flags, flags)...))
	l.ends(plan, 0)
	lines := 0
	for line := range strings.Lines(plan.Output()) {
		var p rebuildlab.Partition
		if json.Unmarshal([]byte(line), &p) == nil {
			if lines++; p.Reason != want[p.Topic] {
				l.T.Errorf("the plan has %s, want the reason %q", line, want[p.Topic])
			}
		}
	}
	if lines != 9 {
		l.T.Errorf("the plan has %d partitions, want 9", lines)
	}

	p := l.rebuild(flags...)
	l.Must(p.Await(l.Ctx, `"broker_runs":false`))
	l.StartNode(l.node)
	l.ends(p, 0)
	r := l.result(p)
	l.skipped(r, pending)
	for _, c := range r.NotSkipped {
		if c.Reason != want[c.Topic] {
			l.T.Errorf("%+v, want the reason %q", c, want[c.Topic])
		}
	}
	if log, err := l.LocalLog(l.node, "copied-local", 0); err != nil || log.Start != 0 || len(r.NotSkipped) != 6 || r.End != "complete" {
		l.T.Errorf("copied-local-0 begins at %d (%v), want 0, and six partitions that did not skip in %+v", log.Start, err, r)
	}
	l.finish(stop, every...)
}

// reassignment starts tiergate in the middle of a copy, with nothing but the broker's file. Only the topic that comes later skips.
func reassignment(l *namespaceLab) {
	moved := topics("moved", 1, 2)
	stop := l.fill(moved...)
	l.pending(moved[0])
	pending := l.pending(moved[1])
	l.add(moved[0])
	var p *cluster.Command
	if len(l.rig.Flags) > 0 {
		p = l.rebuild("--json", "--keep-waiting")
	} else {
		p = l.fromContainer("--json", "--keep-waiting")
	}
	l.Must(p.Await(l.Ctx, " --replace"))

	if len(l.rig.Flags) > 0 {
		// This process has the broker's user, and must get the leader's certificate, not one of the issuer.
		conn, err := l.rig.Host(l.node).Dial(l.Ctx, "tcp", l.rig.ReplicationAddress(1))
		l.Must(err)
		other := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		l.Must(other.HandshakeContext(l.Ctx))
		if name := other.ConnectionState().PeerCertificates[0].Subject.CommonName; name != "kafka-1" {
			l.T.Errorf("another process has reached %q, want kafka-1", name)
		}
		other.Close()
	}
	second := l.rebuild()
	if code, err := second.Wait(l.Ctx); err != nil || code != 1 || !strings.Contains(second.Output(), "another tiergate rebuild runs") {
		l.T.Errorf("a second run: exit code %d (%v)", code, err)
	}

	l.limit(0)
	l.move(moved[1])
	l.Must(p.Await(l.Ctx, `"replicas":7,"in_sync":7`))
	if !p.Running() {
		l.T.Fatal("it has ended despite --keep-waiting")
	}
	p.Signal(syscall.SIGINT)
	l.ends(p, 0)
	l.skipped(l.result(p), pending)
	l.finish(stop, moved...)
}

// fromContainer starts tiergate in a mount namespace that has none of the broker's files.
func (l *namespaceLab) fromContainer(flags ...string) *cluster.Command {
	n := l.Node(l.node)
	files := filepath.Join(n.DataDir(), "../../..")
	return l.started(l.rig.Start(l.node, append([]string{
		"unshare", "--mount", "sh", "-c", `mount -t tmpfs none "$0" && exec "$@"`, files,
		stand.Binary(), "rebuild", n.PropertiesPath(), "--broker-pid", strconv.Itoa(n.PID()),
	}, flags...)...))
}

// newBroker starts tiergate beside a broker without replicas. A leader moves to another port before the reassignment.
func newBroker(l *namespaceLab) {
	metadata := rebuildlab.Topic{Name: "__remote_log_metadata", Partitions: 1, Replicas: []int32{1, 2}}
	moved := topics("new", 1, 2)
	l.Must(l.rig.Fill(l.Ctx, moved...))
	l.Must(l.rig.Reassign(l.Ctx, nil, metadata))
	l.Must(l.WipeDisk(l.Ctx, l.node, metadata.Name))
	p := l.rebuild("-b", l.rig.ReplicationAddress(1))
	l.StartNode(l.node)
	l.Must(p.Await(l.Ctx, "waiting for a reassignment"))

	l.StopNode(2)
	l.Must(l.Node(2).MoveListener(replication.Listener))
	l.StartNode(2)
	l.Must(l.rig.ElectPreferred(l.Ctx, moved...))
	_, port, _ := net.SplitHostPort(l.rig.ReplicationAddress(2))
	l.awaitTrue("a redirect of the new port", func() bool { return strings.Contains(l.rules(), " . "+port) })
	l.Must(l.AwaitISR(l.Ctx, 2, rebuildlab.Names(moved...)...))
	l.pending(moved...)
	// With writes during the elections, a segment could end where a leader epoch does, which rules a skip out.
	stop := l.produce(moved...)
	l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, moved...))
	if l.ends(p, 0); !strings.Contains(p.Output(), "3 partitions skipped") {
		l.T.Error("want 3 partitions that have skipped")
	}
	l.finish(stop, moved...)
}

// unreadable lets the broker find nothing in remote storage. Its leaders have every record, so all replicas get in sync.
func unreadable(l *namespaceLab) {
	local := topics("unreadable", 1, 2)[0]
	stop := l.fill(local)
	l.Must(l.rig.DisconnectRemote(l.node))
	l.add(local)
	p := l.rebuild("--json")
	l.Must(p.Await(l.Ctx, " --replace"))
	l.limit(0)
	l.ends(p, 0)
	if r := l.result(p); len(r.Skipped) > 0 || len(r.NotSkipped) != 3 {
		l.T.Errorf("want three partitions that did not skip in %+v", r)
	}
	for partition := range int32(local.Partitions) {
		if log, err := l.LocalLog(l.node, local.Name, partition); err != nil || log.Start != 0 {
			l.T.Errorf("partition %d begins at %d (%v), want 0", partition, log.Start, err)
		}
	}
	l.Must(l.rig.ConnectRemote(l.node))
	l.finish(stop, local)
}
