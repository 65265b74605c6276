// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"slices"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/config"
)

// A setting that weakens the protection is a problem, unless the configuration states it as a choice. Then it is a note.

// insecure are the settings that expose tiergate's own connections, whether they are problems or notes.
func (f Report) insecure() []string {
	return append(f.each(func(b Cluster) []string { return clusters.Insecure(b.NamedCluster) }), f.insecureLogin...)
}

// exposesSecret reports whether the service client's secret leaves this machine unencrypted, and nobody has chosen that.
// Without upstream.tls, that is the only insecure setting.
func (b Cluster) exposesSecret() bool {
	if b.Upstream.TLS != nil || b.cfg.ChoosesPlaintext(b.Name) {
		return false
	}
	return slices.ContainsFunc(b.rows(), func(r brokerRow) bool { return !b.Upstream.OnLoopback(r.Address()) }) ||
		slices.ContainsFunc(b.Upstream.BootstrapServers, func(a config.HostPort) bool { return !b.Upstream.OnLoopback(a.String()) })
}

func (b Cluster) accessProblems() []string {
	list := slices.Clone(b.hostACLs.problems)
	for _, text := range clusters.Insecure(b.NamedCluster) {
		if b.exposesSecret() {
			list = append(list, text+"; if this network needs no encryption, set upstream.tls: false")
		}
	}
	return list
}

func (b Cluster) accessNotes() []string {
	list := slices.Clone(b.hostACLs.notes)
	if !b.exposesSecret() {
		list = append(list, clusters.Insecure(b.NamedCluster)...)
	}
	t := b.Upstream.TLS
	if t == nil || len(b.Listeners) == 0 {
		return list
	}
	if t.ShareIdentity {
		list = append(list, "everyone who can connect to a listener reaches the brokers with upstream.tls.cert_file (share_identity: true)")
	}
	for _, l := range b.Listeners {
		if l.TLS == nil && l.BeyondLoopback() {
			list = append(list, fmt.Sprintf("clients of listener %q send everything unencrypted, although the brokers have TLS (tls: false)", l.Name))
		}
	}
	return list
}
