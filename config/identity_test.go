// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"tiergate/loadtest/rig/authority"
)

// identityFiles are certificateFiles, with an issuer and its key in issuer.pem.
func identityFiles(t *testing.T) string {
	t.Helper()
	dir := certificateFiles(t)
	ca, err := authority.New("root")
	if err != nil {
		t.Fatal(err)
	}
	issuer, err := ca.Issue(authority.Leaf{Name: "issuer", CA: true})
	if err == nil {
		err = authority.Write(filepath.Join(dir, "issuer.pem"), issuer.Keystore())
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

const verifyingListener = "    tls: {cert_file: both.pem, client_ca_file: ca.pem}\n"

func TestClientIdentity(t *testing.T) {
	dir := identityFiles(t)
	c, err := Parse(filepath.Join(dir, "f"), []byte(secured(`  tls:
    key_password_file: password
    client_identity:
      allowed_subjects: ["CN=a", 'CN=*,O=b\, c']
      certificates: [{cert_file: a.pem, key_file: a.key}]
      issuer: {cert_file: issuer.pem}
`, verifyingListener)))
	if err != nil {
		t.Fatal(err)
	}
	file := func(name string) File { return File(filepath.Join(dir, name)) }
	want := &ClientIdentity{
		AllowedSubjects: []SubjectPattern{"CN=a", `CN=*,O=b\, c`}, Certificates: []KeyPair{{CertFile: file("a.pem"), KeyFile: file("a.key")}},
		Issuer: &Issuer{KeyPair{CertFile: file("issuer.pem")}, Duration(time.Hour), 10_000, ""},
	}
	if got := c.Upstream.TLS.ClientIdentity; !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestClientIdentityFaults(t *testing.T) {
	dir := identityFiles(t)
	position := regexp.MustCompile(`(?m)^f:\d+:\d+: (upstream\.tls\.(client_identity\.)?)?`)
	check := func(tls, listener string, want ...string) {
		t.Helper()
		_, err := Parse(filepath.Join(dir, "f"), []byte(secured("  tls: {"+tls+"}\n", listener)))
		got := "no fault"
		if err != nil {
			got = position.ReplaceAllString(strings.ReplaceAll(err.Error(), dir+"/", ""), "")
		}
		if got != strings.Join(want, "\n") {
			t.Errorf("%s\ngot:\n%s\nwant:\n%s", tls, got, strings.Join(want, "\n"))
		}
	}
	block := func(keys string, want ...string) {
		t.Helper()
		check("client_identity: {"+keys+"}", verifyingListener, want...)
	}
	const issuer, why = "issuer: {cert_file: issuer.pem}", "client_identity needs a verified certificate of every client"
	const valid = "client_identity: {allowed_subjects: ['*'], " + issuer + "}"

	check(valid, "", "listeners[0].tls: missing: "+why+"; want a tls block with client_ca_file")
	check(valid, "    tls: {cert_file: both.pem}\n", "listeners[0].tls.client_ca_file: missing: "+why+"; want the CAs that issue client certificates")
	check(valid, "    tls: {cert_file: both.pem, client_ca_file: ca.pem, client_auth: request}\n", `listeners[0].tls.client_auth: invalid value "request": `+why+"; want require")
	check("cert_file: both.pem, share_identity: true, "+valid, verifyingListener,
		"share_identity: conflicts with client_identity, which gives each client its own identity: remove one of them")
	block(issuer, "allowed_subjects: missing: want "+wantSubjects)
	block("allowed_subjects: [], "+issuer, "allowed_subjects: missing: want "+wantSubjects)
	block("allowed_subjects: ['CN=a, O=b'], certificates: [{cert_file: both.pem}]",
		`allowed_subjects[0]: invalid subject "CN=a, O=b": no subject is written like this: want the form 'CN=a,O=b'`)
	for list, parts := range map[string]string{
		"CN=*,OU=apps,O=example": "'CN=*' and 'OU=apps'", `"CN=b", CN=a, O=example`: "'CN=a' and 'O=example'", "CN=*,CN=Users": "'CN=*' and 'CN=Users'",
	} {
		block("allowed_subjects: ["+list+"], "+issuer,
			"allowed_subjects: without quotes, the comma makes two subjects of "+parts+", and each would be allowed by itself: want "+wantSubjects)
	}
	block("allowed_subjects: [CN=a,CN=b, CN=c*, 'O=d'], "+issuer, "no fault")
	for lines, want := range map[string]bool{"CN=*|OU=apps|O=example": true, "CN=a|UID=b|CN=*,OU=apps|O=SPIRE,C=US": false, "CN=a|'O=b'": false} { // as Helm writes lists
		_, err := Parse(filepath.Join(dir, "f"), []byte(secured("  tls:\n    client_identity:\n      "+issuer+"\n      allowed_subjects:\n      - "+
			strings.ReplaceAll(lines, "|", "\n      - ")+"\n", verifyingListener)))
		if (err != nil) != want || want && !strings.Contains(err.Error(), "without quotes") {
			t.Errorf("%s: %v", lines, err)
		}
	}
	block("allowed_uris: 'spiffe://a/*', "+issuer, "no fault")
	block("allowed_uris: [web], "+issuer, `allowed_uris[0]: invalid URI name "web": want a URI with a scheme, e.g. "spiffe://example.org/ns/*/sa/billing"`)
	block("allowed_subjects: CN=a, allowed_uris: ['a://b'], certificates: [{cert_file: both.pem}]",
		"allowed_uris[0]: no certificate has the URI name 'a://b': add one to certificates, or set issuer")
	block("allowed_subjects: CN=a, issuer: {cert_file: issuer.pem, crl_url: a.crl}",
		`issuer.crl_url: invalid URL "a.crl": want the URL of the issuer's revocation list, e.g. http://pki.example.com/issuer.crl`)
	block("allowed_subjects: [CN=a]", "client_identity: missing certificates for the brokers: want issuer, certificates, or both")
	block("allowed_subjects: [CN=a], issuer: {cert_file: both.pem, lifetime: 25h, max_cached: 0}",
		`issuer.cert_file: "both.pem" is not a CA certificate; want basicConstraints CA:TRUE`,
		`issuer.lifetime: invalid value "25h": want from 1m to 24h`,
		`issuer.max_cached: invalid value "0": want a positive number of certificates; otherwise every connection costs a signature`)
	block("allowed_subjects: [CN=a], issuer: {}", "issuer.cert_file: missing: want "+wantCertFile)
	block("allowed_subjects: [CN=a], certificates: [{cert_file: a.pem, key_file: none.key}]",
		`certificates[0].key_file: "none.key" cannot be read: no such file or directory`)
	block("allowed_subjects: [CN=b], certificates: [{cert_file: both.pem}]",
		`certificates[0].cert_file: "both.pem" has the subject 'CN=a', which is not in allowed_subjects`)
	block("allowed_subjects: [CN=a], certificates: [{cert_file: both.pem}, {cert_file: both.pem}]",
		`certificates[1].cert_file: "both.pem" has the duplicate subject 'CN=a', already used by certificates[0]`)
	block("allowed_subjects: [CN=a, CN=b*], certificates: [{cert_file: both.pem}]",
		"allowed_subjects[1]: no certificate has the subject 'CN=b*': add one to certificates, or set issuer")

	check("skip_hostname_verification: true", "",
		"skip_hostname_verification: missing ca_file: anybody can get a certificate from the system's CAs; want the CAs of the brokers")
	check("skip_hostname_verification: true, insecure_skip_verify: true", "",
		"skip_hostname_verification: has no effect with insecure_skip_verify, which accepts every certificate: remove one of them")
}
