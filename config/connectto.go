// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
)

// ConnectTo maps the address of a broker to the one that is dialed in its place, as for a port forward.
type ConnectTo map[HostPort]HostPort

// Lookup returns the host:port to dial for an address. That is the address itself if it has no entry.
func (c ConnectTo) Lookup(address string) string {
	host, port, err := parse.Address(address)
	if err != nil {
		return address
	}
	for from, to := range c {
		if from.Port == port && hostKey(from.Host) == hostKey(host) {
			return to.String()
		}
	}
	return address
}

// connectTo reads a mapping of address to address.
func (d *decoder) connectTo(path string, entries []strictyaml.Entry) ConnectTo {
	mapping := ConnectTo{}
	earlier := map[HostPort]string{}
	for _, r := range d.routes(path, entries) {
		from := HostPort{Host: hostKey(r.Listen.Host), Port: r.Listen.Port}
		if first, duplicate := earlier[from]; duplicate && from.Port != 0 {
			d.Fault(routePath(path, r.key), "duplicate address %q, already given as %q: want one entry", r.key, first)
		}
		earlier[from] = r.key
		mapping[r.Listen] = r.Broker
	}
	return mapping
}
