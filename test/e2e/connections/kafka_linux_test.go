// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package connections

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/kafka"
	secure "tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

const (
	withTLS, withLogin = "SECURED", "LOGIN"
	user, password     = "alice", "secret"
	topic              = "records"
)

// cluster has two real brokers. Node 2 leads the partition of the topic that the tests write to.
type cluster struct {
	*kafka.Cluster
	caFile, keystore string
	clients          *tls.Config
	partition        int32
	// produce is a Produce request with acks=0 and one record.
	produce *kmsg.ProduceRequest
}

func TestNewConnectionsToKafka(t *testing.T) {
	stand.Tier(t, stand.Suite)
	c, all := newCluster(t), ways(t)
	for name, test := range map[string]func(*testing.T, way){
		"clients write and leave":           c.writeAndLeave,
		"scripts write one record each":     c.runScripts,
		"tiergate guesses the broker":       c.writeAtAGuessedBroker,
		"silent connections speak together": c.speakTogether,
		"the broker pauses":                 c.connectDuringAPause,
	} {
		for _, w := range all {
			t.Run(name+"/"+w.name, func(t *testing.T) { test(t, w) })
		}
	}
	t.Run("the broker is down", func(t *testing.T) { c.connectAfterACrash(t, all[1:]) })
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	ca, err := authority.New("test")
	must(t, err)
	pair, err := ca.Issue(authority.Leaf{Name: "kafka", Hosts: []string{"127.0.0.1"}})
	must(t, err)
	dir := t.TempDir()
	c := &cluster{
		caFile: filepath.Join(dir, "ca.pem"), keystore: filepath.Join(dir, "keystore.pem"),
		clients: &tls.Config{RootCAs: ca.Pool(), ServerName: "127.0.0.1", MinVersion: tls.VersionTLS13},
	}
	must(t, authority.Write(c.caFile, ca.PEM()))
	must(t, authority.Write(c.keystore, pair.Keystore()))

	properties := secure.TLSProperties(withTLS, c.keystore, c.caFile, secure.ClientCertificatesNone)
	maps.Copy(properties, secure.SASLProperties(withLogin, map[string]string{user: password}, 0))
	listeners := func() []kafka.Listener {
		return []kafka.Listener{{Name: withTLS, Protocol: "SSL"}, {Name: withLogin, Protocol: "SASL_PLAINTEXT"}}
	}
	c.Cluster = stand.Brokers(t, kafka.Options{Version: kafka.Kafka41, Properties: properties, HeapMiB: 768, Nodes: []kafka.NodeOptions{
		{NodeID: 1, Listeners: listeners()}, {NodeID: 2, Role: kafka.RoleBroker, Listeners: listeners()},
	}})
	must(t, secure.AddScramUser(t.Context(), c.Cluster, user, password))
	must(t, c.CreateTopic(t.Context(), topic, 2, 1, nil))
	topics, err := c.Admin().ListTopics(t.Context(), topic)
	must(t, err)
	if topics[topic].Partitions[1].Leader == 2 {
		c.partition = 1
	}
	c.produce = &kmsg.ProduceRequest{Version: 7, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: c.partition, Records: c.firstBatch(t)}},
	}}}
	return c
}

// firstBatch writes one record, and returns its batch as the broker stores it.
func (c *cluster) firstBatch(t *testing.T) []byte {
	t.Helper()
	client, err := c.Client(kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxVersions(kversion.V2_6_0()))
	must(t, err)
	defer client.Close()
	must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: c.partition, Value: []byte("record")}).FirstErr())
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.PartitionMaxBytes = c.partition, 1<<20
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	fetched, err := fetch.RequestWith(t.Context(), client.Broker(2))
	must(t, err)
	return fetched.Topics[0].Partitions[0].RecordBatches
}

func (c *cluster) endOffset(t *testing.T) int64 {
	t.Helper()
	ends, err := c.ListOffsets(t.Context(), []string{topic}, []int32{c.partition}, -1)
	must(t, err)
	return ends[topic][c.partition].Offset
}

// count runs write, which sends so many records, and reports how many are stored.
func (c *cluster) count(t *testing.T, w way, what string, records int64, write func()) {
	t.Helper()
	before := c.endOffset(t)
	write()
	stored := func() int64 { return c.endOffset(t) - before }
	wait := 3 * time.Second
	if w.judged {
		wait = patience
	}
	ctx, cancel := context.WithTimeout(t.Context(), wait)
	defer cancel()
	for stored() < records && ctx.Err() == nil {
		time.Sleep(50 * time.Millisecond) //nolint:forbidigo // Lost records are a result here, and no failure.
	}
	t.Logf("%s: %d of %d records are stored", what, stored(), records)
	if w.judged && stored() != records {
		t.Error("want each record once")
	}
}

// tlsKeys returns the keys that give both sides of tiergate TLS.
func (c *cluster) tlsKeys() (upstream, listener string) {
	return fmt.Sprintf("tls: {ca_file: %q}", c.caFile), fmt.Sprintf("tls: {cert_file: %q}", c.keystore)
}

// secured returns the address for TLS clients of node 2. tiergate reaches the broker with TLS too.
func (c *cluster) secured(t *testing.T, w way) string {
	t.Helper()
	upstream, listener := c.tlsKeys()
	return w.to(t, c.Node(2).ListenerAddress(withTLS), upstream, listener)
}

func (c *cluster) writeAndLeave(t *testing.T, w way) {
	const clients = 20
	address, frame := c.secured(t, w), new(kmsg.RequestFormatter).AppendRequest(nil, c.produce, 1)
	for how, linger := range map[string]int{"a close": -1, "a reset": 0} {
		c.count(t, w, how, clients, func() {
			for range clients {
				conn, err := tls.Dial("tcp", address, c.clients)
				must(t, err)
				time.Sleep(150 * time.Millisecond) //nolint:forbidigo // The broker finishes the handshake of a direct client.
				_, err = conn.Write(frame)
				must(t, err)
				must(t, conn.NetConn().(*net.TCPConn).SetLinger(linger))
				must(t, conn.NetConn().Close())
			}
		})
	}
}

// writeAtAGuessedBroker has clients of node 2 at a tiergate that has just started, has no login, and knows only node 1.
func (c *cluster) writeAtAGuessedBroker(t *testing.T, w way) {
	const clients = 10
	for _, mechanism := range []sasl.Mechanism{
		plain.Auth{User: user, Pass: password}.AsMechanism(),
		scram.Auth{User: user, Pass: password}.AsSha256Mechanism(),
		oauth.Auth{Token: secure.UnsecuredToken(user)}.AsMechanism(),
	} {
		address := c.Node(2).ListenerAddress(withLogin)
		if w.binary != "" {
			_, address = w.toCluster(t, []string{c.Node(1).ListenerAddress(withLogin)}, "", "")
		}
		c.count(t, w, mechanism.Name(), clients, func() {
			for range clients {
				client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.SASL(mechanism), kgo.MaxVersions(kversion.V2_6_0()),
					kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
				must(t, err)
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				stand.AwaitTrue(t, ctx, "the record is sent", func() bool {
					_, err := client.SeedBrokers()[0].Request(ctx, c.produce)
					return err == nil
				})
				cancel()
				client.Close()
			}
		})
	}
}

func (c *cluster) speakTogether(t *testing.T, w way) {
	client := &rig{address: c.secured(t, w), clients: c.clients}
	conns := make([]net.Conn, 1800)
	for i := range conns {
		conn, err := client.connect(t.Context())
		must(t, err)
		defer conn.Close()
		must(t, conn.(*tls.Conn).HandshakeContext(t.Context()))
		conns[i] = conn
	}
	failed, took := together(len(conns), func(i int) error { return exchange(conns[i], time.Now().Add(patience)) })
	report(t, w, len(conns), failed, took)
}

func (c *cluster) connectDuringAPause(t *testing.T, w way) {
	const clients = 300
	client := &rig{address: w.to(t, c.Node(2).Address(), "", "")}
	pid := c.Node(2).PID()
	must(t, syscall.Kill(pid, syscall.SIGSTOP))
	var resumed atomic.Bool
	time.AfterFunc(4*time.Second, func() { resumed.Store(syscall.Kill(pid, syscall.SIGCONT) == nil) })
	failed, took := together(clients, func(int) error { return client.visit(t.Context(), patience) })
	stand.AwaitTrue(t, t.Context(), "the broker runs again", resumed.Load)
	report(t, w, clients, failed, took)
}

// connectAfterACrash has a burst at the port of a node that refuses connections. It leaves node 2 down.
func (c *cluster) connectAfterACrash(t *testing.T, all []way) {
	const clients = 1000
	addresses := make([]string, len(all))
	for i, w := range all {
		_, addresses[i] = w.toCluster(t, []string{c.Node(1).Address()}, "", "")
		must(t, (&rig{address: addresses[i]}).visit(t.Context(), patience))
	}
	c.Node(2).Kill()
	for i, w := range all {
		client := &rig{address: addresses[i]}
		var resets atomic.Int32
		_, took := together(clients, func(int) error {
			err := client.visit(t.Context(), patience)
			if errors.Is(err, syscall.ECONNRESET) {
				resets.Add(1)
			}
			return err
		})
		t.Logf("%s: %d of %d clients were reset, and the last one took %v", w.name, resets.Load(), clients, took)
		if w.judged && resets.Load() != clients {
			t.Error("want all clients reset")
		}
	}
}

func report(t *testing.T, w way, clients int, failed int32, took time.Duration) {
	t.Helper()
	t.Logf("%d of %d clients failed, and the last one took %v", failed, clients, took)
	if w.judged && failed > 0 {
		t.Error("want all clients served")
	}
}
