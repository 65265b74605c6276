// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// Brokers use SASL_SSL with ACLs. tiergate terminates TLS, and its lookups have the rights of the
// follower's principal.
func TestSASLOverTLS(t *testing.T) {
	stand.Tier(t, stand.CI)
	dir := t.TempDir()
	ca, keystore, password := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "broker.pem"), filepath.Join(dir, "password")
	issuer, err := authority.New("brokers")
	stand.Must(t, err)
	pair, err := issuer.Issue(authority.Leaf{Name: "broker", Hosts: []string{"127.0.0.1"}})
	if err == nil {
		err = errors.Join(authority.Write(ca, issuer.PEM()), authority.Write(keystore, pair.Keystore()), os.WriteFile(password, []byte("tiergate-secret"), 0o600))
	}
	stand.Must(t, err)
	properties := security.AuthorizerProperties()
	maps.Copy(properties, security.TLSProperties(replication.Listener, keystore, ca, security.ClientCertificatesNone))
	properties["sasl.mechanism.inter.broker.protocol"] = "PLAIN"
	properties["listener.name.replication.sasl.enabled.mechanisms"] = "PLAIN"
	properties["listener.name.replication.plain.sasl.jaas.config"] = `org.apache.kafka.common.security.plain.PlainLoginModule required ` +
		`username="broker" password="broker-secret" user_broker="broker-secret" user_tiergate="tiergate-secret";`
	c := launch(t, replication.Options{
		Version: kafka.Kafka41, Mode: replication.Always, Protocol: "SASL_SSL", Properties: properties,
		UpstreamYAML: fmt.Sprintf("tls: {ca_file: %q}, sasl: {mechanism: PLAIN, username: tiergate, password_file: %q}", ca, password),
		ListenerYAML: fmt.Sprintf("tls: {cert_file: %[1]q, key_file: %[1]q}", keystore),
	})
	// Kafka itself needs the first two: CLUSTER_ACTION to replicate, and DESCRIBE for ListOffsets.
	c.Must(security.AllowCluster(c.Ctx, c.Kafka(), "broker", kadm.OpClusterAction))
	c.Must(security.Allow(c.Ctx, c.Kafka(), "broker", "*", kadm.OpDescribe))
	c.Must(security.Allow(c.Ctx, c.Kafka(), "broker", "readable", kadm.OpRead, kadm.OpDescribeConfigs))
	c.Must(security.Allow(c.Ctx, c.Kafka(), "broker", "unreadable", kadm.OpDescribeConfigs))
	c.Must(security.Allow(c.Ctx, c.Kafka(), "broker", "no-config", kadm.OpRead))

	readable, unreadable, noConfig := c.partlyLocal("readable", 1), c.partlyLocal("unreadable", 1), c.partlyLocal("no-config", 1)
	for _, p := range []*partition{readable, unreadable, noConfig} {
		c.addFollower(p)
		c.fill(p, 10, smallBatch, smallRecord)
		c.awaitUploads(p)
	}
	c.rebuild(2, []*partition{readable})
	c.wantDecision(readable, 2, "skipped", 130)
	c.wantDecision(noConfig, 2, "config_denied", 40)
	c.wantLogged(1, noConfig, "grant DESCRIBE_CONFIGS")
	c.wantDecision(unreadable, 2, "denied", 40)
	for _, p := range []*partition{readable, unreadable, noConfig} {
		c.elect([]*partition{p}, 2)
		c.wantRecords(p)
	}
}
