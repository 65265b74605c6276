// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuildlab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// Security is the protocol of the inter-broker listener.
type Security string

const (
	// Plaintext is the default.
	Plaintext Security = ""
	// SASLSSL is PLAIN with ACLs, and one certificate with the names of all brokers. The password
	// comes from a config provider.
	SASLSSL Security = "SASL_SSL"
	// MutualTLS has ACLs, and a certificate for each broker with its own name only, so tiergate needs
	// the issuer. The brokers' clients of the remote log metadata use this listener too.
	MutualTLS Security = "SSL"
)

// prefix is that of the inter-broker listener's properties.
const prefix = "listener.name.replication."

// KeyStore is the property with a node's key for the inter-broker listener.
const KeyStore = prefix + "ssl.keystore.location"

// File returns the path of one of the lab's files: ca.pem, or the key store kafka-NODE.pem.
func (l *Lab) File(name string) string { return filepath.Join(l.dir, name) }

// WriteKey writes or replaces the key store NAME.pem, with a certificate for the address of a node.
func (l *Lab) WriteKey(name string, node int32, lifetime time.Duration) (file string, _ error) {
	pair, err := l.ca.Issue(authority.Leaf{Name: name, Hosts: []string{l.ip(node)}, NotAfter: time.Now().Add(lifetime)})
	file = l.File(name + ".pem")
	if err == nil {
		err = authority.Write(file, pair.Keystore())
	}
	return file, err
}

// Configure sets a dynamic config of a node. Setting KeyStore to what it is reloads that file.
func (l *Lab) Configure(ctx context.Context, node int32, name, value string) error {
	return cluster.SetBrokerConfig(ctx, l.Admin(), name, value, node)
}

// secure writes the certificates, and adds the properties of the listener.
func (l *Lab) secure(options *kafka.Options) error {
	security := l.options.Security
	if security == Plaintext {
		return nil
	}
	var errs []error
	write := func(name string, content []byte) string {
		file := filepath.Join(l.dir, name)
		errs = append(errs, os.WriteFile(file, content, 0o600))
		return file
	}
	ca, err := authority.New("brokers")
	if err != nil {
		return err
	}
	l.ca = ca
	all, trusted := options.Properties, write("ca.pem", ca.PEM())
	all["authorizer.class.name"], all["super.users"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "User:ANONYMOUS;User:broker"
	var everyHost []string
	for _, n := range options.Nodes {
		everyHost = append(everyHost, n.Host)
	}
	for _, n := range options.Nodes {
		leaf, prefixes := authority.Leaf{Name: fmt.Sprintf("kafka-%d", n.NodeID), Hosts: everyHost}, []string{prefix}
		if security == MutualTLS {
			leaf.Hosts, prefixes = []string{n.Host}, append(prefixes, "rlmm.config.remote.log.metadata.common.client.")
			all["super.users"] += ";User:CN=" + leaf.Name
		}
		pair, err := ca.Issue(leaf)
		if err != nil {
			return err
		}
		for _, prefix := range prefixes {
			n.Properties[prefix+"ssl.keystore.type"], n.Properties[prefix+"ssl.keystore.location"] = "PEM", write(leaf.Name+".pem", pair.Keystore())
			n.Properties[prefix+"ssl.truststore.type"], n.Properties[prefix+"ssl.truststore.location"] = "PEM", trusted
		}
	}
	if security == MutualTLS {
		issuer, err := ca.Issue(authority.Leaf{Name: "issuer", CA: true})
		if err != nil {
			return err
		}
		l.Flags = []string{"--issuer-cert", write("issuer.pem", issuer.Keystore())}
		all[prefix+"ssl.client.auth"], all["remote.log.metadata.manager.listener.name"] = "required", "REPLICATION"
		return errors.Join(errs...)
	}
	password := "${file:" + write("secrets.properties", []byte("password=of the lab\n")) + ":password}"
	all["config.providers"], all["config.providers.file.class"] = "file", "org.apache.kafka.common.config.provider.FileConfigProvider"
	all["sasl.mechanism.inter.broker.protocol"], all[prefix+"sasl.enabled.mechanisms"] = "PLAIN", "PLAIN"
	all[prefix+"plain.sasl.jaas.config"] = fmt.Sprintf(
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="broker" password=%q user_broker=%[1]q user_guest=%[1]q;`, password)
	return errors.Join(errs...)
}
