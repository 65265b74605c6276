// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"bytes"
	"crypto/tls"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"slices"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"tiergate/loadtest/rig/authority"
)

// test/e2e/identity compares many more stores with Java.
func TestEncodingsOfPKCS12(t *testing.T) {
	pair, err := KeyPair(file(t, "client.pem"), file(t, "plain.key"), Password{}, Password{})
	if err != nil {
		t.Fatal(err)
	}
	for i, encoder := range []*pkcs12.Encoder{pkcs12.LegacyRC2, pkcs12.LegacyDES, pkcs12.Modern2023, pkcs12.Modern2026} {
		for _, password := range []string{"", "geändert"} {
			content, err := encoder.Encode(pair.PrivateKey, pair.Leaf, nil, password)
			if err != nil {
				t.Fatal(err)
			}
			f := File{Name: "f", Content: content}
			if got := chain(f, f, password); got != "client" {
				t.Errorf("encoding %d with the password %q: %s", i, password, got)
			}
			if got := chain(f, f, "wrong"); got != `"f" is damaged, or the password in key is wrong` {
				t.Errorf("encoding %d with a wrong password: %s", i, got)
			}
		}
	}
}

func TestBER(t *testing.T) {
	for ber, want := range map[string]string{
		"3080248004016104016200000000": "[ab]", "30820004048101" + "63": "[c]", "3080040161": "invalid", "0480": "invalid", "308500": "invalid", "30030402": "invalid",
		string(bytes.Repeat([]byte("3080"), 100_000)): "invalid",
	} {
		raw, _ := hex.DecodeString(ber)
		var list [][]byte
		got := "invalid"
		if unmarshalBER(raw, &list) {
			got = fmt.Sprintf("%s", list)
		}
		if got != want {
			t.Errorf("%.40s: got %s, want %s", ber, got, want)
		}
	}
}

func TestInvalidEntryCostsOnlyItself(t *testing.T) {
	var warnings []string
	invalid := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte{0x30, 0}})
	f := File{Name: "f", Content: slices.Concat(invalid, file(t, "ca.pem").Content), Warn: func(text string) { warnings = append(warnings, text) }}
	const want = `ca ["f" contains an invalid certificate, number 1: malformed tbs certificate; it is skipped]`
	if got := names(Authorities(f, Password{})) + " " + fmt.Sprint(warnings); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestChoose(t *testing.T) {
	keys, issuers := Keys{file: "f", setting: "alias"}, map[string][]byte{}
	for i, c := range []struct {
		authority, name string
		left            time.Duration
	}{{"a", "renewed", -time.Minute}, {"a", "renewed", time.Hour}, {"b", "other", time.Hour}} {
		ca, err := authority.New(c.authority)
		if err != nil {
			t.Fatal(err)
		}
		pair, err := ca.Issue(authority.Leaf{Name: c.name, NotAfter: time.Now().Add(c.left)})
		if err != nil {
			t.Fatal(err)
		}
		keys.list, issuers[c.authority] = append(keys.list, namedKey{fmt.Sprint(i), new(pair.TLS())}), pair.Certificate.RawIssuer
	}
	for trusted, want := range map[string]string{
		"a": "1", "b": "2", "c": "-1",
		"ab": `"f" has several keys from CAs that the broker trusts: "0" (CN=renewed), "1" (CN=renewed), "2" (CN=other); set alias to choose one`,
	} {
		request := &tls.CertificateRequestInfo{Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256}}
		for _, name := range trusted {
			request.AcceptableCAs = append(request.AcceptableCAs, issuers[string(name)])
		}
		pair, err := keys.Choose(request)
		got := fmt.Sprint(slices.Index(keys.All(), pair))
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", trusted, got, want)
		}
	}
}

// Whatever a PKCS #12 file has: no panic, and certificates or an error.
func FuzzPKCS12(f *testing.F) {
	for _, name := range []string{"openssl.p12", "ca-first.p12", "unmarked.p12"} {
		f.Add(file(f, name).Content, "changeit")
		f.Add(file(f, name).Content, "")
	}
	f.Fuzz(func(t *testing.T, content []byte, password string) {
		if !isPKCS12(content) {
			return
		}
		chain(File{Content: content}, File{Content: content}, password)
		if list, err := Authorities(File{Content: content}, Password{Text: password}); (len(list) == 0) == (err == nil) {
			t.Errorf("got %v and %v", list, err)
		}
	})
}
