// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// These tests have the states in which all offsets that check --through compares are right, although clients fail.

// editOffsets returns the address of a relay that lets edit change the responses to -6.
func editOffsets(t *testing.T, target string, edit func(version int16, p *kmsg.ListOffsetsResponseTopicPartition)) string {
	t.Helper()
	listener, err := net.Listen("tcp", reserved.Address(t))
	stand.Must(t, err)
	bounded.Cleanup(t, func() { _ = listener.Close() })
	// send writes a frame, if there is one, and reads the next. It returns nil once the connection has ended.
	send := func(conn net.Conn, frame []byte) []byte {
		size := make([]byte, 4)
		_, _ = conn.Write(frame)
		if _, err := io.ReadFull(conn, size); err != nil {
			return nil
		}
		body, _ := io.ReadAll(io.LimitReader(conn, int64(binary.BigEndian.Uint32(size))))
		return append(size, body...)
	}
	edited := func(request, response []byte) []byte {
		const headerLen = 9 // The size, the correlation id, and no tags.
		if int16(request[5]) != codec.KeyListOffsets || !strings.Contains(string(request), "\xff\xff\xff\xff\xff\xff\xff\xfa") {
			return response
		}
		offsets := kmsg.ListOffsetsResponse{Version: int16(request[7])}
		if err := offsets.ReadFrom(response[headerLen:]); err != nil {
			t.Error(err)
		}
		for _, topic := range offsets.Topics {
			for i := range topic.Partitions {
				edit(offsets.Version, &topic.Partitions[i])
			}
		}
		return offsets.AppendTo(response[:headerLen:headerLen])
	}
	relay := func(client net.Conn) {
		defer client.Close()
		gateway, err := net.Dial("tcp", target)
		if err != nil {
			return
		}
		defer gateway.Close()
		for request := send(client, nil); request != nil; {
			response := send(gateway, request)
			if response == nil {
				return
			}
			request = send(client, edited(request, response))
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go relay(client)
		}
	}()
	return listener.Addr().String()
}

// simWithUsers has the user admin, and the user app, who may only describe the topic orders. Their password is p.
func simWithUsers(t *testing.T, version sim.Version) *sim.Cluster {
	t.Helper()
	return tieredSim(t, sim.Options{
		Version: version,
		Kfake: []kfake.Opt{
			kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "p"),
			kfake.User("PLAIN", "app", "p", kfake.ACL{
				Resource: kmsg.ACLResourceTypeTopic, Name: "orders", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationDescribe, Allow: true,
			}),
		},
		Client: []kgo.Opt{kgo.SASL(plain.Auth{User: "admin", Pass: "p"}.AsMechanism())},
	})
}

func plainProperties(t *testing.T, user, password string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), user+".properties")
	stand.Must(t, os.WriteFile(file, fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nacks=all\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;\n", user, password), 0o600))
	return file
}

func TestThroughRequestsAnOldVersion(t *testing.T) {
	t.Parallel()
	const off = "any_list_offsets_version: false"
	for version, want := range map[sim.Version]string{
		sim.Kafka38: "serves -6 at version 11, but not at version 7",
		sim.Kafka41: "serves -6 at version 11, but not at version 7",
		sim.Kafka43: "the address refuses -6 at version 7",
	} {
		t.Run(version.String(), func(t *testing.T) {
			t.Parallel()
			cluster := tieredSim(t, sim.Options{Version: version})
			stand.Must(t, cluster.RecordUploads())
			g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree, off)
			wantThrough(t, g.withFile(), program.ExitOK)
			wantThrough(t, g.withBrokers(cluster), program.ExitIncomplete, want, off)
		})
	}
}

// The brokers advertise the port of a direct listener, so only the responses show whether it runs.
func TestThroughFindsThatNoGatewayRuns(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("other systems have no second loopback address")
	}
	broker := tieredSim(t, sim.Options{Version: sim.Kafka43, Brokers: 1}).Addresses()[0]
	listen := strings.Replace(broker, "127.0.0.1", "127.0.0.2", 1)
	p := startProcess(t, t.TempDir(), reserved.Address(t), fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nlisteners: [{name: a, direct: {%q: %[1]q}}]", broker, listen))
	args := []string{p.file(), "--through", broker}
	wantThrough(t, args, program.ExitIncomplete, "so it is a broker or a plain TCP proxy")
	wantThrough(t, append(args, "--connect-to", broker+"="+listen), program.ExitOK, "\nOK.\n")

	p.edit(t, "listeners:", "any_list_offsets_version: false\nlisteners:")
	wantThrough(t, args, program.ExitCannotTell, "NOT CHECKED: whether the addresses are a gateway's", "\nNo problem found, but the gateway is not verified.\n")
	wantThrough(t, append(args, "--json"), program.ExitCannotTell, `"ok": false`, `"problems": []`, "\"not_checked\": [\n")
}

func TestThroughIdentifiesNodesWithoutPartitions(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	cluster := simWithUsers(t, sim.Kafka41)
	admin, app := plainProperties(t, "admin", "p"), plainProperties(t, "app", "p")
	g := startVerified(t, t.TempDir(), cluster, fmt.Sprintf("command_config: %q", admin), rangeOfThree, "")
	// as runs the check with the port of node 2 leading to a node.
	as := func(client string, node int) []string {
		return g.withFile("--client-config", client, "-t", "orders", "--connect-to", g.at(3)+"="+g.at(1+node))
	}
	lead := func(leaders ...int32) {
		for i, leader := range leaders {
			stand.Must(t, cluster.MoveLeader("orders", int32(i), leader))
		}
	}
	wrong := "PROBLEM: node 2 (" + g.at(3) + "): the address leads to another node"

	lead(0, 1, 1) // Node 2 is the only one that leads nothing.
	wantThrough(t, as(app, 2), program.ExitOK)
	wantThrough(t, as(app, 1), program.ExitIncomplete, wrong)

	lead(0, 0, 0) // Nodes 1 and 2 look the same to app.
	wantThrough(t, as(app, 1), program.ExitCannotTell, "NOT CHECKED: node 1 (", "node 2 (", "could lead to another node")
	wantThrough(t, as(admin, 1), program.ExitIncomplete, wrong)
	wantThrough(t, as(admin, 2), program.ExitOK)
}

// Each node is asked for the id of the only topic, but not for all its partitions.
func TestThroughOneLargeTopic(t *testing.T) {
	t.Parallel()
	topic := sim.Topic{Name: "large", Records: sim.NoRecords}
	for range 1001 {
		topic.Partitions = append(topic.Partitions, threeEpochs(30, 60, 49)[0].Partitions[0])
	}
	cluster := tieredSim(t, sim.Options{Topics: []sim.Topic{topic}})
	wantThrough(t, startVerified(t, t.TempDir(), cluster, "", rangeOfThree, "").withFile(), program.ExitOK, "1001 right")
	if n := cluster.RequestsOf(kmsg.DescribeTopicPartitions); n != 3 {
		t.Errorf("%d requests of DescribeTopicPartitions, want one for each node", n)
	}
}

// All simulated clusters have the same cluster id.
func TestThroughComparesTopicIDs(t *testing.T) {
	t.Parallel()
	cluster := tieredSim(t, sim.Options{})
	for name, c := range map[string]struct {
		topics []sim.Topic
		want   string
	}{
		"same names":  {nil, "its topic clicks has another topic id"},
		"other names": {[]sim.Topic{{Name: "a", Partitions: threeEpochs(30, 60, 49)[0].Partitions}}, "it has the topic a, which the brokers lack"},
		"no topics":   {[]sim.Topic{}, "it lacks the brokers' topic clicks"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startVerified(t, t.TempDir(), tieredSim(t, sim.Options{Topics: c.topics}), "", rangeOfThree, "")
			wantThrough(t, g.withBrokers(cluster), program.ExitIncomplete, "leads to another cluster with the same cluster id: "+c.want)
		})
	}
	t.Run("one port", func(t *testing.T) {
		t.Parallel()
		g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree, "")
		twin := startVerified(t, t.TempDir(), tieredSim(t, sim.Options{}), "", rangeOfThree, "")
		wantThrough(t, g.withFile("--connect-to", g.at(3)+"="+twin.at(3)), program.ExitIncomplete, "PROBLEM: node 2 (", "another cluster with the same cluster id")
	})
}

// All partitions of orders have uploads, so their -6 is right without the gateway's own login.
func TestThroughTestsTheGatewaysLogin(t *testing.T) {
	t.Parallel()
	for version, withoutLogin := range map[sim.Version]int{sim.Kafka41: program.ExitIncomplete, sim.Kafka43: program.ExitOK} {
		t.Run(version.String(), func(t *testing.T) {
			t.Parallel()
			cluster := simWithUsers(t, version)
			refuseWrongPassword(cluster)
			right := plainProperties(t, "admin", "p")
			start := func(upstream string) (g verified, args []string) {
				first, at := reservePorts(t, 7)
				g = verified{launchProcess(t, t.TempDir(), at(6), fmt.Sprintf("upstream: {bootstrap_servers: [%q], %s}\n"+
					`listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.1:%d-%d", advertised_host: 127.0.0.1}]`,
					cluster.Addresses()[0], upstream, at(0), first+1, first+3)), at}
				fixture.Await(t, "the ports", func() bool { return accepts(at(0)) && accepts(at(6)) })
				return g, g.withBrokers(cluster, "--command-config", right, "-t", "orders")
			}

			good, args := start(fmt.Sprintf("command_config: %q", right))
			if text := wantThrough(t, good.withFile("-t", "orders"), program.ExitOK); strings.Contains(text, "own login was not") || strings.Contains(text, "own login and") {
				t.Errorf("the login is untested:\n%s", text)
			}
			wantThrough(t, args, program.ExitOK, "not tested", "name it with --admin")

			wrong := plainProperties(t, "admin", "wrong")
			bad, args := start(fmt.Sprintf("command_config: %q", wrong))
			wantThrough(t, append(args, "--admin", bad.at(6)), program.ExitIncomplete, "the brokers refuse the running gateway's own login")
			wantThrough(t, append(args, "--admin", good.at(6)), program.ExitOK, "not tested", "it belongs to another tiergate")
			wantThrough(t, append(args, "--admin", bad.at(5)), program.ExitOK, "not tested", "connection refused")
			bad.edit(t, wrong, right) // The gateway is not reloaded.
			wantThrough(t, bad.withFile("-t", "orders"), program.ExitIncomplete, "the brokers refuse the running gateway's own login")

			none, args := start("")
			wantThrough(t, append(args, "--admin", none.at(6)), withoutLogin, "has no login of its own")
		})
	}
}

// refuseWrongPassword makes the cluster respond as a broker does. kfake would only close the connection.
func refuseWrongPassword(cluster *sim.Cluster) {
	cluster.Kfake().ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.Kfake().KeepControl()
		if !bytes.HasSuffix(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes, []byte("wrong")) {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
		return resp, nil, true
	})
}

func accepts(address string) bool {
	conn, err := net.Dial("tcp", address)
	return err == nil && conn.Close() == nil
}

func TestThroughNamesTheProxyProtocol(t *testing.T) {
	t.Parallel()
	cluster := tieredSim(t, sim.Options{})
	dir := fixture.CertificateFolder(t, issue(t, newAuthority(t, "ca"), loopback("gate")))
	for dir, tls := range map[string]string{t.TempDir(): "", dir: ", tls: {cert_file: cert.pem, key_file: key.pem}"} {
		g := startVerified(t, dir, cluster, "", rangeOfThree+tls+", proxy_protocol: required", "")
		wantThrough(t, g.withFile(), program.ExitIncomplete, `listener "clients" has proxy_protocol: required`, "connect through the load balancer")
		wantThrough(t, g.withBrokers(cluster), program.ExitIncomplete, "a listener with proxy_protocol: required also closes")
	}
	g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree+", proxy_protocol: optional", "")
	wantThrough(t, g.withFile(), program.ExitOK)
}
