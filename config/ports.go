// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"cmp"
	"slices"
)

// portSet is a set of ports, each with the first owner that was added for it. It finds conflicts without comparing each
// of thousands of addresses with all the others.
type portSet []span // sorted and disjoint

// span is the ports first to last. owner is an index into the caller's list.
type span struct{ first, last, owner int }

// within returns the spans that have a port of r, and the index where they begin.
func (s portSet) within(r PortRange) (spans []span, from int) {
	from, _ = slices.BinarySearchFunc(s, int(r.First), func(s span, port int) int { return cmp.Compare(s.last, port) })
	to, _ := slices.BinarySearchFunc(s, int(r.Last)+1, func(s span, port int) int { return cmp.Compare(s.first, port) })
	return s[from:to], from
}

// with gives the ports of r to owner, unless they have one.
func (s portSet) with(r PortRange, owner int) portSet {
	taken, from := s.within(r)
	var spans []span
	next := int(r.First)
	for _, t := range taken {
		if next < t.first {
			spans = append(spans, span{next, t.first - 1, owner})
		}
		spans = append(spans, t)
		next = t.last + 1
	}
	if next <= int(r.Last) {
		spans = append(spans, span{next, int(r.Last), owner})
	}
	return slices.Replace(s, from, from+len(taken), spans...)
}

// boundPorts has the ports that are listened on, by hostKey and by these groups of hosts.
type boundPorts map[string]portSet

const (
	anyHosts      = "(any)"
	wildcardHosts = "(wildcard)"
	loopbackHosts = "(loopback)"
)

func (b boundPorts) add(r PortRange, owner int) {
	groups := []string{anyHosts, hostKey(r.Host)}
	if isWildcard(r.Host) {
		groups = append(groups, wildcardHosts)
	} else if isLoopback(r.Host) {
		groups = append(groups, loopbackHosts)
	}
	for _, group := range groups {
		b[group] = b[group].with(r, owner)
	}
}

// overlapping returns the owner of a port that conflicts with listening on r. See hostsOverlap.
func (b boundPorts) overlapping(r PortRange) (owner int, ok bool) {
	if isWildcard(r.Host) {
		return b.find(r, anyHosts)
	}
	return b.find(r, append(sameHost(r.Host), wildcardHosts)...)
}

// serving returns the owner of the port that a connection to an address reaches.
func (b boundPorts) serving(a HostPort) (owner int, ok bool) {
	groups := sameHost(a.Host)
	if isLoopback(a.Host) {
		groups = append(groups, wildcardHosts)
	}
	return b.find(a.ports(), groups...)
}

func (b boundPorts) find(r PortRange, groups ...string) (owner int, ok bool) {
	for _, group := range groups {
		if spans, _ := b[group].within(r); len(spans) > 0 {
			return spans[0].owner, true
		}
	}
	return 0, false
}

// sameHost returns the groups of the hosts that can be the same as host, without wildcards.
func sameHost(host string) []string {
	switch key := hostKey(host); {
	case key == "localhost":
		return []string{loopbackHosts}
	case isLoopback(host):
		return []string{key, "localhost"}
	default:
		return []string{key}
	}
}

// hostsOverlap reports whether listening on the same port of both hosts fails. Names other
// than localhost are not resolved: they overlap only if they are equal. 0.0.0.0 and [::] both
// include IPv4 and IPv6, as package net listens.
func hostsOverlap(a, b string) bool {
	bound := boundPorts{}
	bound.add(PortRange{Host: a}, 0)
	_, ok := bound.overlapping(PortRange{Host: b})
	return ok
}

// ports returns the range of this one port.
func (a HostPort) ports() PortRange { return PortRange{Host: a.Host, First: a.Port, Last: a.Port} }
