// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// These tests run check --through against a real tiergate in front of a simulated cluster. test/e2e has those with real brokers.

// verified is a running gateway. at(0) is its bootstrap address, and at(1) to at(3) are for the nodes.
type verified struct {
	*process
	at func(int) string
}

const rangeOfThree = `nodes: "127.0.0.1:$1-$3", advertised_host: 127.0.0.1`

// startVerified starts a gateway. In the keys of its listener, $1 to $5 stand for the ports of at.
func startVerified(t *testing.T, dir string, cluster *sim.Cluster, upstream, listener, settings string) verified {
	t.Helper()
	first, at := reservePorts(t, 7)
	for i := 1; i <= 5; i++ {
		listener = strings.ReplaceAll(listener, fmt.Sprint("$", i), fmt.Sprint(first+i))
	}
	return verified{startProcess(t, dir, at(6), fmt.Sprintf("upstream: {bootstrap_servers: [%q], %s}\nlisteners: [{name: clients, bootstrap: %q, %s}]\n%s",
		cluster.Addresses()[0], upstream, at(0), listener, settings)), at}
}

func tieredSim(t *testing.T, opts sim.Options) *sim.Cluster {
	t.Helper()
	opts.SystemRemoteStorage = codec.RemoteStorageEnabled
	if opts.Topics == nil {
		opts.Topics = sim.SampleTopics()
	}
	return startSim(t, opts)
}

// wantThrough runs check, and expects an exit code and some texts. With a failure, it expects a single problem.
func wantThrough(t *testing.T, args []string, wantCode int, want ...string) string {
	t.Helper()
	text, code := runCommand(t, append([]string{"check"}, args...)...)
	if wantCode == program.ExitIncomplete {
		want = append(want, "\n1 problem found.\n")
	}
	for _, part := range want {
		if !strings.Contains(text, part) {
			t.Errorf("%q lacks %q:\n%s", args, part, text)
		}
	}
	if code != wantCode {
		t.Errorf("%q: exit code %d, want %d:\n%s", args, code, wantCode, text)
	}
	return text
}

// spreadLeaders lets each node lead one partition of the topic orders.
func spreadLeaders(t *testing.T, cluster *sim.Cluster) {
	t.Helper()
	for i := range int32(3) {
		stand.Must(t, cluster.MoveLeader("orders", i, i))
	}
}

func (g verified) withFile(flags ...string) []string {
	return append([]string{g.file(), "--through", g.at(0)}, flags...)
}

func (g verified) withBrokers(cluster *sim.Cluster, flags ...string) []string {
	return append([]string{"-b", cluster.Addresses()[0], "--through", g.at(0)}, flags...)
}

func TestThroughHealthyGateway(t *testing.T) {
	t.Parallel()
	for _, version := range []sim.Version{sim.Kafka38, sim.Kafka39, sim.Kafka41, sim.Kafka43} {
		t.Run(version.String(), func(t *testing.T) {
			cluster := tieredSim(t, sim.Options{Version: version})
			stand.Must(t, cluster.RecordUploads())
			g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree, "")
			cluster.ResetRequests()
			t.Log(wantThrough(t, g.withFile(), program.ExitOK, "TLS: none\n", "for 9 partitions:\n", " 2 right, not tiered\n", "\nOK.\n"))
			wantThrough(t, g.withBrokers(cluster, "--topic", "ord*", "-t", "orders"), program.ExitOK, "for 3 partitions:\n       3 right, partly uploaded\n")
			wantThrough(t, g.withFile("--topic", "sessions"), program.ExitOK, "note: no partition has both uploaded and pending records")
			const untested = "own login and ACLs were not tested"
			needsLogin := version == sim.Kafka39 || version == sim.Kafka41
			if text := wantThrough(t, g.withBrokers(cluster, "--topic", "orders"), program.ExitOK); strings.Contains(text, untested) != needsLogin {
				t.Errorf("want the note %q: %t, got\n%s", untested, needsLogin, text)
			}
			wantThrough(t, g.withFile("--topic", "absent"), program.ExitIncomplete, "a topic of --topic does not exist. This concerns absent")
			for _, key := range []kmsg.Key{kmsg.Produce, kmsg.CreateTopics, kmsg.FindCoordinator} {
				if n := cluster.RequestsOf(key); n > 0 {
					t.Errorf("%d requests of %s, want only reading", n, key.Name())
				}
			}

			var got struct {
				OK    bool
				Nodes []struct{ Reached bool }

				Partitions struct {
					Compared int
					States   map[string]int
				}
			}
			stand.Must(t, json.Unmarshal([]byte(wantThrough(t, g.withFile("--json", "-t", "orders,clicks,se*"), program.ExitOK)), &got))
			want := map[string]int{"partly_uploaded": 3, "nothing_uploaded": 1, "all_uploaded": 0, "empty": 1, "uploads_not_found_yet": 0, "not_tiered": 2}
			if !got.OK || len(got.Nodes) != 3 || !got.Nodes[2].Reached || got.Partitions.Compared != 7 || !maps.Equal(got.Partitions.States, want) {
				t.Errorf("%+v, want the states %v", got, want)
			}
		})
	}
}

// threeEpochs returns a topic whose epochs 1 and 2 begin at the given offsets.
func threeEpochs(second, third, uploaded int64) []sim.Topic {
	log := tierlog.New(0)
	log.SetRemoteStorage(codec.RemoteStorageEnabled)
	log.Append(second)
	log.NewLeaderEpoch(1)
	log.Append(third - second)
	log.NewLeaderEpoch(2)
	log.Append(100 - third)
	log.Upload(uploaded)
	return []sim.Topic{{Name: "t", Partitions: []*tierlog.Log{log}}}
}

// A relay in front of the gateway changes the responses to -6.
func TestThroughFindsWrongResponses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		version sim.Version
		topics  []sim.Topic
		// offset and epoch are the false response.
		offset int64
		epoch  int32
		want   string
	}{
		"offset":        {sim.Kafka41, threeEpochs(30, 60, 49), 51, 1, "wrong offset: 51, want 50; its leader 0 reports"},
		"offset on 3.8": {sim.Kafka38, threeEpochs(30, 60, 49), 49, 1, "wrong offset: 49, want 50;"},
		"no offset":     {sim.Kafka43, threeEpochs(30, 60, 49), -1, -1, "wrong offset: none, want 50;"},
		"later epoch":   {sim.Kafka41, threeEpochs(30, 60, 49), 50, 2, "wrong leader epoch: 2 for offset 50, but the leader has that offset in an earlier epoch"},
		"earlier epoch": {sim.Kafka41, threeEpochs(30, 50, 49), 50, 1, "wrong leader epoch: 1 for offset 50, but the leader has that offset in a later epoch"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := tieredSim(t, sim.Options{Version: c.version, Brokers: 1, Topics: c.topics})
			stand.Must(t, cluster.RecordUploads())
			g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree, "")
			for wrongAt, prefix := range map[int16]string{11: "t-0 (", 7: "t-0 (at version 7 of ListOffsets, which kcat needs: "} {
				relay := editOffsets(t, g.at(1), func(version int16, p *kmsg.ListOffsetsResponseTopicPartition) {
					if version == wrongAt {
						p.Offset, p.LeaderEpoch = c.offset, c.epoch
					}
				})
				wantThrough(t, g.withFile("--connect-to", g.at(1)+"="+relay), program.ExitIncomplete, prefix+c.want, "       1 wrong\n")
			}
		})
	}
	t.Run("wrong tiered_topics", func(t *testing.T) {
		t.Parallel()
		g := startVerified(t, t.TempDir(), tieredSim(t, sim.Options{}), "", rangeOfThree, "tiering: {tiered_topics: [sessions]}")
		t.Log(wantThrough(t, g.withFile(), program.ExitIncomplete, "sessions-0 (wrong offset: 0, want none, because the topic has no remote storage"))
	})
}

func TestThroughFindsMissingACLs(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	may := func(topic string, operation kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: operation, Allow: true}
	}
	start := func(version sim.Version, user string) (*sim.Cluster, verified) {
		cluster := tieredSim(t, sim.Options{
			Version: version,
			Kfake: []kfake.Opt{
				kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "p"),
				kfake.User("PLAIN", "describes", "p", may("*", kmsg.ACLOperationDescribe)),
				kfake.User("PLAIN", "configs", "p", may("*", kmsg.ACLOperationDescribe), may("*", kmsg.ACLOperationDescribeConfigs)),
				kfake.User("PLAIN", "app", "p", may("orders", kmsg.ACLOperationDescribe)),
				kfake.User("PLAIN", "nobody", "p"),
			},
			Client: []kgo.Opt{kgo.SASL(plain.Auth{User: "admin", Pass: "p"}.AsMechanism())},
		})
		stand.Must(t, cluster.RecordUploads())
		dir := t.TempDir()
		stand.Must(t, os.WriteFile(filepath.Join(dir, "password"), []byte("p"), 0o600))
		return cluster, startVerified(t, dir, cluster, "sasl: {mechanism: PLAIN, password_file: password, username: "+user+"}", rangeOfThree, "")
	}
	properties := func(user, password string) string { return plainProperties(t, user, password) }

	cluster, g := start(sim.Kafka41, "describes")
	spreadLeaders(t, cluster)
	wantThrough(t, g.withFile(), program.ExitIncomplete, "PROBLEM: missing ACL: ", "lacks DESCRIBE_CONFIGS on the topic", "clicks-0", "sessions-0")
	wantThrough(t, g.withBrokers(cluster, "--command-config", properties("admin", "p")), program.ExitIncomplete,
		"a missing ACL or login of the running gateway, which needs DESCRIBE_CONFIGS", "clicks-0 (UNKNOWN_SERVER_ERROR)")
	wantThrough(t, g.withFile("--client-config", properties("app", "p")), program.ExitOK, "for 3 partitions", `"app"`)
	wantThrough(t, g.withFile("--client-config", properties("app", "p"), "-t", "payments"), program.ExitIncomplete, "app.properties lacks DESCRIBE on the topic")
	wantThrough(t, g.withFile("--client-config", properties("nobody", "p")), program.ExitIncomplete, "no partition was compared")
	wantThrough(t, g.withFile("--client-config", properties("app", "wrong")), program.ExitIncomplete, "PROBLEM: bootstrap address")

	_, g = start(sim.Kafka38, "configs")
	wantThrough(t, g.withFile(), program.ExitIncomplete, "lacks READ on __remote_log_metadata")

	cluster, g = start(sim.Kafka43, "describes") // These brokers serve -6, so tiergate needs no config.
	spreadLeaders(t, cluster)
	wantThrough(t, g.withFile(), program.ExitOK, "for 9 partitions", " 2 right, nothing uploaded\n")
}

func TestThroughFindsWrongAddresses(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	cluster := tieredSim(t, sim.Options{})
	const twoPorts = `nodes: "127.0.0.1:$1-$2", advertised_host: 127.0.0.1`
	f := func(name, listener, settings string, want ...string) {
		t.Run(name, func(t *testing.T) {
			g := startVerified(t, t.TempDir(), cluster, "", listener, settings)
			t.Log(wantThrough(t, g.withFile(), program.ExitIncomplete, want...))
			wantThrough(t, g.withBrokers(cluster), program.ExitIncomplete, want...)
		})
	}
	f("no port", twoPorts, "", "PROBLEM: node 2: the gateway has no port for the node")
	f("hidden", twoPorts+", unmapped_nodes: hide", "", "PROBLEM: node 2: the gateway has no port for the node")
	f("passed through", twoPorts+", unmapped_nodes: passthrough", "", "PROBLEM: node 2 ("+cluster.Addresses()[2]+"): clients bypass the gateway")
	f("closed port", `node_addresses: {0: "127.0.0.1:$1", 1: "127.0.0.1:$2", 2: {bind: "127.0.0.1:$3", advertised: "127.0.0.1:$4"}}`, "",
		"PROBLEM: node 2 (127.0.0.1:", "the port is closed (connect: connection refused)")
	f("-6 is off", rangeOfThree, "earliest_pending_upload: off", "does not offer -6")

	g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree, "")
	other := tieredSim(t, sim.Options{Kfake: []kfake.Opt{kfake.ClusterID("other")}})
	wantThrough(t, g.withBrokers(other), program.ExitIncomplete, "leads to another cluster: its cluster id is tiergate-sim, and that of the brokers is other")
	wantThrough(t, g.withFile("--connect-to", g.at(1)+"="+other.Addresses()[0]), program.ExitIncomplete, "PROBLEM: node 0 (", "leads to another cluster, with the id other")
	wantThrough(t, g.withFile("--connect-to", g.at(1)+"="+cluster.Addresses()[0]), program.ExitIncomplete, "PROBLEM: node 0 (", "does not offer -6")
	wantThrough(t, []string{g.file(), "--through", g.at(5)}, program.ExitIncomplete, "PROBLEM: bootstrap address "+g.at(5)+": the port is closed")
	stand.Must(t, cluster.MoveLeader("orders", 0, 0))
	wantThrough(t, g.withFile("--connect-to", g.at(1)+"="+g.at(2)), program.ExitIncomplete, "leads to another node")

	g.edit(t, "advertised_host: 127.0.0.1", "advertised_host: localhost")
	wantThrough(t, g.withFile(), program.ExitIncomplete, `advertises another address than listener "clients" of the file has`)
}

// A plain TCP proxy returns right offsets if the brokers serve -6, but its clients leave it after the first response.
func TestThroughFindsPlainProxy(t *testing.T) {
	t.Parallel()
	for _, version := range []sim.Version{sim.Kafka41, sim.Kafka43} {
		cluster := tieredSim(t, sim.Options{Version: version})
		relay, err := fault.NewRelay(reserved.Address(t), cluster.Addresses()[0], 1)
		stand.Must(t, err)
		defer relay.Close()
		g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree, "")
		for _, source := range [][]string{{g.file()}, {"-b", cluster.Addresses()[0]}} {
			wantThrough(t, append(source, "--through", relay.Address()), program.ExitIncomplete, "clients bypass the gateway", "plain TCP proxy")
		}
	}
}

func TestThroughVerifiesCertificates(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	ofBrokers, private := newAuthority(t, "brokers"), newAuthority(t, "private")
	cluster := tieredSim(t, sim.Options{
		TLS:    &tls.Config{Certificates: []tls.Certificate{issue(t, ofBrokers, loopback("kafka")).TLS()}},
		Client: []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: ofBrokers.Pool()})},
	})
	write := func(name, text string) string {
		file := filepath.Join(t.TempDir(), name)
		stand.Must(t, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	brokersCA := write("ca.pem", string(ofBrokers.PEM()))
	trusting := func(ca *authority.Authority) string {
		return write("client.properties", "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location="+write("ca.pem", string(ca.PEM())))
	}
	start := func(pair authority.Pair, host, more string) verified {
		listener := `nodes: "127.0.0.1:$1-$3", advertised_host: ` + host + ", tls: {cert_file: cert.pem, key_file: key.pem" + more + "}"
		return startVerified(t, fixture.CertificateFolder(t, pair), cluster, fmt.Sprintf("tls: {ca_file: %q}", brokersCA), listener, "")
	}
	byAddress := authority.Leaf{Name: "gate", Hosts: []string{"127.0.0.1"}}

	g := start(issue(t, ofBrokers, byAddress), "127.0.0.1", "")
	wantThrough(t, g.withFile(), program.ExitOK, "TLS: verified with the brokers' CA\n", "\nOK.\n")
	wantThrough(t, g.withBrokers(cluster, "--tls-ca", brokersCA), program.ExitOK, "TLS: verified with the brokers' CA\n")
	wantThrough(t, g.withFile("--client-config", write("plain.properties", "security.protocol=PLAINTEXT")), program.ExitIncomplete, "TLS")

	g = start(issue(t, private, byAddress), "127.0.0.1", "")
	wantThrough(t, g.withFile(), program.ExitOK, "TLS: verified with the listener's own cert_file\n", "clients need its CA")
	wantThrough(t, g.withFile("--client-config", trusting(private)), program.ExitOK, "TLS: verified with the trust store of ", "\nOK.\n")
	wantThrough(t, g.withFile("--client-config", trusting(ofBrokers)), program.ExitIncomplete, "unknown issuer")
	wantThrough(t, g.withBrokers(cluster, "--tls-ca", brokersCA), program.ExitIncomplete, "unknown issuer")
	impostor := start(issue(t, newAuthority(t, "private"), byAddress), "127.0.0.1", "")
	wantThrough(t, []string{g.file(), "--through", impostor.at(0)}, program.ExitIncomplete, "unknown issuer")

	g = start(issue(t, private, byAddress), "localhost", "")
	t.Log(wantThrough(t, g.withFile(), program.ExitIncomplete, "PROBLEM: node 0 (localhost:", "wrong name in the certificate: it is valid for 127.0.0.1,"))
	wantThrough(t, g.withFile("--client-config", trusting(private)), program.ExitIncomplete, "wrong name in the certificate")

	g = start(issue(t, private, byAddress), "127.0.0.1", fmt.Sprintf(", client_ca_file: %q", brokersCA))
	wantThrough(t, g.withFile(), program.ExitIncomplete, "PROBLEM: bootstrap address", "log has the cause")

	// A listener that requires a certificate gets tiergate's own, here from a properties file.
	own := write("gate.properties", "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location="+brokersCA+
		"\nssl.keystore.type=PEM\nssl.keystore.location="+write("gate.pem", string(issue(t, ofBrokers, loopback("gate")).Keystore())))
	g = startVerified(t, fixture.CertificateFolder(t, issue(t, private, byAddress)), cluster, fmt.Sprintf("command_config: %q, tls: {share_identity: true}", own),
		rangeOfThree+fmt.Sprintf(", tls: {cert_file: cert.pem, key_file: key.pem, client_ca_file: %q}", brokersCA), "")
	wantThrough(t, g.withFile(), program.ExitOK, "TLS: verified with the listener's own cert_file\n")

	g = startVerified(t, t.TempDir(), cluster, fmt.Sprintf("tls: {ca_file: %q}", brokersCA), rangeOfThree, "")
	wantThrough(t, g.withFile(), program.ExitOK, "TLS: none\n")
	wantThrough(t, g.withBrokers(cluster, "--tls-ca", brokersCA), program.ExitOK, "TLS: none\n")
}

// An election between the two states makes the comparison be repeated, so it hides no wrong offset and causes no alarm.
func TestThroughRepeatsAfterElections(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	for wrongBy, code := range map[int64]int{0: program.ExitOK, 1: program.ExitIncomplete} {
		cluster := tieredSim(t, sim.Options{Brokers: 1, Topics: threeEpochs(30, 60, 49)})
		g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree, "")
		var elections atomic.Int32
		relay := editOffsets(t, g.at(1), func(version int16, p *kmsg.ListOffsetsResponseTopicPartition) {
			p.Offset += wrongBy
			if version == codec.ListOffsetsPendingUpload && elections.Add(1) <= 2 {
				if err := cluster.MoveLeader("t", 0, 0); err != nil {
					t.Error(err)
				}
			}
		})
		wantThrough(t, g.withFile("--connect-to", g.at(1)+"="+relay), code, "for 1 partition:")
		if n := elections.Load(); n < 3 {
			t.Errorf("%d requests through the gateway, want one after the two elections", n)
		}
	}
}

// tiergate's own password reaches the brokers over TLS, so it must not be sent to a listener without TLS.
func TestThroughKeepsSecret(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t, "brokers")
	cluster := tieredSim(t, sim.Options{
		TLS:    &tls.Config{Certificates: []tls.Certificate{issue(t, ca, loopback("kafka")).TLS()}},
		Kfake:  []kfake.Opt{kfake.EnableSASL(), kfake.Superuser("PLAIN", "gate", "p")},
		Client: []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: ca.Pool()}), kgo.SASL(plain.Auth{User: "gate", Pass: "p"}.AsMechanism())},
	})
	dir := t.TempDir()
	stand.Must(t, os.WriteFile(filepath.Join(dir, "password"), []byte("p"), 0o600))
	stand.Must(t, os.WriteFile(filepath.Join(dir, "ca.pem"), ca.PEM(), 0o600))
	g := startVerified(t, dir, cluster, "tls: {ca_file: ca.pem}, sasl: {mechanism: PLAIN, username: gate, password_file: password}", rangeOfThree, "")
	wantThrough(t, g.withFile(), program.ExitOK)
	// 0.0.0.0 leads to the same port of this machine, but does not count as loopback.
	wantThrough(t, []string{g.file(), "--through", strings.Replace(g.at(0), "127.0.0.1", "0.0.0.0", 1)}, program.ExitIncomplete, "is not sent there")
}

// A direct listener leaves the addresses unchanged, so clients stay with it only if the broker's address leads to it.
func TestThroughDirectListener(t *testing.T) {
	t.Parallel()
	cluster := tieredSim(t, sim.Options{Brokers: 1})
	broker := cluster.Addresses()[0]
	_, at := reservePorts(t, 1)
	start := func(listen string) []string {
		_, admin := reservePorts(t, 1)
		p := startProcess(t, t.TempDir(), admin(0), fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nlisteners: [{name: a, direct: {%q: %[1]q}}]", broker, listen))
		return []string{p.file(), "--through", listen}
	}
	wantThrough(t, start(at(0)), program.ExitIncomplete, "clients bypass the gateway")
	if runtime.GOOS == "linux" { // Other systems have no second loopback address.
		samePort := strings.Replace(broker, "127.0.0.1", "127.0.0.2", 1)
		args := start(samePort)
		wantThrough(t, args, program.ExitIncomplete, "does not offer -6")
		wantThrough(t, append(args, "--connect-to", broker+"="+samePort), program.ExitOK, "for 9 partitions")
	}
}

func TestThroughFlags(t *testing.T) {
	t.Parallel()
	g, at := startTwoListeners(t, tieredSim(t, sim.Options{}), "gate.test", "")
	port := strings.TrimPrefix(at(4), "127.0.0.1")
	bySNI := []string{g.file(), "--through", "gate.test" + port}
	for _, host := range []string{"gate.test", "b0.gate.test", "b1.gate.test", "b2.gate.test"} {
		bySNI = append(bySNI, "--connect-to", host+port+"="+at(4))
	}
	wantThrough(t, bySNI, program.ExitOK, `listener "names"`, "b2.gate.test", "for 9 partitions")
	wantThrough(t, []string{g.file(), "--through", at(0)}, program.ExitOK, `listener "clients"`)
	wantThrough(t, []string{g.file(), "--through", at(1)}, program.ExitUsage, "add --listener with one of clients, names")
	wantThrough(t, []string{g.file(), "--through", at(1), "--listener", "clients"}, program.ExitOK)
	wantThrough(t, []string{g.file(), "--through", at(0), "--listener", "x"}, program.ExitUsage, `invalid --listener "x"`)
	wantThrough(t, []string{g.file(), "--through", "gate"}, program.ExitUsage, "--through: ")
	wantThrough(t, []string{g.file(), "--through", at(0), "--command-config", "x"}, program.ExitUsage, "use --client-config")
	wantThrough(t, []string{g.file(), "--through", at(0), "--admin", "gate"}, program.ExitUsage, "--admin: ")
	wantThrough(t, []string{g.file(), "--topic", "orders"}, program.ExitUsage, "only with --through")
}

func TestCheckRecognizesGateway(t *testing.T) {
	t.Parallel()
	for _, version := range []sim.Version{sim.Kafka38, sim.Kafka41, sim.Kafka42} {
		cluster := tieredSim(t, sim.Options{Version: version})
		if text, _ := runCommand(t, "check", "-b", cluster.Addresses()[0]); strings.Contains(text, "gateway") {
			t.Errorf("Kafka %v is taken for a gateway:\n%s", version, text)
		}
		if version != sim.Kafka42 { // The simulation has no advertised.listeners.
			g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree, "")
			wantThrough(t, []string{"-b", g.at(0)}, program.ExitOK, g.at(0)+" is a gateway, not a broker", "--through "+g.at(0)+"\n", "\nThis is a gateway, and its offsets were not checked.\n")
		}
	}
}

// The log has the times. Only the night goes on to 100,000 partitions.
func TestThroughManyPartitions(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	for _, partitions := range stand.Repeats(10_000, 100_000) {
		topics := make([]sim.Topic, partitions/100)
		for i := range topics {
			topics[i] = sim.Topic{Name: fmt.Sprint("topic-", i), Records: sim.NoRecords}
			for p := range int64(100) {
				topics[i].Partitions = append(topics[i].Partitions, threeEpochs(30, 60, p-1)[0].Partitions[0])
			}
		}
		g := startVerified(t, t.TempDir(), tieredSim(t, sim.Options{Topics: topics}), "", rangeOfThree, "")
		began := time.Now()
		wantThrough(t, g.withFile("--timeout", "10m"), program.ExitOK, fmt.Sprintf("%8d right, partly uploaded\n", partitions/100*99))
		t.Logf("%d partitions took %v", partitions, time.Since(began))
	}
}
