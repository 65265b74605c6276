// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"maps"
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
}

// Controllers returns the voters of a static quorum, or the bootstrap servers of a dynamic one.
func (b *Broker) Controllers() []Controller {
	var all []Controller
	if b.HasDynamicQuorum() {
		for _, address := range parse.List(b.Properties["controller.quorum.bootstrap.servers"]) {
			all = append(all, Controller{ID: -1, Address: address})
		}
		return all
	}

	for _, voter := range parse.List(b.Properties["controller.quorum.voters"]) {
		text, address, _ := strings.Cut(voter, "@")
		if id, err := strconv.ParseInt(text, 10, 32); err == nil {
			all = append(all, Controller{ID: int32(id), Address: address})
		}
	}
	return all
}

// ForControllers returns the broker with the TLS and SASL that it uses for controllers. The flags are for the
// inter-broker listener, so they count only if those settings cannot be read.
func (b *Broker) ForControllers() *Broker {
	names := parse.List(b.Properties["controller.listener.names"])
	if len(names) == 0 {
		return b
	}
	client := &Broker{ID: b.ID, File: b.File, Listener: strings.ToUpper(names[0])}
	if _, err := b.settings.protocolOf(client.Listener); err != nil {
		return client // Kafka takes a controller listener without a protocol for PLAINTEXT.
	}

	s := b.settings
	s.properties = maps.Clone(s.properties)
	s.properties["sasl.mechanism.inter.broker.protocol"] = s.get("sasl.mechanism.controller.protocol")
	r := *b.reader
	r.Login = login.Flags{}
	r.flags = login.Login{}
	if r.takeLogin(client, s) != nil {
		return b
	}
	return client
}
