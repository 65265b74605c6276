// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package findings

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/cmd/tiergate/servercert"
	"tiergate/config"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// ExpiresSoon is how long before the expiry of a certificate check reports it.
const ExpiresSoon = 30 * 24 * time.Hour

// CertificateProblems reports the certificates that clients or brokers refuse.
func (f Report) CertificateProblems() []string {
	return append(expired(f.Certificates, time.Now()), f.refusedCertificates()...)
}

// CertificateNotes reports the certificates that only some clients refuse, or that expire soon.
func (f Report) CertificateNotes() []string {
	return append(f.eachCertificate(Cluster.certificateNotes), expiring(f.Certificates, time.Now())...)
}

// expired reports certificates outside their validity. Those of listeners are left to refusedCertificates.
func expired(lives []certs.Life, now time.Time) []string {
	var list []string
	for _, l := range lives {
		switch whose := certificate(l); {
		case l.OfListener():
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
func (f Report) eachCertificate(lines func(Cluster, config.Listener, servercert.Verdict) []string) []string {
	return Each(f.Clusters, func(b Cluster) (list []string) {
		for _, l := range b.Listeners {
			if f.TLS == nil || l.TLS == nil {
				continue
			}
			sent := f.TLS.Chain(l.Name)
			for _, line := range lines(b, l, b.judge(l, sent, f.TLS.TrustStores(l.Name))) {
				list = append(list, fmt.Sprintf("listener %q: its certificate (%s) %s", l.Name, sent[0].Subject, line))
			}
		}
		return list
	})
}

func (b Cluster) judge(l config.Listener, sent []*x509.Certificate, stores []servercert.Store) servercert.Verdict {
	return servercert.Judge(sent, servercert.Options{Now: time.Now(), Hosts: listeners.VerifiedHosts(l, b.Known()), Stores: stores})
}

func (b Cluster) certificateProblems(l config.Listener, verdict servercert.Verdict) []string {
	lacking := 0
	for _, f := range verdict.Faults {
		lacking += len(f.Hosts)
	}
	// A sidecar needs only the name of its own broker. Clients that bypass tiergate reach it under a name that is not known.
	hasItsHost := l.IsDirect() && (lacking < len(listeners.VerifiedHosts(l, b.Known())) || b.isBypassed(l))
	var list []string
	for _, f := range verdict.Faults {
		if f.Hosts == nil || !hasItsHost {
			list = append(list, f.String())
		}
	}
	return list
}

// isBypassed reports whether a broker of a direct listener advertises the address that tiergate connects to.
func (b Cluster) isBypassed(l config.Listener) bool {
	return slices.ContainsFunc(l.Direct, func(r config.Route) bool {
		return r.Listen.Port != r.Broker.Port && b.Direct[r.Broker.String()].NodeID >= 0
	})
}

// certificateNotes names what only Go clients refuse, such as a host in the common name, and what could not be verified.
func (Cluster) certificateNotes(_ config.Listener, verdict servercert.Verdict) []string {
	return append(output.Texts(verdict.OnlyGo, servercert.Fault.String), verdict.Cautions()...)
}
