// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// form is a client's certificate.
type form struct {
	name   string
	client presenter
	// cause is in tiergate's log; empty: the client is served.
	cause string
	// documented is how docs/security.md names a form that only the broker accepts.
	documented string
}

// forms returns certificates that OpenSSL makes, and simulated ones with the fields that other authorities write.
func (o *oracle) forms(t *testing.T) []form {
	count := 0
	leaf := func(parent *issued, options ...option) *issued {
		count++
		return sign(t, parent, append([]option{subject("O=example", "OU=team", fmt.Sprint("CN=app-", count))}, options...)...)
	}
	plain := func(options ...option) *issued { return leaf(o.root, options...) }
	below := func(parent *issued, options ...option) *issued {
		return leaf(parent, append([]option{isCA}, options...)...)
	}
	ca := func(options ...option) *issued { return below(o.root, options...) }
	sending := func(c *issued, above ...[]byte) *issued { return &issued{c.Certificate, c.key, above} }
	openssl := func(newKey, signing string, extensions ...string) presenter {
		count++
		name := fmt.Sprint("openssl-", count)
		o.run(t, "openssl", append(strings.Fields("req -new -noenc -subj /O=example/emailAddress=a@example.com/CN="+name+" -newkey "+newKey), "-keyout", name+".key", "-out", name+".csr")...)
		args := strings.Fields("x509 -req -CA ca.pem -CAkey ca.key -in " + name + ".csr -out " + name + ".pem " + signing)
		if extensions != nil {
			args = append(args, "-extfile", o.write(t, name+".ext", []byte(strings.Join(extensions, "\n"))))
		}
		o.run(t, "openssl", args...)
		return opensslClient(o.file(name))
	}
	const p256, notPermitted = "ec -pkeyopt ec_paramgen_curve:P-256", "do not permit"
	rsaKey := key(value(rsa.GenerateKey(rand.Reader, 2048))(t))
	curve := func(c elliptic.Curve) option { return key(value(ecdsa.GenerateKey(c, rand.Reader))(t)) }
	both := purposes(x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
	spire := subject("C=printable:US", "O=printable:SPIRE")
	team := ca(permits(directory("O=example", "OU=team")))
	first := ca()
	second := below(first)
	deep := second
	for range 9 {
		deep = below(deep)
	}
	renewed := ca()
	outdated := sign(t, o.root, isCA, key(renewed.key), until(-time.Minute), func(c *issued) { c.RawSubject = renewed.RawSubject })
	policy := func(qualifiers ...[]byte) option {
		return extension(sequence(sequence(oid(2, 23, 140, 1, 2, 1), slices.Concat(qualifiers...))), 2, 5, 29, 32)
	}
	statement := sequence(sequence(oid(1, 3, 6, 1, 5, 5, 7, 2, 1), tagged(asn1.TagIA5String, []byte("http://pki.test/cps"))))
	point := extension(sequence(sequence(tagged(0xa0, tagged(0xa0, uri("http://pki.test/a.crl"))))), 2, 5, 29, 31)
	var many [][]byte
	for i := range 1000 {
		many = append(many, dns(fmt.Sprintf("host-%d.example.com", i)))
	}
	return []form{
		{name: "cert-manager", client: plain(subject("O=printable:example", "CN=printable:orders"), rsaKey, both, names(dns("orders.shop.svc")), usage(x509.KeyUsageDigitalSignature|x509.KeyUsageKeyEncipherment))},
		{name: "cert-manager without usages", client: plain(purposes(), usage(0))},
		{name: "cert-manager with SPIFFE", client: plain(subject(), both, critical(names(uri("spiffe://cluster.local/ns/shop/sa/orders"))))},
		{name: "SPIRE, billing", client: leaf(first, spire, both, names(uri("spiffe://example.org/billing")))},
		{name: "SPIRE, web", client: leaf(first, spire, both, names(uri("spiffe://example.org/web")))},
		{name: "SPIRE with a unique id and DNS", client: plain(subject("C=printable:US", "O=printable:SPIRE", "CN=printable:db", "UNIQUE=printable:0f3a"), names(dns("db"), uri("spiffe://example.org/db")))},
		{name: "two URI names", client: plain(names(uri("spiffe://example.org/b"), uri("spiffe://example.org/a")))},
		{name: "Vault", client: leaf(first, subject("CN=printable:billing"), rsaKey, both, names(dns("billing"), ip(10, 0, 0, 1)), point)},
		{name: "Vault with two units", client: plain(subject("OU=printable:test+OU=printable:long test", "CN=printable:app"))},
		{name: "two units in another order", client: plain(subject("OU=long test+OU=test", "CN=app"))},
		{name: "Active Directory, user", client: leaf(first, rsaKey, names(upn("svc@corp.test"), email("svc@corp.test")), policy(statement), point,
			subject("DC=ia5:test", "DC=ia5:corp", "CN=printable:Users", "CN=printable:svc kafka", "EMAIL=ia5:svc@corp.test"),
			extension(tagged(asn1.TagBMPString, []byte("\x00U\x00s\x00e\x00r")), 1, 3, 6, 1, 4, 1, 311, 20, 2))},
		{name: "Active Directory, BMPString", client: plain(subject("CN=bmp:\x00s\x00v\x00c\x00_\x001"))},
		{name: "T61String", client: plain(subject("CN=t61:m\xfcller"))},
		{name: "UTF-8", client: plain(subject("L=Köln", "CN=müller"))},
		{name: "special characters", client: plain(subject("O=example", `CN= #a,O=b;<"c">\ `))},
		{name: "control characters", client: plain(subject("CN=admin\x00\tb"))},
		{name: "two common names", client: plain(subject("CN=alice", "CN=admin"))},
		{name: "serial number and UID", client: plain(subject("SERIAL=printable:17", "UID=u", "CN=*.example.com"))},
		{name: "P-384", client: plain(curve(elliptic.P384()))},
		{name: "P-521", client: plain(curve(elliptic.P521()))},
		{name: "Ed25519", client: plain(key(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))))},
		{name: "signed with RSA-PSS", client: leaf(ca(rsaKey), func(c *issued) { c.SignatureAlgorithm = x509.SHA256WithRSAPSS })},
		{name: "any purpose", client: plain(purposes(x509.ExtKeyUsageAny))},
		{name: "an authority that may sign data", client: ca(usage(x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature))},
		{name: "the root itself", client: o.root},
		{name: "critical policy", client: plain(critical(policy()))},
		{name: "chain with the root", client: sending(leaf(second), second.Raw, first.Raw, o.root.Raw)},
		{name: "chain in another order", client: sending(leaf(second), first.Raw, second.Raw)},
		{name: "permitted directory", client: leaf(team)},
		{name: "permitted directory in another case", client: leaf(team, subject("O=printable:EXAMPLE", "OU=Team", "CN=a"))},
		{name: "directory not excluded", client: leaf(ca(excludes(directory("O=example", "OU=admins"))))},
		{name: "permitted domain", client: leaf(ca(critical(permits(dns("example.com")))), names(dns("a.example.com")))},
		{name: "permitted trust domain", client: leaf(ca(critical(permits(uri("example.org")))), names(uri("spiffe://example.org/c")))},
		{name: "permitted address", client: leaf(ca(permits(ip(10, 0, 0, 0, 255, 0, 0, 0))), subject("CN=10.1.2.3"))},
		{name: "OpenSSL without extensions", client: openssl("rsa:2048", "")},
		{name: "OpenSSL for clients", client: openssl(p256, "-sha512", "nsCertType=client", "keyUsage=critical,digitalSignature", "extendedKeyUsage=critical,clientAuth")},
		{name: "negative serial number", client: openssl(p256, "-set_serial -7")},

		{"directory not permitted", leaf(team, subject("CN=admin")), notPermitted + " dirName:CN=admin", ""},
		{"directory not permitted, two levels up", leaf(below(team), subject("O=example", "CN=admin")), notPermitted, ""},
		{"intermediate not permitted", leaf(below(team, subject("CN=other"))), notPermitted + " dirName:CN=other", ""},
		{"directory in another type of string", leaf(team, subject("O=t61:example", "OU=team", "CN=b")), notPermitted, ""},
		{"alternative directory not permitted", leaf(team, names(directory("CN=admin"))), notPermitted, ""},
		{"excluded directory", leaf(ca(excludes(directory("O=Example")))), "exclude dirName", ""},
		{"excluded directory in wide letters", leaf(ca(excludes(directory("O=admins"))), subject("O=ａdmins", "CN=a")), "exclude dirName", ""},
		{"common name outside the domain", leaf(ca(critical(permits(dns("example.com")))), subject("CN=root-user")), notPermitted + " DNS:root-user", ""},
		{"common name outside the addresses", leaf(ca(permits(ip(10, 0, 0, 0, 255, 0, 0, 0))), subject("CN=11.1.2.3")), notPermitted + " IP:11.1.2.3", ""},
		{"DNS name outside the domain", leaf(ca(permits(dns("example.com"))), names(dns("example.net"))), "not permitted", ""},
		{"subdomain of the trust domain", leaf(ca(permits(uri("example.org"))), names(uri("spiffe://sub.example.org/a"))), "permit", ""},
		{"subdomain of the mail host", leaf(ca(permits(email("example.com"))), names(email("a@sub.example.com"))), "permit", ""},
		{"mail address of the subject", leaf(ca(permits(email("example.com"))), subject("EMAIL=ia5:a@example.net")), notPermitted, ""},
		{"constraint on user principal names", leaf(ca(permits(upn("@corp.test"))), names(upn("a@other.test"))), notPermitted, ""},
		{"constraint with a maximum", leaf(ca(permits(directory("O=example"), tagged(0x81, []byte{5})))), "a minimum or a maximum", ""},
		{"key for encryption only", plain(rsaKey, usage(x509.KeyUsageKeyEncipherment)), "keyUsage lacks digitalSignature", ""},
		{"no key usage at all", plain(extension([]byte{3, 1, 0}, 2, 5, 29, 15)), "keyUsage lacks digitalSignature", ""},
		{"an intermediate itself", first, "keyUsage lacks digitalSignature", ""},
		{"for servers only", plain(purposes(x509.ExtKeyUsageServerAuth)), "incompatible key usage", ""},
		{"for servers only, by Netscape", openssl(p256, "", "nsCertType=server"), "nsCertType lacks client", ""},
		{"unknown critical extension", plain(critical(extension([]byte{5, 0}, 1, 2, 3, 4))), "critical extension 1.2.3.4", ""},
		{"critical distribution point", plain(critical(point)), "critical crlDistributionPoints", ""},
		{"critical policy with a qualifier", leaf(ca(critical(policy(statement))), policy()), "certificatePolicies with qualifiers", ""},
		{"policy required", leaf(ca(extension(sequence(tagged(0x80, []byte{0})), 2, 5, 29, 36))), "invalid policies", ""},
		{"empty subject, names not critical", plain(subject(), names(uri("spiffe://example.org/d"))), "subjectAltName is not critical", ""},
		{"expired", plain(until(-time.Minute)), "has expired", ""},
		{"expired intermediate, and its successor", sending(leaf(renewed), outdated.Raw, o.root.Raw, renewed.Raw), "Java tries no other", ""},
		{"intermediate missing", sending(leaf(first)), "is not in client_ca_file", ""},
		{"signed by a client", leaf(plain()), "cannot sign this kind of certificate", ""},
		{"path too long", leaf(below(ca(func(c *issued) { c.MaxPathLenZero = true }))), "too many intermediates", ""},
		{"chain of 12", leaf(deep), "the client sent 12 certificates", ""},
		{"authority with P-224", leaf(ca(curve(elliptic.P224()))), "has the curve P-224", ""},
		{"self-signed", leaf(nil), "self-signed", ""},
		{"another key with the root's name", leaf(sign(t, nil, subject("CN=root"), isCA)), "cannot be verified with the trusted CA that has its issuer's name", ""},

		{"SHA-1", openssl(p256, "-sha1"), "signed with ECDSA-SHA1", "SHA-1"},
		{"RSA-PSS key", openssl("rsa-pss", ""), "RSA-PSS", "RSA-PSS"},
		{"_ in a PrintableString", plain(subject("CN=printable:svc_1")), "invalid PrintableString", "`_`"},
		{"@ in a PrintableString", plain(subject("CN=printable:a@b")), "invalid PrintableString", "`@`"},
		{name: "UniversalString", client: plain(subject("CN=universal:\x00\x00\x00a"))},
		{"critical directory constraint", leaf(ca(critical(permits(directory("O=example"))))), "such as directoryName", "critical name constraint"},
		{"only a user principal name, critical", plain(critical(names(upn("a@corp.test")))), "critical extension 2.5.29.17", "critical `subjectAltName`"},
		{"empty subject with a DNS name", plain(subject(), critical(names(dns("host.corp.test")))), "the subject is empty", "empty subject"},
		{"intermediate for servers only", leaf(ca(purposes(x509.ExtKeyUsageServerAuth))), "incompatible key usage", "`extendedKeyUsage`"},
		{"long subject", plain(subject("CN=" + strings.Repeat("a", 1100))), "want at most 1024", "subject above 1 KiB"},
		{"1,000 names", plain(names(many...)), "want at most 16384", "16 KiB"},
		{"chain of 7", leaf(below(below(below(below(second))))), "6 intermediate CAs", "more than 5 intermediates"},
		{"excluded directory, and an umlaut", leaf(ca(excludes(directory("O=admins"))), subject("O=Müller", "CN=a")), "exclude dirName", "other characters than ASCII"},
	}
}

// certificateForms sends each form to the broker, directly and through tiergate.
func (o *oracle) certificateForms(t *testing.T) {
	forms, page := o.forms(t), string(value(os.ReadFile("../../../docs/security.md"))(t))
	direct := map[string][]string{}
	var printed []string
	for _, f := range forms {
		for _, listener := range []string{bySubject, byURI} {
			direct[listener] = append(direct[listener], f.client.principal(t, o.address(listener)))
		}
		got := direct[bySubject][len(direct[bySubject])-1]
		t.Logf("%s: %.200q", f.name, got)
		if accepted := f.cause == "" || f.documented != ""; accepted != (got != noPrincipal) {
			t.Errorf("%s: at the broker it is %s", f.name, got)
		}
		if f.cause == "" && got != "User:" {
			printed = append(printed, strconv.Quote(got))
		}
		if !strings.Contains(page, f.documented) {
			t.Errorf("%s: docs/security.md does not mention %s", f.name, f.documented)
		}
	}
	const uris, issuer = `allowed_uris: ["spiffe://*/*", "spiffe://*/ns/*/sa/*"], `, "issuer: {cert_file: issuer.pem}"
	supplied := o.supply(t, forms)
	for _, c := range []struct{ name, listener, keys string }{
		{"issued, and allowed as the broker prints them", bySubject, "allowed_subjects: [" + strings.Join(printed, ", ") + "], " + issuer},
		{"issued, by URI", byURI, `allowed_subjects: "*", ` + issuer},
		{"supplied", bySubject, `allowed_subjects: "*", ` + supplied},
		{"supplied, by URI", byURI, `allowed_subjects: "*", ` + supplied},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := o.newProxy(t, c.listener, identities(uris+c.keys), verifying, len(forms)/10).start(t)
			for i, f := range forms {
				switch got, want := p.outcome(t, i, f.client), direct[c.listener][i]; {
				case f.cause == "" && got != want:
					t.Errorf("%s: %q, but directly %q", f.name, got, want)
				case f.cause != "" && (!strings.HasPrefix(got, noPrincipal) || !strings.Contains(got, f.cause)):
					t.Errorf("%s: %.300s\nwant a refusal with: %s", f.name, got, f.cause)
				}
			}
		})
	}
}

// supply makes a certificate with the subject and the URI names of each form, also of those that the
// broker refuses. A PrintableString of the common name becomes a UTF8String.
func (o *oracle) supply(t *testing.T, forms []form) string {
	var files []string
	seen := map[string]bool{}
	for _, f := range forms {
		var der []byte
		if c, ok := f.client.(*issued); ok {
			der = c.Raw
		} else {
			block, _ := pem.Decode(value(os.ReadFile(string(f.client.(opensslClient)) + ".pem"))(t))
			der = block.Bytes
		}
		c, err := x509.ParseCertificate(der)
		if err != nil || f.documented != "" {
			continue
		}
		commonName := string(oid(2, 5, 4, 3))
		raw := bytes.ReplaceAll(c.RawSubject, []byte(commonName+"\x13"), []byte(commonName+"\x0c"))
		if id := fmt.Sprintf("%x %v", raw, c.URIs); !seen[id] {
			seen[id] = true
			own := sign(t, o.root, func(own *issued) { own.RawSubject, own.URIs = raw, c.URIs })
			files = append(files, fmt.Sprintf("{cert_file: %q}", o.write(t, fmt.Sprintf("supplied/%d.pem", len(files)), own.keystore())))
		}
	}
	return "certificates: [" + strings.Join(files, ", ") + "]"
}
