// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"strings"
	"time"

	"tiergate/cmd/tiergate/certs"
	"tiergate/cmd/tiergate/internal/listeners"
	"tiergate/config"
	"tiergate/internal/program"
)

// ExpiresSoon is how long before the expiry of a certificate check reports it.
const ExpiresSoon = 30 * 24 * time.Hour

// expired reports certificates outside their validity.
func expired(lives []certs.Life, now time.Time) []string {
	var list []string
	for _, l := range lives {
		switch whose := certificate(l); {
		case now.After(l.NotAfter):
			list = append(list, fmt.Sprintf("%s has expired: it was valid until %s", whose, l.NotAfter.Format(time.RFC3339)))
		case now.Before(l.NotBefore):
			list = append(list, fmt.Sprintf("%s is not valid before %s", whose, l.NotBefore.Format(time.RFC3339)))
		}
	}
	return list
}

// expiring reports certificates that expire soon.
func expiring(lives []certs.Life, now time.Time) []string {
	var list []string
	for _, l := range lives {
		if left := l.NotAfter.Sub(now); left > 0 && left < ExpiresSoon {
			list = append(list, fmt.Sprintf("%s expires in %s, at %s",
				certificate(l), program.Count(int(left/(24*time.Hour)), "day"), l.NotAfter.Format(time.RFC3339)))
		}
	}
	return list
}

func certificate(l certs.Life) string {
	return fmt.Sprintf("%s: the certificate of %s (%s)", l.For, l.Key, l.Subject)
}

// misnamed reports listeners whose certificate is not valid for the advertised hosts.
func misnamed(cfg *config.Config, tls *certs.Store) []string {
	var list []string
	for _, l := range listeners.All(cfg) {
		for _, h := range listeners.Hosts(l) {
			if shown := tls.Certificate(l.Name); shown != nil && shown.VerifyHostname(h.Name) != nil {
				list = append(list,
					fmt.Sprintf("listener %q: its certificate (%s) is not valid for %s %s, so clients that verify host names "+
						"(the default) refuse it: use a certificate that has this name in subjectAltName",
						l.Name, shown.Subject, h.Key, h.Name))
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
