// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"crypto/tls"
	"strings"
	"testing"

	"tiergate/loadtest/rig/authority"
)

const advertised = "kafka.example.com"

// renewable is a bed whose listener advertises hosts, and has the certificate of a leaf.
type renewable struct {
	*bed
	hosts []string
}

func newRenewable(t *testing.T, first authority.Leaf) *renewable {
	r := &renewable{bed: newBed(t, "", listenerBlock, pairFiles(ofNewCA(t, first))), hosts: []string{advertised}}
	r.SetHosts("clients", func() []string { return r.hosts })
	return r
}

func (r *renewable) renew(leaf authority.Leaf) {
	for name, text := range pairFiles(ofNewCA(r.t, leaf)) {
		r.write(name, text)
	}
	r.poll()
	r.poll()
}

func ofNewCA(t *testing.T, leaf authority.Leaf) authority.Pair {
	t.Helper()
	pair, err := newAuthority(t, "ca").Issue(leaf)
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

// leaf is valid from the day first to the day last. The bed's clock is at day 10.
func leaf(name string, first, last int, hosts ...string) authority.Leaf {
	return authority.Leaf{Name: name, Hosts: hosts, NotBefore: day(first), NotAfter: day(last)}
}

// A renewal is loaded unless clients would refuse it although they accept the certificate in use.
func TestRenewalIsNeverWorse(t *testing.T) {
	working := leaf("old", 5, 20, advertised, "unused.example.com")
	forClients := leaf("new", 5, 30, advertised)
	forClients.ClientOnly = true
	const misnamed = "is not valid for the advertised host " + advertised
	for name, c := range map[string]struct {
		old, next authority.Leaf
		refusal   string
	}{
		"wrong name":             {working, leaf("new", 5, 30, "other.example.com"), misnamed},
		"only clientAuth":        {working, forClients, "lacks serverAuth"},
		"expired":                {working, leaf("new", 5, 9, advertised), "has expired"},
		"not valid yet":          {working, leaf("new", 11, 30, advertised), "is not valid before"},
		"only a common name":     {working, leaf(advertised, 5, 30), misnamed},
		"wrong common name":      {leaf(advertised, 5, 20), leaf("new", 5, 30), misnamed},
		"more names":             {working, leaf("new", 5, 30, advertised, "more.example.com"), ""},
		"a wildcard":             {working, leaf("new", 5, 30, "*.example.com"), ""},
		"never had the name":     {leaf("old", 5, 20, "a"), leaf("new", 5, 30, "b"), ""},
		"the old one is expired": {leaf("old", 5, 9, advertised), leaf("new", 5, 30, "b"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRenewable(t, c.old)
			r.renew(c.next)
			want := c.next.Name
			if c.refusal != "" {
				want = c.old.Name
				r.wantReloads(0, 1)
			}
			refusals := strings.Join(r.Refusals(), "\n")
			if r.shown() != want || !strings.Contains(refusals, c.refusal) || (refusals == "") != (c.refusal == "") {
				t.Errorf("clients get %s, want %s; the refusals are %q, want %q", r.shown(), want, refusals, c.refusal)
			}
		})
	}
}

// If the brokers refused tiergate's own certificate, all listeners would fail.
func TestRenewalTowardsBrokers(t *testing.T) {
	forServers := leaf("new", 5, 30)
	forServers.ServerOnly = true
	for name, c := range map[string]struct {
		next           authority.Leaf
		shown, refusal string
	}{
		"only serverAuth": {forServers, "old", "lacks clientAuth in its extendedKeyUsage, so brokers would refuse it"},
		"expired":         {leaf("new", 5, 9), "old", "has expired"},
		"not valid yet":   {leaf("new", 11, 30), "old", "is not valid before"},
		"other names":     {leaf("new", 5, 30), "new", ""},
	} {
		const block = "  tls: {cert_file: tls.crt, key_file: tls.key, share_identity: true}\n"
		r := &renewable{bed: newBed(t, block, "", pairFiles(ofNewCA(t, leaf("old", 5, 20, advertised))))}
		r.renew(c.next)
		pair, err := r.Broker("")("kafka-0").GetClientCertificate(&tls.CertificateRequestInfo{})
		if err != nil {
			t.Fatal(err)
		}
		shown, refusals := pair.Leaf.Subject.CommonName, strings.Join(r.Refusals(), "\n")
		if shown != c.shown || !strings.Contains(refusals, c.refusal) || (refusals == "") != (c.refusal == "") {
			t.Errorf("%s: brokers get %s, want %s; the refusals are %q, want %q", name, shown, c.shown, refusals, c.refusal)
		}
	}
}

// A renewal that was held back is loaded when the reason is gone, although the files stay the same.
func TestHeldRenewalIsLoadedLater(t *testing.T) {
	for name, c := range map[string]struct {
		next   authority.Leaf
		change func(*renewable)
	}{
		"it becomes valid":         {leaf("new", 11, 30, advertised), func(r *renewable) { r.clock = day(12) }},
		"the old one expires":      {leaf("new", 5, 30, "b"), func(r *renewable) { r.clock = day(21) }},
		"its host gets advertised": {leaf("new", 5, 30, "b"), func(r *renewable) { r.hosts = []string{"b"} }},
	} {
		r := newRenewable(t, leaf("old", 5, 20, advertised))
		r.renew(c.next)
		before := r.shown()
		c.change(r)
		r.poll()
		if before != "old" || r.shown() != "new" || r.Refusals() != nil {
			t.Errorf("%s: clients get %s and then %s, and the refusals are %q", name, before, r.shown(), r.Refusals())
		}
	}
}

// The key store that command_config names is renewed like cert_file. One that is added later is not used, because
// nobody has chosen to lend it to clients.
func TestRenewalWithCommandConfig(t *testing.T) {
	const overTLS, keyStore = "security.protocol=SSL\n", "ssl.keystore.location=own.pem\n"
	sent := func(b *bed) string {
		b.poll()
		choose := b.Broker("")("kafka-0").GetClientCertificate
		if choose == nil {
			return "none"
		}
		pair, err := choose(&tls.CertificateRequestInfo{})
		if err != nil {
			t.Fatal(err)
		}
		return pair.Leaf.Subject.CommonName
	}
	own := func(name string) []byte { return ofNewCA(t, leaf(name, 5, 30)).Keystore() }

	shared := newBed(t, "  command_config: p\n  tls: {share_identity: true}\n", "", map[string][]byte{"p": []byte(overTLS + keyStore), "own.pem": own("old")})
	shared.write("own.pem", own("new"))
	if got := sent(shared); got != "new" {
		t.Errorf("after a renewal, brokers get the certificate %s, want the new one", got)
	}
	shared.write("p", []byte(overTLS))
	if got := sent(shared); got != "new" {
		t.Errorf("without a key store, brokers get the certificate %s, want the previous one", got)
	}

	anonymous := newBed(t, "  command_config: p\n", "", map[string][]byte{"p": []byte(overTLS), "own.pem": own("added")})
	anonymous.write("p", []byte(overTLS+keyStore))
	if got := sent(anonymous); got != "none" {
		t.Errorf("brokers get the certificate %s, want none", got)
	}
}
