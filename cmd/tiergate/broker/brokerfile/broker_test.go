// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tiergate/loadtest/rig/authority"
)

func write(t *testing.T, name, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func issued(t *testing.T, ca *authority.Authority, leaf authority.Leaf) string {
	t.Helper()
	pair, err := ca.Issue(leaf)
	if err != nil {
		t.Fatal(err)
	}
	return write(t, "pair.pem", string(pair.Keystore()))
}

func TestReadBroker(t *testing.T) {
	ca, _ := authority.New("brokers")
	t.Setenv("REBUILD_TEST_PASSWORD", "from the environment")
	files := strings.NewReplacer(
		"KEYS", issued(t, ca, authority.Leaf{Name: "kafka-3"}), "TRUST", write(t, "ca.pem", string(ca.PEM())),
		"FORMATTED", filepath.Dir(write(t, "meta.properties", "broker.id=1004\n")),
		"FIRST", filepath.Dir(write(t, "meta.properties", "cluster.id=a\n")), "SECOND", filepath.Dir(write(t, "meta.properties", "cluster.id=b\n")),
	)
	jaas := write(t, "jaas.conf", `/* a; { comment */
KafkaClient { a.PlainLoginModule required username="client" password="x"; };
KafkaServer {
  a.PlainLoginModule required username="plain" password="a;}//b" user_x="y"; // another
  a.ScramLoginModule required
     username = "scram" password="z";
};
inner.KafkaServer { a.PlainLoginModule required username="inner" password="i"; };`)
	t.Setenv("KAFKA_OPTS", "-Xmx1g -Djava.security.auth.login.config=file:"+jaas)
	const sasl = "node.id=3\nlisteners=SASL_PLAINTEXT://h:1\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\nsasl.mechanism.inter.broker.protocol="
	for _, c := range []struct{ file, want string }{
		{"node.id=3\nlisteners=PLAINTEXT://[::1]:1", "3 PLAINTEXT [::1]:1"},
		{"log.dirs=/none,FORMATTED\nlisteners=PLAINTEXT://h:1", "1004 PLAINTEXT h:1"},
		{sasl + "PLAIN", "3 SASL_PLAINTEXT h:1 plain a;}//b"},
		{sasl + "SCRAM-SHA-512", "3 SASL_PLAINTEXT h:1 scram z"},
		{"node.id=3\nlisteners=INNER://h:1\ninter.broker.listener.name=inner\nlistener.security.protocol.map=INNER:SASL_PLAINTEXT\n" +
			"sasl.mechanism.inter.broker.protocol=PLAIN", "3 INNER h:1 inner i"},
		{
			`node.id = 3
config.providers=env
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
listeners=OUTER://:9092,REPLICATION-9091://:9091
advertised.listeners=OUTER://outer:9092, REPLICATION-9091://inner:9091
listener.security.protocol.map=OUTER:SSL,REPLICATION-9091:SASL_SSL
inter.broker.listener.name=REPLICATION-9091
ssl.keystore.location=/none
ssl.truststore.location=TRUST
listener.name.replication-9091.ssl.keystore.location=KEYS
listener.name.replication-9091.ssl.endpoint.identification.algorithm=
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256
listener.name.replication-9091.scram-sha-256.sasl.jaas.config=a.ScramLoginModule required username="u" password="${env:REBUILD_TEST_PASSWORD}";`,
			"3 REPLICATION-9091 inner:9091 kafka-3 true u from the environment",
		},
		{"", "node.id is missing"},
		{"node.id=three", `invalid node.id "three"`},
		{"node.id=3\nlog.dir=FORMATTED", "belongs to node 1004"},
		{"log.dirs=FIRST,SECOND", `belongs to the cluster "b", but another log directory belongs to "a"`},
		{"node.id=3\nlog.dirs=/none,data", `log.dirs has the relative path "data", and the broker's working directory is unknown`},
		{"node.id=3\nprocess.roles=controller", "this node is not a broker"},
		{"node.id=3\nremote.log.storage.system.enable=false", "want the file of a broker with tiered storage"},
		{"node.id=3\ninter.broker.listener.name=X", `no protocol for the inter-broker listener "X"`},
		{"node.id=3\ninter.broker.listener.name=SSL\nssl.keystore.location=/none", "The --tls flags can replace"},
		{sasl + "OAUTHBEARER", "no section KafkaServer with a login module for OAUTHBEARER"},
	} {
		o := &Source{File: write(t, "server.properties", "log.dir=/none\nremote.log.storage.system.enable=true\n"+files.Replace(c.file))}
		b, err := o.Read(func(note string) { t.Error(note) })
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s\ngot %v, want %q", c.file, err, c.want)
			}
			continue
		}
		got := fmt.Sprint(b.ID, " ", b.Listener, " ", b.Address)
		if b.TLS != nil {
			got += fmt.Sprint(" ", b.TLS.Certificate.Leaf.Subject.CommonName, " ", b.TLS.AnyHost)
		}
		if s := b.Client.SASL; s != nil {
			password, _ := s.Password()
			got += " " + s.Username + " " + password
		}
		if got != c.want {
			t.Errorf("%s\ngot %q, want %q", c.file, got, c.want)
		}
	}
}
