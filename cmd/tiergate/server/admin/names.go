// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/config"
)

// privateNames are domains that nobody can register: those of RFC 6761 and RFC 8375, ICANN's domain for private use,
// and the domain of Kubernetes Services. Other names below .local, and names without a dot, are left out on purpose,
// because any machine on the network can claim them (mDNS, LLMNR).
const privateNames config.HostPatterns = "localhost, *.localhost, *.home.arpa, *.internal, *.svc.cluster.local"

// ownHost reports whether a host is an IP address, or a name that no web page of a stranger can have.
func (s *server) ownHost(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	cfg := s.gateway.Current().Config
	names := append([]string{cfg.Admin.Address.Host}, s.machine...)
	for _, l := range listeners.All(cfg) {
		for _, h := range listeners.Hosts(l) {
			names = append(names, h.Name)
		}
	}
	return privateNames.Match(host) || cfg.Admin.AllowedHosts.Match(host) || containsName(names, host)
}

func containsName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(one string) bool {
		return strings.EqualFold(strings.TrimSuffix(one, "."), strings.TrimSuffix(name, "."))
	})
}

// machineNames returns the short and full names of a machine, as its files below root give them. DNS is not
// queried, since that could delay the start.
func machineNames(hostname string, root fs.FS) []string {
	short, _, _ := strings.Cut(hostname, ".")
	names := []string{hostname, short}
	for _, line := range wordsOfLines(root, "etc/hosts") {
		if aliases := line[1:]; containsName(aliases, hostname) {
			names = append(names, aliases...)
		}
	}
	for _, line := range wordsOfLines(root, "etc/resolv.conf") {
		if line[0] == "search" || line[0] == "domain" {
			for _, domain := range line[1:] {
				names = append(names, short+"."+domain)
			}
		}
	}
	return names
}

// wordsOfLines returns the lines of a file that have words, without comments; none if it cannot be read.
func wordsOfLines(root fs.FS, file string) (lines [][]string) {
	text, _ := fs.ReadFile(root, file)
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, words)
		}
	}
	return lines
}
