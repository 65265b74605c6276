// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"slices"

	"tiergate/cmd/tiergate/server/clusters"
)

// A setting that weakens the protection is a problem, unless the configuration states it as a choice. Then it is a note.

// insecure are the settings that expose tiergate's own connections, whether they are problems or notes.
func (f Report) insecure() []string {
	return append(f.each(func(b Cluster) []string { return clusters.Insecure(b.NamedCluster) }), f.insecureLogin...)
}

func (b Cluster) accessProblems() []string {
	return slices.Concat(b.hostACLs.problems, b.SecretProblems())
}

func (b Cluster) accessNotes() []string {
	list := slices.Clone(b.hostACLs.notes)
	if !b.ExposesSecret() {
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
