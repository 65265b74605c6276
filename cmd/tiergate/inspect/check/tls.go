// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/upstream/login"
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

// refusedCertificates reports the listeners whose certificates clients refuse, and changed files that are not in use.
func (f Report) refusedCertificates() []string {
	if f.TLS == nil {
		return nil
	}
	return append(f.TLS.Refusals(), f.eachCertificate(Cluster.certificateProblems)...)
}

// eachCertificate returns the lines for the certificate of every listener.
func (f Report) eachCertificate(lines func(Cluster, config.Listener, *x509.Certificate) []string) []string {
	return f.each(func(b Cluster) (list []string) {
		for _, l := range b.Listeners {
			if f.TLS == nil || l.TLS == nil {
				continue
			}
			shown := f.TLS.Certificate(l.Name)
			for _, line := range lines(b, l, shown) {
				list = append(list, fmt.Sprintf("listener %q: its certificate (%s) %s", l.Name, shown.Subject, line))
			}
		}
		return list
	})
}

func (b Cluster) certificateProblems(l config.Listener, shown *x509.Certificate) []string {
	var list []string
	if !certs.ForServers(shown) {
		list = append(list, "lacks serverAuth in its extendedKeyUsage, so clients refuse it: use a certificate for servers")
	}
	hosts := listeners.VerifiedHosts(l, b.known())
	lacking := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return login.NamesHost(shown, host) })
	// A sidecar needs only the name of its own broker. Clients that bypass tiergate reach it under a name that is not known.
	if l.IsDirect() && (len(lacking) < len(hosts) || b.isBypassed(l)) {
		return list
	}
	if len(lacking) > 0 {
		list = append(list, fmt.Sprintf("is not valid for the advertised host %s, so clients that verify host names (the default) refuse it: "+
			"use a certificate that has the advertised hosts in subjectAltName", andMore(lacking)))
	}
	return list
}

// isBypassed reports whether a broker of a direct listener advertises the address that tiergate connects to.
func (b Cluster) isBypassed(l config.Listener) bool {
	return slices.ContainsFunc(l.Direct, func(r config.Route) bool {
		return r.Listen.Port != r.Broker.Port && b.direct[r.Broker.String()].NodeID >= 0
	})
}

// certificateNotes names hosts that only Java finds in a certificate, as in its common name.
func (b Cluster) certificateNotes(l config.Listener, shown *x509.Certificate) []string {
	onlyJava := slices.DeleteFunc(listeners.VerifiedHosts(l, b.known()), func(host string) bool {
		return shown.VerifyHostname(host) == nil || !login.NamesHost(shown, host)
	})
	if len(onlyJava) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("has the advertised host %s in a form that Java accepts, but Go does not: "+
		"use a certificate that has the advertised hosts in subjectAltName", andMore(onlyJava))}
}

// andMore returns the first of the texts, and counts the others.
func andMore(texts []string) string {
	if len(texts) == 1 {
		return texts[0]
	}
	return fmt.Sprintf("%s (and %d more)", texts[0], len(texts)-1)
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
