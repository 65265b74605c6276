// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/upstream/login"
)

// Broker is the broker of this machine.
type Broker struct {
	ID      int32
	LogDirs []string
	// ClusterID is that of its log folders; empty if they are not formatted, or cannot be read.
	ClusterID string
	// File is its server.properties. Without one, Listener, Address and Properties are empty.
	File string
	// Listener is the name of the inter-broker listener, and Address where it is advertised.
	Listener, Address string
	// Properties are the values of the file.
	Properties map[string]string
	// TLS is how the broker connects to leaders; nil: plaintext.
	TLS *login.TLS
	// Client is how tiergate's own client connects.
	Client login.Login
}

// properties are those of a broker. Source of keys and defaults: KafkaConfig, and the classes that it merges.
type properties map[string]string

func (p properties) get(key string) string { return strings.TrimSpace(p[key]) }

// readBroker reads the broker's file. flags is the login of the command line. jaasFile returns the
// JAAS file of the broker that runs on the log folders, or "".
func readBroker(o *Source, flags login.Login, jaasFile func(logDirs []string) string) (*Broker, error) {
	b := &Broker{ID: -1, LogDirs: o.LogDir, File: o.File, TLS: flags.TLS, Client: flags}
	if o.NodeID != nil {
		b.ID = *o.NodeID
	}
	if o.File == "" {
		return b, b.readLogDirs()
	}
	p, err := login.ReadProperties(o.File)
	if err != nil {
		return nil, err
	}
	b.Properties = p
	if err = b.take(p); err == nil {
		err = b.readLogDirs()
	}
	if err == nil && b.ID < 0 {
		err = errors.New("node.id is missing: is this the file of a broker? Otherwise give --node-id")
	}
	if err == nil {
		err = b.takeLogin(p, o, func() string { return cmp.Or(o.JAASFile, jaasFile(b.LogDirs)) })
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.File, err)
	}
	return b, nil
}

func (b *Broker) take(p properties) error {
	if id := cmp.Or(p.get("node.id"), p.get("broker.id"), "-1"); b.ID < 0 {
		n, err := strconv.ParseInt(id, 10, 32)
		if err != nil {
			return fmt.Errorf("invalid node.id %q: want a number, or give --node-id", id)
		}
		b.ID = int32(n)
	}
	if roles := p.get("process.roles"); roles != "" && !slices.Contains(parse.List(roles), "broker") {
		return fmt.Errorf("process.roles is %q: this node is not a broker, and has no replicas", roles)
	}
	if !strings.EqualFold(p.get("remote.log.storage.system.enable"), "true") {
		return errors.New("remote.log.storage.system.enable is not true: want the file of a broker with tiered storage. " +
			"If it gets that with --override, give --node-id, --log-dir and -b in place of the file")
	}
	if len(b.LogDirs) == 0 {
		b.LogDirs = parse.List(cmp.Or(p.get("log.dirs"), p.get("log.dir"), "/tmp/kafka-logs"))
	}
	b.Listener = strings.ToUpper(cmp.Or(p.get("inter.broker.listener.name"), p.get("security.inter.broker.protocol"), "PLAINTEXT"))
	b.Address = p.addressOf(b.Listener)
	return nil
}

// addressOf returns where a listener is advertised, or "".
func (p properties) addressOf(listener string) string {
	for _, entry := range parse.List(cmp.Or(p.get("advertised.listeners"), p.get("listeners"), "PLAINTEXT://:9092")) {
		name, address, _ := strings.Cut(entry, "://")
		host, port, err := net.SplitHostPort(address)
		if err != nil || !strings.EqualFold(name, listener) {
			continue
		}
		if host == "" {
			host, _ = os.Hostname() // as the broker does
		}
		return net.JoinHostPort(cmp.Or(host, "localhost"), port)
	}
	return ""
}

// readLogDirs compares the broker with what its formatted log folders say.
func (b *Broker) readLogDirs() error {
	for _, dir := range b.LogDirs {
		file := filepath.Join(dir, "meta.properties")
		meta, err := login.ReadProperties(file)
		if err != nil {
			continue // wiped, or for another user
		}
		b.ClusterID = cmp.Or(b.ClusterID, meta["cluster.id"])
		id, err := strconv.ParseInt(cmp.Or(meta["node.id"], meta["broker.id"]), 10, 32)
		switch {
		case err != nil:
		case b.ID < 0:
			b.ID = int32(id) // with ZooKeeper, a broker can generate its id
		case b.ID != int32(id):
			return fmt.Errorf("the node id is %d, but %s belongs to node %d", b.ID, file, id)
		}
	}
	return nil
}

// takeLogin fills in the TLS and SASL that the flags do not give.
func (b *Broker) takeLogin(p properties, o *Source, jaasFile func() string) error {
	protocol, err := p.protocolOf(b.Listener)
	if err != nil {
		return err
	}
	client := p.forListener(b.Listener)
	if strings.HasSuffix(protocol, "SSL") {
		client["security.protocol"] = "SSL"
		// The broker's sessions keep its own key, also if tiergate's client has another.
		switch own, err := login.FromMap(client.without("sasl.")); {
		case err == nil:
			b.TLS, b.Client.TLS = own.TLS, cmp.Or(b.Client.TLS, own.TLS)
		case b.TLS == nil:
			return fmt.Errorf("listener %s: %w\nIf the path is in the broker's container, add --broker-pid PID. The --tls flags can replace these settings", b.Listener, err)
		}
	}
	if !strings.HasPrefix(protocol, "SASL") || b.Client.SASL != nil || o.Login.CommandConfig != "" {
		return nil
	}
	mechanism := cmp.Or(p.get("sasl.mechanism.inter.broker.protocol"), "GSSAPI")
	maps.Copy(client, client.below(strings.ToLower(mechanism)+"."))
	client["security.protocol"], client["sasl.mechanism"] = "SASL_PLAINTEXT", mechanism
	// A broker ignores this key without its prefixes (JaasContext.loadServerContext).
	key := "listener.name." + strings.ToLower(b.Listener+"."+mechanism) + ".sasl.jaas.config"
	if client["sasl.jaas.config"] = p.get(key); p.get(key) == "" {
		file := jaasFile()
		if file == "" {
			return fmt.Errorf("%s is missing, so the broker has a JAAS file: give it with --jaas-file, or use the --sasl flags or --command-config", key)
		}
		if client["sasl.jaas.config"], err = readJAAS(file, b.Listener, mechanism); err != nil {
			return err
		}
	}
	own, err := login.FromMap(client.without("ssl."))
	if err != nil {
		return fmt.Errorf("listener %s: %w\nThe --sasl flags or --command-config can replace these settings", b.Listener, err)
	}
	b.Client.SASL = own.SASL
	return nil
}

func (p properties) protocolOf(listener string) (string, error) {
	protocol := listener
	for _, entry := range parse.List(p.get("listener.security.protocol.map")) {
		if name, value, _ := strings.Cut(entry, ":"); strings.EqualFold(strings.TrimSpace(name), listener) {
			protocol = strings.ToUpper(strings.TrimSpace(value))
		}
	}
	if !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return "", fmt.Errorf("listener.security.protocol.map has no protocol for the inter-broker listener %q", listener)
	}
	return protocol, nil
}

// forListener returns the properties, of which those with a listener's prefix replace the others.
func (p properties) forListener(name string) properties {
	all := maps.Clone(p)
	maps.Copy(all, p.below("listener.name."+strings.ToLower(name)+"."))
	return all
}

// below returns the properties with a prefix, without it.
func (p properties) below(prefix string) properties {
	found := properties{}
	for key, value := range p {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			found[rest] = value
		}
	}
	return found
}

func (p properties) without(prefix string) properties {
	rest := maps.Clone(p)
	maps.DeleteFunc(rest, func(key, _ string) bool { return strings.HasPrefix(key, prefix) })
	return rest
}
