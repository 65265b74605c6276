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
	ID int32
	// LogDirs are absolute paths.
	LogDirs []string
	// ClusterID is that of its log folders; empty if they are not formatted, or cannot be read.
	ClusterID string
	// File is its server.properties. Without one, Listener, Address and Properties are empty.
	File string
	// Listener is the name of the inter-broker listener, and Address where it is advertised.
	Listener, Address string
	// Properties are the values of the file, with the overrides.
	Properties map[string]string
	// TLS is how the broker connects to leaders; nil: plaintext.
	TLS *login.TLS
	// Client is how tiergate's own client connects.
	Client login.Login
	// Names say where the parts of Client are from, for errors.
	Names login.Names

	reader *reader
}

// properties are those of a broker. Source of keys and defaults: KafkaConfig, and the classes that it merges.
type properties map[string]string

func (p properties) get(key string) string { return strings.TrimSpace(p[key]) }

func (p properties) nodeID() string { return cmp.Or(p.get("node.id"), p.get("broker.id")) }

func (b *Broker) take(s settings) error {
	const tiering, listener, protocol = "remote.log.storage.system.enable", "inter.broker.listener.name", "security.inter.broker.protocol"
	if err := s.fault(tiering, listener, protocol, "listener.security.protocol.map", "process.roles"); err != nil {
		return fmt.Errorf("%w\n--override KEY=VALUE can replace it", err)
	}
	if id := cmp.Or(s.nodeID(), "-1"); b.ID < 0 {
		n, err := strconv.ParseInt(id, 10, 32)
		if fault := s.fault("node.id", "broker.id"); err != nil && fault != nil {
			return fmt.Errorf("%w\n--node-id can replace it", fault)
		} else if err != nil {
			return fmt.Errorf("invalid node.id %q: want a number, or give --node-id", id)
		}
		b.ID = int32(n)
	}
	if roles := s.get("process.roles"); roles != "" && !slices.Contains(parse.List(roles), "broker") {
		return fmt.Errorf("process.roles is %q: this node is not a broker, and has no replicas", roles)
	}
	if !strings.EqualFold(s.get(tiering), "true") {
		return errors.New(tiering + " is not true: want the file of a broker with tiered storage. " +
			"If it gets that with --override, give tiergate the same --override")
	}
	b.Listener = strings.ToUpper(cmp.Or(s.get(listener), s.get(protocol), "PLAINTEXT"))
	if b.Address = s.addressOf(b.Listener); strings.Contains(b.Address, "${") { // a variable without a value
		b.Address = ""
	}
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
		meta, err := login.ReadUnresolved(file)
		if err != nil {
			continue // wiped, or for another user
		}
		if cluster := meta["cluster.id"]; cluster != "" && b.ClusterID != "" && cluster != b.ClusterID {
			return fmt.Errorf("%s belongs to the cluster %q, but another log folder to %q", file, cluster, b.ClusterID)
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
