// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
)

// access refuses a cluster whose listeners are less protected than its brokers, unless the file has chosen that.
func (d *decoder) access(c located) {
	t := c.Upstream.TLS
	if t == nil || len(c.Listeners) == 0 {
		return
	}
	d.lentCertificate(strictyaml.Join(c.path, "upstream.tls"), t)
	if t.ClientIdentity != nil {
		return // It requires TLS at every listener.
	}
	for i, l := range c.Listeners {
		item := fmt.Sprintf("%s[%d]", strictyaml.Join(c.path, "listeners"), i)
		if path := item + ".tls"; d.Given(item) && d.Missing(path) && !d.Off[path] && l.BeyondLoopback() {
			d.Fault(path, "missing: the brokers have TLS, but clients on other machines would send passwords and records to this listener unencrypted; "+
				"want tls: {cert_file: FILE, key_file: FILE} with a certificate for the host that clients connect to, "+
				"or tls: false if this network needs no encryption")
		}
	}
}

// lentCertificate refuses a client certificate that sessions would use without the operator's consent. SASL is no
// excuse, because a broker may demand a certificate besides the password.
func (d *decoder) lentCertificate(block string, t *UpstreamTLS) {
	chosen := t.ShareIdentity || d.Faulty[block+".share_identity"] || d.present(block+".client_identity")
	const choices = `client_identity: {allowed_subjects: ["CN=*"], issuer: {cert_file: FILE, key_file: FILE}}, ` +
		"with a CA that the brokers trust as the issuer, so that each client keeps its own identity; " +
		"or share_identity: true, if everyone who can connect to a listener may use this certificate. "
	switch {
	case chosen:
	case t.isCommandConfig(t.CertFile):
		d.Fault(strings.TrimSuffix(block, "tls")+"command_config",
			"every client would reach the brokers with the certificate of these properties, even a client that has none. "+
				"Add one of these keys to upstream.tls: "+choices+"If the brokers demand no certificate, remove the key store instead")
	case d.Given(block+".cert_file") && !d.Faulty[block+".key_file"]:
		d.Fault(block+".cert_file",
			"every client would reach the brokers with this certificate, even a client that has none. Add one of these keys beside cert_file: "+
				choices+"If the brokers demand no certificate, remove cert_file instead")
	}
}

// BeyondLoopback reports whether other machines may be able to connect to the listener.
func (l Listener) BeyondLoopback() bool {
	hosts := []string{l.Bootstrap.Host, l.Nodes.Host}
	for _, a := range l.NodeAddresses {
		hosts = append(hosts, a.Bind.Host)
	}
	if l.SNI != nil {
		hosts = append(hosts, l.SNI.Bind.Host)
	}
	for _, r := range l.Direct {
		hosts = append(hosts, r.Listen.Host)
	}
	return slices.ContainsFunc(hosts, func(host string) bool { return host != "" && !isLoopback(host) })
}

// OnLoopback reports whether a broker's address is known to lead to this machine, without a lookup in DNS.
func (u Upstream) OnLoopback(address string) bool {
	host, _, _ := parse.Address(u.ConnectTo.Lookup(address))
	if ips := u.Hosts.Lookup(host); ips != nil {
		return !slices.ContainsFunc(ips, func(ip netip.Addr) bool { return !ip.IsLoopback() })
	}
	return isLoopback(host)
}

// ChoosesPlaintext reports whether a cluster has upstream.tls: false, and does not merely lack that key.
func (c *Config) ChoosesPlaintext(cluster Name) bool { return slices.Contains(c.plaintext, cluster) }

func (d *decoder) plaintextClusters(c *Config) []Name {
	var names []Name
	for _, at := range d.clusters(c) {
		if d.Off[strictyaml.Join(at.path, "upstream.tls")] {
			names = append(names, at.Name)
		}
	}
	return names
}
