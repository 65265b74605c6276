// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

func wipedDisk(l *unprivilegedLab) { wiped(l, func() { l.Must(l.WipeDisk(l.Ctx, 2)) }, func() {}) }

// secured gives the brokers an inter-broker listener with TLS and ACLs. tiergate has only the broker's file.
func secured(protocol string) func(*unprivilegedLab, *kafka.Options) {
	return func(l *unprivilegedLab, o *kafka.Options) {
		ca, err := authority.New("brokers")
		l.Must(err)
		pair, err := ca.Issue(authority.Leaf{Name: "broker", Hosts: []string{"127.0.0.1"}})
		l.Must(err)
		const prefix = "listener.name.inner."
		l.listener = "INNER"
		maps.Copy(o.Properties, map[string]string{
			"inter.broker.listener.name": l.listener,
			"authorizer.class.name":      "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS;User:broker;User:CN=broker",
			prefix + "ssl.keystore.type": "PEM", prefix + "ssl.keystore.location": l.file("broker.pem", pair.Keystore()),
			prefix + "ssl.truststore.type": "PEM", prefix + "ssl.truststore.location": l.file("ca.pem", ca.PEM()),
		})
		if protocol == "SSL" {
			o.Properties[prefix+"ssl.client.auth"] = "required"
		} else {
			o.Properties["sasl.mechanism.inter.broker.protocol"], o.Properties[prefix+"sasl.enabled.mechanisms"] = "PLAIN", "PLAIN"
			o.Properties[prefix+"plain.sasl.jaas.config"] = `org.apache.kafka.common.security.plain.PlainLoginModule required ` +
				`username="broker" password="of the lab" user_broker="of the lab" user_guest="of the lab";`
		}
		for i := range o.Nodes {
			o.Nodes[i].Listeners = []kafka.Listener{{Name: l.listener, Protocol: protocol}}
		}
	}
}

func TestSecuredListeners(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Run("SSL", func(t *testing.T) { wipedDisk(launch(t, kafka.Kafka41, 2, secured("SSL"))) })
	t.Run("SASL_SSL", func(t *testing.T) {
		l := launch(t, kafka.Kafka41, 2, secured("SASL_SSL"))
		wiped(l, func() {
			l.Must(l.WipeDisk(l.Ctx, 2))
			guest := l.startPrepare(2, "--sasl-mechanism", "PLAIN", "--sasl-username", "guest", "--sasl-password-file", l.file("password", []byte("of the lab")))
			if out := guest.wait(1); !strings.Contains(out, "lacks DESCRIBE") {
				t.Error("a principal without rights is not told so")
			}
		}, func() {})
	})
}

func TestBehindServe(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := newLab(t)
	c, err := replication.Launch(l.Ctx, replication.Options{Version: kafka.Kafka41, Binary: stand.Binary(), Mode: replication.Always, Properties: properties(2)})
	l.Must(err)
	l.listener = replication.Listener
	l.use(c)
	wipedDisk(l)
}

// aiven replaces the storage by Aiven's plug-in, with its file system backend and encryption.
func aiven(l *unprivilegedLab, o *kafka.Options) {
	jars := filepath.Join(l.dir, "aiven")
	l.remote = filepath.Join(l.dir, "remote")
	l.Must(cmp.Or(os.Mkdir(jars, 0o755), os.Mkdir(l.remote, 0o755)))
	// Its POMs list Kafka and test libraries too.
	unwanted := regexp.MustCompile(`^(junit|assertj|testcontainers|kafka|slf4j|scala|docker|log4j)`)
	for _, part := range []string{"core", "storage-filesystem"} {
		dir, err := kafka.FetchLibrary(l.Ctx, "aiven-"+part, "io.aiven", "tiered-storage-for-apache-kafka-"+part, "1.0.0", slog.New(slog.DiscardHandler))
		l.Must(err)
		found, _ := filepath.Glob(dir + "/lib/*.jar")
		for _, jar := range found {
			if !unwanted.MatchString(filepath.Base(jar)) {
				_ = os.Symlink(jar, filepath.Join(jars, filepath.Base(jar))) // both parts have some
			}
		}
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	l.Must(err)
	private, _ := x509.MarshalPKCS8PrivateKey(key)
	public, _ := x509.MarshalPKIXPublicKey(key.Public())
	maps.Copy(o.Properties, map[string]string{
		"remote.log.storage.manager.class.name": "io.aiven.kafka.tieredstorage.RemoteStorageManager", "remote.log.storage.manager.class.path": jars + "/*",
		"rsm.config.storage.backend.class": "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage",
		"rsm.config.storage.root":          l.remote, "rsm.config.chunk.size": "1024",
		"rsm.config.encryption.enabled": "true", "rsm.config.encryption.key.pair.id": "one", "rsm.config.encryption.key.pairs": "one",
		"rsm.config.encryption.key.pairs.one.private.key.file": l.file("private.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})),
		"rsm.config.encryption.key.pairs.one.public.key.file":  l.file("public.pem", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})),
	})
}

func TestAiven(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka41, 3, aiven)
	stand.Stage(l, "wiped", wipedDisk)
	stand.Stage(l, "all replicas are lost", func(l *unprivilegedLab) { allLost(l, 2, 3) })
}
