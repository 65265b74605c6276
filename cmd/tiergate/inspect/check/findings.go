// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/server/findings"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/rewrite"
	"tiergate/upstream"
)

// Problems are faults that clients notice, and hazards that nobody has chosen.
func (f Report) Problems() []string {
	return slices.Concat(f.failed, f.each(Cluster.problems), f.shared().CertificateProblems())
}

// shared returns the part of the report that the status page has too.
func (f Report) shared() findings.Report {
	shared := findings.Report{Certificates: f.Certificates, TLS: f.TLS}
	for _, b := range f.Clusters {
		shared.Clusters = append(shared.Clusters, b.Cluster)
	}
	return shared
}

// notes are what an operator should know but may intend.
func (f Report) notes() []string {
	return slices.Concat(f.each(Cluster.gatewayNotes), f.each(Cluster.notes), f.insecureLogin, f.own, f.shared().CertificateNotes())
}

// each returns the lines of every cluster, each after the cluster's name if it has one.
func (f Report) each(lines func(Cluster) []string) []string {
	return findings.Each(f.Clusters, lines)
}

func (b Cluster) problems() []string {
	list := slices.Concat(b.BrokerProblems(), b.indistinct, b.identityProblems(), b.ConfigProblems(), b.missing.problems, b.unmonitored, b.accessProblems())
	var first upstream.BootstrapServer
	for _, s := range b.servers {
		switch {
		case s.ClusterID == "":
		case first.ClusterID == "":
			first = s
		case s.ClusterID != first.ClusterID:
			list = append(list, fmt.Sprintf("bootstrap server %s belongs to another cluster (%s) than %s (%s), so clients would reach brokers of both: remove one of them",
				s.Address, s.ClusterID, first.Address, first.ClusterID))
		}
	}
	return b.WithLastProblems(list)
}

func (b Cluster) notes() []string {
	var list []string
	kinds := map[findings.Support]bool{}
	for _, r := range b.Rows() {
		by, _ := findings.SupportOf(r.Capability, b.EarliestPendingUpload)
		kinds[by] = true
		switch name := findings.BrokerName(r.Capability); {
		case r.Err != nil, errors.Is(r.RemoteStorageErr, kerr.InvalidRequest): // a problem
		case r.RemoteStorage == codec.RemoteStorageDisabled:
			list = append(list,
				name+" has remote.log.storage.system.enable=false, so no topic is tiered there, and the offset for -6 is -1")
		case !r.RemoteStorage.Known() && r.NodeID >= 0:
			list = append(list, fmt.Sprintf("the tiered storage setting of %s is unknown: %v", name, r.RemoteStorageErr))
		}
	}
	for _, s := range b.servers {
		if s.Err != nil {
			list = append(list, fmt.Sprintf("bootstrap server %s cannot be used now: %v", s.Address, s.Err))
		}
	}
	for _, l := range b.Listeners {
		if l.IsDirect() || l.UnmappedNodes == rewrite.UnmappedReject {
			continue // unmapped nodes are a problem there
		}
		if text := b.UnmappedNodes(l); text != "" {
			list = append(list, text)
		}
	}
	list = append(list, b.ConfigNotes()...)
	if b.risksErr != nil {
		list = append(list, b.risksErr.Error())
	}
	list = slices.Concat(list, b.unverified, b.missing.notes, b.monitor, b.bypasses(), b.identityNotes(), b.accessNotes())
	if kinds[findings.Native] && kinds[findings.Synthesised] {
		list = append(list, "some brokers support -6 and some do not, as during a rolling upgrade; tiergate decides this per connection")
	}
	return list
}

// bypasses names the direct listeners that clients may bypass after the first response, because the broker advertises
// the same address that tiergate connects to. If the listener has the same port, clients stay with tiergate as long as
// the host name resolves to tiergate for them.
func (b Cluster) bypasses() []string {
	var list []string
	for _, l := range b.Listeners {
		for _, r := range l.Direct {
			// Only a broker that is in the cluster's list under this address has a node id here.
			c := b.Direct[r.Broker.String()]
			switch {
			case c.NodeID < 0 || c.Err != nil:
			case r.Listen.Port == r.Broker.Port:
				list = append(list, fmt.Sprintf("clients of %s stay on tiergate only if they resolve %s to it, not to the broker: node %d advertises its own address %s",
					r.Listen, r.Broker.Host, c.NodeID, r.Broker))
			default:
				list = append(list,
					fmt.Sprintf("clients of %s leave tiergate after the first response, because node %d advertises its own address %s: "+
						"set advertised.listeners of the broker to an address of tiergate, or use a listener that rewrites addresses",
						r.Listen, c.NodeID, r.Broker))
			}
		}
	}
	return list
}

// invalidNames reports host names of listeners with TLS that Java clients refuse. Java's
// HostnameChecker converts the name to a javax.net.ssl.SNIHostName, which allows only letters,
// digits and hyphens, and no dot at the end.
func invalidNames(cfg *config.Config) []string {
	var list []string
	for _, l := range listeners.All(cfg) {
		for _, h := range listeners.Hosts(l) {
			if l.TLS != nil && (strings.Contains(h.Name, "_") || strings.HasSuffix(h.Name, ".")) {
				list = append(list, fmt.Sprintf("listener %q: invalid TLS server name %s %s: want letters, digits, hyphens and "+
					"inner dots only; Java clients refuse others (Illegal given domain name)", l.Name, h.Key, h.Name))
			}
		}
	}
	return list
}
