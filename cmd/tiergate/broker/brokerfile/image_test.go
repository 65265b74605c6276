// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tiergate/loadtest/rig/authority"
)

// TestApacheVariables uses a sample that TestDockerWrapper in test/e2e/prepare verifies with Kafka's own code.
func TestApacheVariables(t *testing.T) {
	var sample struct {
		Mounted               string
		Variables, Properties map[string]string
	}
	content, err := os.ReadFile("testdata/apache.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(content, &sample); err != nil {
		t.Fatal(err)
	}
	root := writeTree(t, map[string]string{"mnt/shared/config/server.properties": sample.Mounted})
	config, err := container{variables: sample.Variables, root: root}.apache()
	if err != nil || !maps.Equal(config.properties, sample.Properties) {
		t.Errorf("got %v and\n%q, want\n%q", err, config.properties, sample.Properties)
	}
}

func writeTree(t *testing.T, files map[string]string) (root string) {
	t.Helper()
	root = t.TempDir()
	for name, content := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(content, "ROOT", root)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// summary returns the notes of a source, and its broker or its error.
func summary(source Source) string {
	var text strings.Builder
	b, err := source.Read(func(note string) { fmt.Fprintln(&text, note) })
	if err != nil {
		return text.String() + err.Error()
	}
	fmt.Fprintf(&text, "node %d in %v", b.ID, b.LogDirs)
	if b.TLS != nil && b.TLS.Certificate != nil {
		fmt.Fprintf(&text, " as %s with %d CAs", b.TLS.Certificate.Leaf.Subject.CommonName, len(b.TLS.CAs))
	}
	if sasl := b.Client.SASL; sasl != nil {
		password, _ := sasl.Password()
		fmt.Fprintf(&text, " as %s/%s", sasl.Username, password)
	}
	return text.String() + "."
}

func newPair(t *testing.T) (*authority.Authority, authority.Pair) {
	t.Helper()
	ca, err := authority.New("brokers")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue(authority.Leaf{Name: "kafka-3"})
	if err != nil {
		t.Fatal(err)
	}
	return ca, pair
}

func TestImages(t *testing.T) {
	ca, pair := newPair(t)
	const (
		tiered  = "KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true "
		node3   = tiered + "KAFKA_NODE_ID=3 "
		withTLS = node3 + "KAFKA_LISTENERS=SSL://:9093 KAFKA_INTER_BROKER_LISTENER_NAME=SSL KAFKA_SSL_CLIENT_AUTH=required " +
			"KAFKA_SSL_KEYSTORE_FILENAME=keys.pem KAFKA_SSL_TRUSTSTORE_FILENAME=ca.pem "
		bitnami     = "KAFKA_CFG_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true KAFKA_CFG_NODE_ID=3 "
		bitnamiSASL = bitnami + "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN "
		chartFile   = "node.id=100\nlog.dir=/data\nremote.log.storage.system.enable=true\n"
	)
	stores := map[string]string{"etc/kafka/secrets/keys.pem": string(pair.Keystore()), "etc/kafka/secrets/ca.pem": string(ca.PEM())}
	for _, c := range []struct {
		name, variables string
		flags           Flags
		files           map[string]string
		want            string
	}{
		{name: "apache", variables: node3 + "KAFKA_LOG_DIRS=/a,/b", want: "node 3 in [/a /b]."},
		{name: "apache without variables", want: "give this container the variables and the mounts"},
		{name: "confluent", variables: node3, want: "node 3 in [ROOT/var/lib/kafka/data]."},
		{name: "confluent with stores", variables: withTLS, files: stores, want: "as kafka-3 with 1 CAs."},
		{
			name: "confluent without its credentials file", variables: withTLS + "KAFKA_SSL_KEY_CREDENTIALS=none", files: stores,
			want: "KAFKA_SSL_KEY_CREDENTIALS: ",
		},
		{name: "confluent with stores for clients only", variables: withTLS + "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT", want: "data]."},
		{name: "confluent with a computed id", variables: tiered + "HOSTNAME=kafka-3", want: "give --node-id with that index"},
		{
			name: "confluent with a computed id and a formatted volume", variables: tiered,
			files: map[string]string{"var/lib/kafka/data/meta.properties": "node.id=4"}, want: "will not know it on a new volume",
		},
		{name: "confluent with an offset", variables: tiered, flags: Flags{NodeID: new(int32(2)), NodeIDOffset: 100}, want: "node 102 in"},
		{name: "confluent with only an offset", variables: node3, flags: Flags{NodeIDOffset: 1}, want: "needs --node-id"},
		{name: "confluent with an override", variables: node3, flags: Flags{Override: []string{"log.dirs=/c"}}, want: "node 3 in [/c]."},
		{name: "bitnami", variables: bitnami, want: "node 3 in [ROOT/bitnami/kafka/data]."},
		{name: "bitnami with aliases", variables: bitnami + "KAFKA_NODE_ID=5 KAFKA_LOG_DIRS=/a", want: "node 5 in [/a]."},
		{name: "bitnami with a command", variables: bitnami + "KAFKA_NODE_ID_COMMAND=hostname", want: "node.id is missing"},
		{
			name: "bitnami with a password file", variables: bitnamiSASL + "KAFKA_INTER_BROKER_PASSWORD_FILE=ROOT/password",
			files: map[string]string{"password": "secret\n"}, want: "as user/secret.",
		},
		{
			name: "bitnami with a JAAS file", variables: bitnamiSASL, want: "as j/k.",
			files: map[string]string{
				"bitnami/kafka/config/kafka_jaas.conf": `KafkaServer { a.PlainLoginModule required username="j" password="k"; };`,
			},
		},
		{
			name: "bitnami with PEM", variables: bitnami + "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SSL KAFKA_TLS_TYPE=PEM",
			files: map[string]string{
				"bitnami/kafka/config/certs/kafka.keystore.pem":   string(pair.CertPEM),
				"bitnami/kafka/config/certs/kafka.keystore.key":   string(pair.KeyPEM),
				"bitnami/kafka/config/certs/kafka.truststore.pem": string(ca.PEM()),
			},
			want: "as kafka-3 with 1 CAs.",
		},
		{
			name: "bitnami with the file of its chart", variables: bitnami,
			files: map[string]string{"opt/bitnami/kafka/config/server.properties": chartFile}, want: "node 100 in [/data].",
		},
		{
			name: "bitnami with files that it copies", want: "as kafka-3 with 0 CAs.",
			files: map[string]string{
				"bitnami/kafka/config/keys.pem": string(pair.Keystore()),
				"bitnami/kafka/config/server.properties": chartFile +
					"inter.broker.listener.name=SSL\nssl.keystore.location=/opt/bitnami/kafka/config/keys.pem",
			},
		},
		{name: "redhat", want: `invalid --image "redhat": want apache, confluent or bitnami`},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := writeTree(t, c.files)
			for variable := range strings.FieldsSeq(c.variables) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, strings.ReplaceAll(value, "ROOT", root))
			}
			c.flags.Image = strings.Fields(c.name)[0]
			got := strings.ReplaceAll(summary(Source{Flags: c.flags, imageRoot: root}), root, "ROOT")
			if !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestCredentialsFiles(t *testing.T) {
	root := writeTree(t, map[string]string{"etc/kafka/secrets/password": "secret\n\n"})
	variables := map[string]string{
		"KAFKA_ADVERTISED_LISTENERS": "SASL_SSL://h:1", "KAFKA_SSL_KEYSTORE_PASSWORD": "replaced",
		"KAFKA_SSL_KEYSTORE_CREDENTIALS": "password", "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "password",
	}
	config, err := container{variables: variables, root: root}.confluent()
	// Without KAFKA_SSL_CLIENT_AUTH, the image ignores the variables of the trust store.
	if p := config.properties; err != nil || p["ssl.keystore.password"] != "secret" || p["ssl.truststore.password"] != "" {
		t.Errorf("got %v and %q", err, p)
	}
}

func TestCheckCluster(t *testing.T) {
	const id = "MkU3OEVBNTcwNTJENDM2Qg"
	for _, c := range []struct {
		broker Broker
		isOurs bool
	}{
		{Broker{}, true},
		{Broker{configuredCluster: "MkU3OEVBNTcwNTJENDM2Qk"}, true}, // the same UUID, as many examples spell it
		{Broker{configuredCluster: "5L6g3nShT-eMCtK--X86sw"}, false},
		{Broker{configuredCluster: "another", ClusterID: id}, true},
		{Broker{configuredCluster: id, ClusterID: "another"}, false},
	} {
		if err := c.broker.CheckCluster(id); (err == nil) != c.isOurs {
			t.Errorf("%q and %q: %v", c.broker.configuredCluster, c.broker.ClusterID, err)
		}
	}
}
