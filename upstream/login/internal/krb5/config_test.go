// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

// dns has the records of a test.
type dns map[string][]string

func (d dns) LookupSRV(_ context.Context, service, proto, name string) (_ string, records []*net.SRV, _ error) {
	for _, target := range d["_"+service+"._"+proto+"."+name] {
		records = append(records, &net.SRV{Target: target, Port: 750})
	}
	return "", records, nil
}

func (d dns) LookupHost(_ context.Context, host string) ([]string, error) {
	if d[host] == nil {
		return nil, errors.New("no such host")
	}
	return d[host], nil
}

// configOf reads the files first and second of KRB5_CONFIG, which a form feed separates.
func configOf(t *testing.T, text string, o Options) (*config, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	first, second, _ := strings.Cut(text, "\f")
	if err := errors.Join(os.WriteFile("first", []byte(first), 0o600), os.WriteFile("second", []byte(second), 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KRB5_CONFIG", "none:first:second")
	return readConfig(o)
}

// test/e2e/identity gives such forms to kinit and Java too.
func TestKDCsOfConfig(t *testing.T) {
	const a, b = "[realms]\nR = {\nkdc = a\n}", "\n[realms]\nR = {\nkdc = b\n}\n"
	for text, want := range map[string]string{
		a:                                    "[udp/a:88 tcp/a:88]",
		a + b:                                "[udp/a:88 udp/b:88 tcp/a:88 tcp/b:88]",
		a + "\f" + b:                         "[udp/a:88 udp/b:88 tcp/a:88 tcp/b:88]",
		a + "*\f" + b:                        "[udp/a:88 tcp/a:88]",
		"[realms]*" + b + "\f" + a:           "[udp/b:88 tcp/b:88]",
		"[realms]\nR* = {\nkdc = a\n}\f" + b: "[udp/a:88 tcp/a:88]",
		"[realms]\nR = {\nkdc* = a\n}\f" + b: "[udp/a:88 tcp/a:88]",
		"[libdefaults]\nudp_preference_limit = 1\n" + a:                                                                                  "[tcp/a:88 udp/a:88]",
		"[libdefaults]\nR = {\nudp_preference_limit = 1\n}\n" + a:                                                                        "[udp/a:88 tcp/a:88]",
		"any text\n[logging]\nnot a relation\n" + a:                                                                                      "[udp/a:88 tcp/a:88]",
		"[realms]\r\nR =\r\n{\r\n\tkdc=\"[::1]:750\" \r\n; kdc = c\r\n} # R\r\n":                                                         "[udp/[::1]:750 tcp/[::1]:750]",
		"[realms]\nR = { # R\nauth_to_local_names = {\nkdc = user\n}\nauth_to_local = RULE:[1:$1](^.{2};$)s/}//\nkdc = a # the first\n}": "[udp/a:88 tcp/a:88]",
		"[realms]\nR = {\nkdc = tcp/a:1, udp/::1 https://proxy/KdcProxy /run/kdc\n}":                                                     "[udp/[::1]:88 tcp/a:1]",
		"": "[udp/kdc.r.:750 tcp/other.r.:750]",

		"[realms]\nR = {\nkdc = https://proxy/KdcProxy\n}":                 `has only the kdc "https://proxy/KdcProxy" for the realm "R", which is not supported: want HOST or HOST:PORT`,
		"[libdefaults]\ndns_lookup_kdc = off\n[realms]\nr = {\nkdc = a\n}": `has no kdc for the realm "R"; its realms are ["r"]`,
		"[realms]\nR = {\nkdc a\n}":                                        "first, line 3: invalid line: want NAME = VALUE, NAME = {, or the } that closes one",
		a + "\n}":                                                          "first, line 5: invalid line: want NAME = VALUE, NAME = {, or the } that closes one",
		"[realms":                                                          "first, line 1: invalid section: want [NAME]",
		"module /lib/x.so:y":                                               "a loadable module is not supported: want a file with [libdefaults] and [realms]",
		"include gone\f" + a:                                               "open gone: no such file or directory",
		"include\tfirst":                                                   "more than 100 files are included",
		"include first" + strings.Repeat("\n", 3<<20):                      "its files have more than 4 MiB together",
		"[a]\n" + strings.Repeat("a = {\n", maxRelations):                  "its files have more than 50000 settings together",
		"[libdefaults]\npermitted_enctypes = camellia":                     "has no supported type of encryption: want one of AES, such as aes256-cts-hmac-sha1-96",
	} {
		c, err := configOf(t, text, Options{})
		var kdcs []endpoint
		if err == nil {
			records := dns{"_kerberos._udp.R.": {"kdc.r."}, "_kerberos._tcp.R.": {"other.r.", "."}}
			kdcs, err = (&transport{resolver: records}).kdcs(t.Context(), c, "R", 200)
		}
		if got := fmt.Sprint(kdcs); err == nil && got != want || err != nil && !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%.200q:\ngot  %s, %v\nwant %s", text, got, err, want)
		}
	}
}

func TestRealmsOfConfig(t *testing.T) {
	c, err := configOf(t, "[libdefaults]\ndefault_realm = FILE\n[realms]\nJAVA = {\nkdc = c\n}\n"+
		"[domain_realm]\ncrash.mit.edu = HOST\n.dev.mit.edu = BELOW\nmit.edu = ALL\n[capaths]\nA = {\nB = .\nD = B\nD = C\n}", Options{Realm: "JAVA", KDCs: "a:b"})
	if err != nil {
		t.Fatal(err)
	}
	for host, want := range map[string]string{
		"crash.mit.edu": "HOST", "a.dev.mit.edu": "BELOW", "dev.mit.edu": "ALL", "mit.edu": "ALL", "submit.edu": "", "kafka": "", "": "",
	} {
		if got := c.realmOf(host); got != want {
			t.Errorf("%q is in the realm %q, want %q", host, got, want)
		}
	}
	kdcs, _ := new(transport).kdcs(t.Context(), c, c.defaultRealm, 0)
	if got, want := fmt.Sprint(c.path("A", "B"), c.path("A", "D"), c.path("B", "D"), kdcs), "[B] [B C D] [D] [udp/a:88 udp/b:88 tcp/a:88 tcp/b:88]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEncryptionTypes(t *testing.T) {
	for text, want := range map[string]string{
		"": "[18 17 20 19] [18 17 20 19]",
		"permitted_enctypes = aes-sha2, camellia +RC4":                                            "[20 19 23] [20 19 23]",
		"default_tkt_enctypes = DEFAULT -des3 -rc4 -aes128-cts\npermitted_enctypes = aes256-sha1": "[18 20 19] [18]",
	} {
		c, err := configOf(t, "[libdefaults]\n"+text, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(c.loginTypes, c.sessionTypes); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"3600": time.Hour, "36:00": 36 * time.Hour, "1-0:00:30": 24*time.Hour + 30*time.Second, "1d 2H3m": 26*time.Hour + 3*time.Minute, "soon": 0, "": 0,
	} {
		if got := duration(text); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}

func FuzzConfig(f *testing.F) {
	f.Add("[libdefaults]*\ndefault_realm = \"R\\n\"\nticket_lifetime = 1d\npermitted_enctypes = aes -rc4\n[realms]\nR* =\n{ kdc = [::1]:1\na = {\n}\n}*\n[domain_realm]\n.b = R\n[capaths]\nR = {\nS = T .\n}")
	f.Fuzz(func(t *testing.T, text string) {
		p := profile{file: 1, files: maxFiles} // so it includes none
		if p.parse("fuzz", text) != nil {
			return
		}
		c, err := newConfig("fuzz", &p, Options{})
		if err != nil {
			return
		}
		kdcs, err := (&transport{resolver: dns{}}).kdcs(t.Context(), c, c.defaultRealm, 0)
		if (err == nil) == (len(kdcs) == 0) || len(kdcs) > 2*maxKDCs || len(c.path(c.realmOf("a.b"), "S")) > maxHops+1 || c.lifetime <= 0 {
			t.Errorf("KDCs %v, %v; lifetime %v", kdcs, err, c.lifetime)
		}
	})
}
