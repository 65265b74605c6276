// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
	"strings"
	"testing"
)

// file returns one that testdata/make.sh has made with OpenSSL or keytool.
func file(t testing.TB, name string) File {
	t.Helper()
	content, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return File{Name: name, Content: content}
}

// names returns those of certificates, or the error.
func names(list []*x509.Certificate, err error) string {
	if err != nil {
		return err.Error()
	}
	var all []string
	for _, c := range list {
		all = append(all, c.Subject.CommonName)
	}
	return strings.Join(all, " ")
}

func chain(cert, key File, password string) string {
	pair, err := KeyPair(cert, key, Password{Setting: "store"}, Password{password, "key"})
	if err != nil {
		return err.Error()
	}
	return names(x509.ParseCertificates(slices.Concat(pair.Certificate...)))
}

func TestKeyPair(t *testing.T) {
	for _, c := range []struct{ cert, key, password, want string }{
		{"client.pem", "plain.key", "", "client"},
		{"client.pem", "aes256.key", "changeit", "client"},
		{"client.pem", "aes128-sha1.key", "changeit", "client"},
		{"client.pem", "des3-sha512.key", "changeit", "client"},
		{"client.pem", "pbes1.key", "changeit", "client"},
		{"client.pem", "traditional.key", "changeit", "client"},
		{"openssl.p12", "openssl.p12", "changeit", "client ca"},
		{"ca-first.p12", "ca-first.p12", "changeit", "client ca"},
		{"ca-first.jks", "ca-first.jks", "changeit", "client ca"},

		{"client.pem", "aes256.key", "", `"aes256.key" needs a password; want it in key`},
		{"client.pem", "aes256.key", "wrong", `"aes256.key" is damaged, or the password in key is wrong`},
		{"client.pem", "pbes1.key", "wrong", `"pbes1.key" is damaged, or the password in key is wrong`},
		{"client.pem", "traditional.key", "wrong", `"traditional.key" is damaged, or the password in key is wrong`},
		{"client.pem", "scrypt.key", "changeit", `"scrypt.key" ` + errEncryption.Error()},
		{"openssl.p12", "openssl.p12", "", `"openssl.p12" needs a password; want it in store`},
		{"ca-first.jks", "ca-first.jks", "wrong", `"ca-first.jks" is damaged, or the password in key is wrong`},
		{"trust.p12", "trust.p12", "changeit", `"trust.p12" contains no private key`},
		{"trust.jks", "trust.jks", "changeit", `"trust.jks" contains no private key`},
		{"openssl.p12", "plain.key", "changeit", `"openssl.p12" is a key store, which has its own key; remove "plain.key"`},
		{"ca.pem", "plain.key", "", `"plain.key" is not the key of the certificate in "ca.pem"; want the matching key`},
	} {
		if got := chain(file(t, c.cert), file(t, c.key), c.password); got != c.want {
			t.Errorf("%s, %s, %q:\ngot  %s\nwant %s", c.cert, c.key, c.password, got, c.want)
		}
	}
}

func TestAuthorities(t *testing.T) {
	for _, c := range []struct{ name, password, want string }{
		{"ca.pem", "", "ca"},
		{"trust.p12", "changeit", "ca"},
		{"trust.jks", "changeit", "ca"},
		{"trust.jks", "", "ca"},
		{"ca-first.jks", "", "ca client"},
		{"ca-first.p12", "changeit", "ca client"},
		{"openssl.p12", "changeit", "client"},
		{"trust.p12", "", `"trust.p12" needs a password; want it in trust`},
		{"trust.jks", "wrong", `"trust.jks" is damaged, or the password in trust is wrong`},
		{"unmarked.p12", "changeit", `"unmarked.p12" has no certificate that is marked as trusted, which Java requires too; want the certificates as PEM (openssl pkcs12 -nokeys -in OLD -out NEW.pem)`},
		{"plain.key", "", `"plain.key" contains only PRIVATE KEY; want a CERTIFICATE block`},
	} {
		if got := names(Authorities(file(t, c.name), Password{c.password, "trust"})); got != c.want {
			t.Errorf("%s, %q:\ngot  %s\nwant %s", c.name, c.password, got, c.want)
		}
	}
}

func TestFormsOfPEM(t *testing.T) {
	ca, client, key := string(file(t, "ca.pem").Content), string(file(t, "client.pem").Content), string(file(t, "plain.key").Content)
	all := client + ca + key
	for name, text := range map[string]string{
		"the authority first": ca + key + client,
		"CRLF":                strings.ReplaceAll(all, "\n", "\r\n"),
		"CR":                  strings.ReplaceAll(all, "\n", "\r"),
		"indented":            "  " + strings.ReplaceAll(all, "\n", "\n  "),
		"one line":            strings.ReplaceAll(all, "\n", " "),
		"joined":              strings.TrimSpace(client) + ca + key,
		"commented out":       all + "# " + ca,
	} {
		f := File{Content: []byte(text)}
		if got := chain(f, f, ""); got != "client ca" {
			t.Errorf("%s: %s", name, got)
		}
	}
	der := func(text string) File {
		block, _ := pem.Decode([]byte(text))
		return File{Content: block.Bytes}
	}
	if got := chain(der(client), der(key), ""); got != "client" {
		t.Errorf("DER: %s", got)
	}
	for skip, want := range map[bool]string{true: "ca", false: `"f" is damaged or incomplete: only 1 of its 2 PEM blocks can be read`} {
		if got := names(Authorities(File{Name: "f", Content: []byte(ca + client[:100]), SkipDamaged: skip}, Password{})); got != want {
			t.Errorf("cut off: got %s, want %s", got, want)
		}
	}
}

// Whatever an encrypted key has: no panic, and a key or an error.
func FuzzDecryptPKCS8(f *testing.F) {
	for _, name := range []string{"aes256.key", "pbes1.key"} {
		block, _ := pem.Decode(file(f, name).Content)
		f.Add(block.Bytes)
		f.Add(bytes.Replace(block.Bytes, []byte{4, 16}, []byte{4, 15}, 1))
	}
	f.Fuzz(func(t *testing.T, der []byte) {
		if key, err := new(budget).decryptPKCS8(der, Password{Text: "changeit"}); (key == nil) == (err == nil) {
			t.Errorf("got %v and %v", key, err)
		}
	})
}
