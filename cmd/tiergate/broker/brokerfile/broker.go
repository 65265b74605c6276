// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"bytes"
	"cmp"
	"encoding/base64"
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
	// ClusterID is that of its log directories; empty if they are not formatted, or cannot be read.
	ClusterID string
	// ConflictingID is the node.id of the properties, if --node-id differs from it and no log directory says which is right.
	ConflictingID *int32
	// File names the source of the properties in messages: a path, or with --image a description. Without a source,
	// File, Listener, Address and Properties are empty.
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

	reader   *reader
	settings settings
	// configuredCluster is the cluster id with which the broker's image would format a new log directory, or empty.
	configuredCluster string
}

// IsController reports whether the broker is also a KRaft controller.
func (b *Broker) IsController() bool {
	return slices.Contains(parse.List(b.Properties["process.roles"]), "controller")
}

// HasDynamicQuorum reports whether the controllers are not listed in controller.quorum.voters (KIP-853). A controller
// of such a quorum joins it only if its new disk is formatted with --no-initial-controllers.
func (b *Broker) HasDynamicQuorum() bool {
	return properties(b.Properties).get("controller.quorum.voters") == ""
}

// StartScriptFormats reports whether the broker's container formats new log directories by itself, as the images do
// and as Strimzi does. Every file of Strimzi declares the config provider strimzienv.
func (b *Broker) StartScriptFormats() bool {
	hasImage := b.reader != nil && b.reader.Image != ""
	return hasImage || slices.Contains(parse.List(b.Properties["config.providers"]), "strimzienv")
}

// CordonedLogDirs returns the value of cordoned.log.dirs in the properties (KIP-1066). A dynamic config can replace it.
func (b *Broker) CordonedLogDirs() string { return properties(b.Properties).get("cordoned.log.dirs") }

// CheckCluster returns an error if the broker belongs to another cluster than the one with this id.
func (b *Broker) CheckCluster(id string) error {
	switch {
	case b.ClusterID != "" && b.ClusterID != id:
		return fmt.Errorf("the log directory belongs to the cluster %q, but the bootstrap servers belong to %q", b.ClusterID, id)
	case b.ClusterID == "" && b.configuredCluster != "" && !sameClusterID(b.configuredCluster, id):
		return fmt.Errorf("%s has the cluster id %q, but the bootstrap servers belong to %q", b.File, b.configuredCluster, id)
	}
	return nil
}

// sameClusterID also accepts two spellings of one UUID, whose last character has four bits that carry nothing.
func sameClusterID(a, b string) bool {
	first, errA := base64.RawURLEncoding.DecodeString(strings.TrimRight(a, "="))
	second, errB := base64.RawURLEncoding.DecodeString(strings.TrimRight(b, "="))
	return a == b || errA == nil && errB == nil && bytes.Equal(first, second)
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
	if err := b.takeID(s); err != nil {
		return err
	}
	if roles := s.get("process.roles"); roles != "" && !slices.Contains(parse.List(roles), "broker") {
		return fmt.Errorf("process.roles is %q: this node is not a broker, and has no replicas\n"+
			"If it has been started as a controller only for a repair, stop it first", roles)
	}
	if !strings.EqualFold(s.get(tiering), "true") {
		if b.reader.Image != "" {
			return errors.New(tiering + " is not true: give this container the variables and the mounts of a broker with tiered storage. " +
				"If a shell command sets that property, give it with --override")
		}
		return errors.New(tiering + " is not true: want the file of a broker with tiered storage. " +
			"If the broker gets that property with --override, give tiergate the same --override")
	}
	b.Listener = strings.ToUpper(cmp.Or(s.get(listener), s.get(protocol), "PLAINTEXT"))
	if address := s.addressOf(b.Listener); !strings.Contains(address, "${") { // otherwise a placeholder has no value
		b.Address = address
	}
	return nil
}

// takeID takes the node id of the properties, unless --node-id has given one.
func (b *Broker) takeID(s settings) error {
	text := cmp.Or(s.nodeID(), "-1")
	id, err := strconv.ParseInt(text, 10, 32)
	fault := s.fault("node.id", "broker.id")
	switch {
	case b.ID >= 0:
		if err == nil && id >= 0 && int32(id) != b.ID {
			b.ConflictingID = new(int32(id))
		}
	case err == nil:
		b.ID = int32(id)
	case fault != nil:
		return fmt.Errorf("%w\n--node-id can replace it", fault)
	default:
		return fmt.Errorf("invalid node.id %q: want a number, or give --node-id", text)
	}
	return nil
}

// addressOf returns where a listener is advertised, or "".
func (p properties) addressOf(listener string) string {
	return addressIn(cmp.Or(p.get("advertised.listeners"), p.get("listeners"), "PLAINTEXT://:9092"), listener)
}

// addressIn returns the address of a listener in a list such as "A://host:1,B://:2", or "".
func addressIn(list, listener string) string {
	for _, entry := range parse.List(list) {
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

// readLogDirs compares the broker with what its formatted log directories say.
func (b *Broker) readLogDirs() error {
	for _, dir := range b.LogDirs {
		file := filepath.Join(dir, "meta.properties")
		meta, err := login.ReadUnresolved(file)
		if err != nil {
			continue // wiped, or for another user
		}
		if cluster := meta["cluster.id"]; cluster != "" && b.ClusterID != "" && cluster != b.ClusterID {
			return fmt.Errorf("%s belongs to the cluster %q, but another log directory belongs to %q", file, cluster, b.ClusterID)
		}
		b.ClusterID = cmp.Or(b.ClusterID, meta["cluster.id"])
		id, err := strconv.ParseInt(cmp.Or(meta["node.id"], meta["broker.id"]), 10, 32)
		switch {
		case err != nil:
		case b.ID < 0:
			b.ID = int32(id) // with ZooKeeper, a broker can generate its id
		case b.ID != int32(id):
			return fmt.Errorf("the node id is %d, but %s belongs to node %d", b.ID, file, id)
		default:
			b.ConflictingID = nil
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

func listenerPrefix(name string) string { return "listener.name." + strings.ToLower(name) + "." }

// forListener returns the properties, of which those with a listener's prefix replace the others.
func (p properties) forListener(name string) properties {
	all := maps.Clone(p)
	maps.Copy(all, p.below(listenerPrefix(name)))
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
