// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package netns

import (
	"encoding/json"
	"fmt"
	"net/netip"
)

// Network is hosts on one bridge. The bridge has a namespace of its own, from which clients dial.
type Network struct {
	*Namespace
	hosts []*Host
}

// Host is a namespace with one interface.
type Host struct {
	*Namespace
	IPv4, IPv6 netip.Addr

	network *Network
	link    string // the bridge's end
}

// NewNetwork creates a network without hosts. The caller must Close it.
func NewNetwork() (*Network, error) {
	hub, err := New()
	if err != nil {
		return nil, err
	}
	if _, err = hub.Run(append([]string{"ip link add hub type bridge"}, addresses("hub", 254)...)...); err != nil {
		hub.Close()
		return nil, err
	}
	return &Network{Namespace: hub}, nil
}

// The addresses are from the ranges for documentation (RFC 5737, RFC 3849).
func ipv4(n int) netip.Addr { return netip.MustParseAddr(fmt.Sprintf("192.0.2.%d", n)) }
func ipv6(n int) netip.Addr { return netip.MustParseAddr(fmt.Sprintf("2001:db8::%d", n)) }

func addresses(link string, n int) []string {
	return []string{
		fmt.Sprintf("ip address add %s/24 dev %s", ipv4(n), link),
		fmt.Sprintf("ip address add %s/64 dev %s nodad", ipv6(n), link),
		"ip link set " + link + " up",
	}
}

// AddHost adds a host. The addresses of the first end in 1.
func (n *Network) AddHost() (*Host, error) {
	own, err := New()
	if err != nil {
		return nil, err
	}
	number := len(n.hosts) + 1
	h := &Host{Namespace: own, IPv4: ipv4(number), IPv6: ipv6(number), network: n, link: fmt.Sprintf("host%d", number)}
	n.hosts = append(n.hosts, h)
	_, err = n.Run(fmt.Sprintf("ip link add %s type veth peer name eth0 netns %s", h.link, own.path()), "ip link set "+h.link+" master hub up")
	if err == nil {
		_, err = own.Run(addresses("eth0", number)...)
	}
	return h, err
}

// Close releases all namespaces.
func (n *Network) Close() {
	for _, h := range n.hosts {
		h.Close()
	}
	n.Namespace.Close()
}

// Limit limits the bytes a second that the host receives; 0: no limit.
func (h *Host) Limit(rate int) error {
	queue := "pfifo limit 10000"
	if rate > 0 {
		queue = fmt.Sprintf("tbf rate %dbps burst 256kb latency 50ms", rate)
	}
	_, err := h.network.Run("tc qdisc replace dev " + h.link + " root " + queue)
	return err
}

// Received returns the bytes that the host's interface has received, headers included.
func (h *Host) Received() (int64, error) {
	out, err := h.Run("ip -json -stats link show eth0")
	if err != nil {
		return 0, err
	}
	var links []struct {
		Stats64 struct{ RX struct{ Bytes int64 } }
	}
	if err := json.Unmarshal([]byte(out), &links); err != nil || len(links) != 1 {
		return 0, fmt.Errorf("invalid statistics of an interface: %s", out)
	}
	return links[0].Stats64.RX.Bytes, nil
}
