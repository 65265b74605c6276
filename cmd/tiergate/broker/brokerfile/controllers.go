// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/upstream/login"
)

// Controller is a KRaft controller that the broker's settings name.
type Controller struct {
	// ID is -1 in a dynamic quorum, whose settings have only addresses.
	ID      int32
	Address string
	// IsSelf means that it is the broker's own node.
	IsSelf bool
}

// Controllers returns the voters of a static quorum, or the bootstrap servers of a dynamic one.
func (b *Broker) Controllers() []Controller {
	var all []Controller
	if b.HasDynamicQuorum() {
		own := cmp.Or(b.AdvertisedController(), b.BoundController())
		for _, address := range parse.List(b.Properties["controller.quorum.bootstrap.servers"]) {
			all = append(all, Controller{ID: -1, Address: address, IsSelf: b.IsController() && isOwn(address, own)})
		}
		return all
	}

	for _, voter := range parse.List(b.Properties["controller.quorum.voters"]) {
		text, address, _ := strings.Cut(voter, "@")
		if id, err := strconv.ParseInt(text, 10, 32); err == nil {
			all = append(all, Controller{ID: int32(id), Address: address, IsSelf: int32(id) == b.ID})
		}
	}
	return all
}

// IsOwnAddress reports whether an address is known to be that of the broker's inter-broker listener.
func (b *Broker) IsOwnAddress(address string) bool { return isOwn(address, b.Address) }

// isOwn reports whether an address is own, or the same port on this machine. It resolves no names.
func isOwn(address, own string) bool {
	host, port, err := net.SplitHostPort(address)
	ownHost, ownPort, _ := net.SplitHostPort(own)
	isThisMachine := strings.EqualFold(host, ownHost) || host == "localhost" || host == "127.0.0.1"
	return err == nil && port == ownPort && isThisMachine
}

// ControllerListener returns the name of the listener on which the broker reaches the controllers, or "".
func (b *Broker) ControllerListener() string {
	first, _, _ := strings.Cut(b.Properties["controller.listener.names"], ",")
	return strings.ToUpper(strings.TrimSpace(first))
}

// AdvertisedController returns the address of that listener in advertised.listeners, or "".
func (b *Broker) AdvertisedController() string { return b.controllerIn("advertised.listeners") }

// BoundController returns the address of that listener in listeners, or "". Kafka advertises it if there is no other.
func (b *Broker) BoundController() string { return b.controllerIn("listeners") }

// OwnController returns the address at which other nodes reach that listener, or "" if the settings do not tell.
func (b *Broker) OwnController() string {
	if advertised := b.AdvertisedController(); advertised != "" {
		return advertised
	}
	for _, listener := range b.ControllerListeners() {
		name, address, _ := strings.Cut(listener, "://")
		host, _, _ := net.SplitHostPort(address)
		isWildcard := host == "" || net.ParseIP(host).IsUnspecified()
		if strings.EqualFold(name, b.ControllerListener()) && !isWildcard {
			return b.BoundController()
		}
	}
	return ""
}

// ControllerListeners returns the entries of listeners that belong to the node's controller.
func (b *Broker) ControllerListeners() []string {
	names := parse.List(strings.ToUpper(b.Properties["controller.listener.names"]))
	return slices.DeleteFunc(parse.List(b.Properties["listeners"]), func(listener string) bool {
		name, _, _ := strings.Cut(listener, "://")
		return !slices.Contains(names, strings.ToUpper(name))
	})
}

func (b *Broker) controllerIn(key string) string {
	address := addressIn(b.Properties[key], b.ControllerListener())
	if strings.Contains(address, "${") { // A placeholder has no value.
		return ""
	}
	return address
}

// MetadataDir returns the directory that has the log of the cluster's metadata.
func (b *Broker) MetadataDir() string {
	return cmp.Or(properties(b.Properties).get("metadata.log.dir"), b.LogDirs[0])
}

// MetadataDirID returns the id that formatting has given to that directory, or "". A voter of a dynamic quorum is a
// node id together with this id (KIP-853).
func (b *Broker) MetadataDirID() string {
	meta, _ := login.ReadUnresolved(filepath.Join(b.MetadataDir(), "meta.properties")) // A new disk has no such file.
	return meta["directory.id"]
}

// WantsAutoJoin reports whether the node is set to make itself a voter. Kafka before 4.2 ignores that setting.
func (b *Broker) WantsAutoJoin() bool {
	return strings.EqualFold(properties(b.Properties).get("controller.quorum.auto.join.enable"), "true")
}

// ForControllers returns the broker with the TLS and SASL that it uses for controllers. The flags are for the
// inter-broker listener, so they count only if those settings cannot be read. It then returns b, and the cause.
func (b *Broker) ForControllers() (*Broker, error) {
	client := &Broker{ID: b.ID, File: b.File, Listener: b.ControllerListener(), Properties: b.Properties}
	if client.Listener == "" {
		return b, nil
	}
	protocol := fmt.Sprintf("the protocol of the listener %s in %s", client.Listener, b.File)
	names := login.Names{TLS: "SSL in " + protocol, SASL: "SASL in " + protocol}
	client.Names = names
	if _, err := b.settings.protocolOf(client.Listener); err != nil {
		return client, nil // Kafka takes a controller listener without a protocol for PLAINTEXT.
	}

	s := b.settings
	s.properties = maps.Clone(s.properties)
	s.properties["sasl.mechanism.inter.broker.protocol"] = s.get("sasl.mechanism.controller.protocol")
	r := *b.reader
	r.Login = login.Flags{}
	r.flags = login.Login{}
	if err := r.takeLogin(client, s); err != nil {
		return b, err
	}
	client.Names.TLS = names.TLS
	client.Names.SASL = names.SASL
	return client, nil
}
