// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"crypto/x509"
	"encoding/asn1"
	"strings"
	"testing"
)

func text(keyword, value string) rdnSET {
	return rdnSET{{keywords[keyword], asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: []byte(value)}}}
}

func tagged(oid asn1.ObjectIdentifier, tag int, value string) rdnSET {
	return rdnSET{{oid, asn1.RawValue{Tag: tag, Bytes: []byte(value)}}}
}

// der encodes a subject in the order of certificates: the most general name first.
func der(tb testing.TB, name ...rdnSET) []byte {
	tb.Helper()
	return must(marshalName(name))(tb)
}

func must[T any](value T, err error) func(testing.TB) T {
	return func(tb testing.TB) T {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
		return value
	}
}

var email = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}

// The text of a subject is also a pattern that matches it.
func TestSubjectText(t *testing.T) {
	for want, name := range map[string][]rdnSET{
		"CN=alice,OU=apps,O=example": {text("O", "example"), text("OU", "apps"), text("CN", "alice")},
		"O=example,CN=alice":         {text("CN", "alice"), text("O", "example")},
		"CN=admin,CN=alice":          {text("CN", "alice"), text("CN", "admin")},
		"UID=a,DC=example":           {tagged(keywords["DC"], asn1.TagIA5String, "example"), text("UID", "a")},
		"CN=a+OU=b":                  {append(text("CN", "a"), text("OU", "b")...)},
		`CN=a\,O\=b\+\<\>\#\;\"\\`:   {text("CN", `a,O=b+<>#;"\`)},
		`CN=\ \ a b\ `:               {text("CN", "  a b ")},
		"CN=Zoë":                     {text("CN", "Zoë")},
		"CN=#0c03610a62":             {text("CN", "a\nb")},
		"CN=#1e020061":               {tagged(keywords["CN"], asn1.TagBMPString, "\x00a")},
		"CN=#1401eb":                 {tagged(keywords["CN"], asn1.TagT61String, "\xeb")},
		"1.2.840.113549.1.9.1=#1603614062,CN=bob": {text("CN", "bob"), tagged(email, asn1.TagIA5String, "a@b")},
	} {
		got := must(parseSubject(der(t, name...)))(t)
		if got.String() != want {
			t.Errorf("subject %s, want %s", got, want)
		}
		if !must(ParsePattern(want))(t).Matches(got) {
			t.Errorf("%s does not match itself", want)
		}
	}
}

func TestUnusableSubjects(t *testing.T) {
	for want, raw := range map[string][]byte{
		"the subject is empty": der(t),
		"want at most 1024":    der(t, text("CN", strings.Repeat("a", maxSubjectBytes))),
		"invalid subject":      {0x30, 0x05},
	} {
		if _, err := SubjectOf(&x509.Certificate{RawSubject: raw}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestPatterns(t *testing.T) {
	org := text("O", "example")
	for _, c := range []struct {
		pattern string
		name    []rdnSET
		want    bool
	}{
		{"*", []rdnSET{org, text("CN", "any")}, true},
		{"CN=*,O=example", []rdnSET{org, text("CN", "a,b")}, true},
		{"CN=app-*,O=example", []rdnSET{org, text("CN", "app-1")}, true},
		{"CN=app-*,O=example", []rdnSET{org, text("CN", "my-app-1")}, false},
		{"CN=*,O=example", []rdnSET{org, text("OU", "admins"), text("CN", "a")}, false},
		{"CN=*,O=example", []rdnSET{org, append(text("CN", "a"), text("OU", "b")...)}, false},
		{"CN=*,O=example", []rdnSET{text("CN", "a,O=example")}, false},
		{"CN=*,O=example", []rdnSET{org, text("CN", `a\`)}, true},
		{"CN=*,O=example", []rdnSET{text("C", "DE"), org, text("CN", "a")}, false},
		{"User:CN=alice", []rdnSET{text("CN", "alice")}, true},
		{"CN=app,OU=long test+OU=test", []rdnSET{append(text("OU", "long test"), text("OU", "test")...), text("CN", "app")}, true},
		{`CN=\00a`, []rdnSET{tagged(keywords["CN"], asn1.TagBMPString, "\x00a")}, true},
		{"CN=ë", []rdnSET{tagged(keywords["CN"], asn1.TagT61String, "\xeb")}, true},
		{"CN=a\tb", []rdnSET{text("CN", "a\tb")}, true},
		{"CN=a.*", []rdnSET{text("CN", "ab")}, false},
		{"CN=alice", []rdnSET{text("CN", "Alice")}, false},
		{"CN=alice", []rdnSET{text("CN", "alice"), text("CN", "admin")}, false},
		{"CN=alice", []rdnSET{text("CN", "admin"), text("CN", "alice")}, false},
		{`CN=\*.example.com`, []rdnSET{text("CN", "*.example.com")}, true},
		{`CN=\*.example.com`, []rdnSET{text("CN", "a.example.com")}, false},
		{"1.2.840.113549.1.9.1=*,CN=bob", []rdnSET{text("CN", "bob"), tagged(email, asn1.TagIA5String, "a@b")}, true},
	} {
		subject := must(parseSubject(der(t, c.name...)))(t)
		if got := must(ParsePattern(c.pattern))(t).Matches(subject); got != c.want {
			t.Errorf("%s matches %s: %v, want %v", c.pattern, subject, got, c.want)
		}
	}
}

func TestInvalidPatterns(t *testing.T) {
	for pattern, want := range map[string]string{
		"":                 "want TYPE=value",
		"alice":            "want TYPE=value",
		"CN=alice,":        "want TYPE=value",
		`CN=alice\`:        "want TYPE=value",
		"emailAddress=a@b": `unknown attribute type "emailAddress"`,
		"CN=*, O=example":  "want the form 'CN=*,O=example'",
		"cn=alice":         "want the form 'CN=alice'",
		"CN=a=b":           `want the form 'CN=a\=b'`,
		"2.5.4.5=7":        "want the form '2.5.4.5=#0c0137'",
		"CN=#xy":           "want hexadecimal digits",
		"7=a":              "invalid object identifier",
	} {
		if _, err := ParsePattern(pattern); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", pattern, err, want)
		}
	}
}

// Whatever a value contains, it stays one value, and its text names no other subject.
func FuzzValues(f *testing.F) {
	for _, seed := range []string{"alice", "a,O=example", `a\`, "#00", " ", "a\x00", "a+OU=b", "*", "\xff"} {
		f.Add(seed)
	}
	one, two := must(ParsePattern("CN=*"))(f), must(ParsePattern("CN=*,O=example"))(f)
	f.Fuzz(func(t *testing.T, value string) {
		_, _ = ParsePattern(value) // must not panic
		value = value[:min(len(value), 500)]
		subject := must(parseSubject(der(t, text("CN", value))))(t)
		if !one.Matches(subject) || two.Matches(subject) {
			t.Errorf("%q is written as %s", value, subject)
		}
		if back := must(encodeSubject(strings.ReplaceAll(subject.text, "*", `\*`)))(t); string(back) != subject.der {
			t.Errorf("%s is read as %x, want %x", subject, back, subject.der)
		}
	})
}
