// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var (
	oidNameConstraints = asn1.ObjectIdentifier{2, 5, 29, 30}
	oidEmail           = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
)

// subtree is a GeneralSubtree (RFC 5280, 4.2.1.10).
type subtree struct {
	Base    asn1.RawValue
	Minimum int `asn1:"optional,tag:0"`
	Maximum int `asn1:"optional,tag:1,default:-1"`
}

// relation is whether a name is in a subtree.
type relation int

const (
	outside relation = iota
	// unclear counts as excluded, and as not permitted.
	unclear
	inside
)

func insideIf(is bool) relation { return map[bool]relation{true: inside}[is] }

// checkConstraints applies the name constraints of a CA to the certificates below it, as Java does. The check of
// crypto/x509 is not enough: it ignores directory names and the common name, and lets a host name cover its subdomains.
func checkConstraints(authority *x509.Certificate, below []*x509.Certificate) error {
	e, has := extension(authority, oidNameConstraints)
	if !has || len(below) == 0 {
		return nil
	}
	var constraints struct {
		Permitted []subtree `asn1:"optional,tag:0"`
		Excluded  []subtree `asn1:"optional,tag:1"`
	}
	_, err := asn1.Unmarshal(e.Value, &constraints)
	hasBounds := func(s subtree) bool { return s.Minimum != 0 || s.Maximum != -1 }
	if err != nil || slices.ContainsFunc(slices.Concat(constraints.Permitted, constraints.Excluded), hasBounds) {
		return fmt.Errorf("the name constraints of '%s' are invalid, or have a minimum or a maximum", authority.Subject)
	}
	for i, c := range below {
		if i > 0 && selfIssued(c) {
			continue
		}
		for _, name := range constrainedNames(c) {
			if best, _ := name.relate(constraints.Excluded); best != outside {
				return fmt.Errorf("the name constraints of '%s' exclude %v", authority.Subject, name)
			}
			if best, applies := name.relate(constraints.Permitted); applies && best != inside {
				return fmt.Errorf("the name constraints of '%s' do not permit %v", authority.Subject, name)
			}
		}
	}
	return nil
}

// hostName is the form of a common name that Java treats as a DNS name.
var hostName = regexp.MustCompile(`^[[:alnum:]][[:alnum:]-]*(\.[[:alnum:]][[:alnum:]-]*)*$`)

// constrainedNames returns the subject and the alternative names. If the alternative names include no e-mail address or
// no DNS name, the subject's e-mail address or common name counts instead.
func constrainedNames(c *x509.Certificate) []generalName {
	e, hasAlternative := extension(c, oidAlternativeNames)
	names := parseNames(e.Value)
	lacks := func(kind int) bool {
		return !slices.ContainsFunc(names, func(n generalName) bool { return n.kind == kind })
	}
	for _, a := range c.Subject.Names {
		if a.Type.Equal(oidEmail) && !hasAlternative {
			names = append(names, generalName{kindEmail, fmt.Sprint(a.Value)})
		}
	}
	switch ip, err := netip.ParseAddr(c.Subject.CommonName); {
	case err == nil && lacks(kindIP):
		names = append(names, generalName{kindIP, string(ip.AsSlice())})
	case err != nil && lacks(kindDNS) && hostName.MatchString(c.Subject.CommonName):
		names = append(names, generalName{kindDNS, c.Subject.CommonName})
	}
	if len(c.Subject.Names) > 0 {
		names = append(names, generalName{kindDirectory, string(c.RawSubject)})
	}
	return names
}

// relate returns the closest relation to the subtrees of the name's kind, and whether there are any.
func (n generalName) relate(subtrees []subtree) (best relation, applies bool) {
	for _, s := range subtrees {
		if s.Base.Tag == n.kind {
			best = max(best, n.within(string(s.Base.Bytes)))
			applies = true
		}
	}
	return best, applies
}

func (n generalName) within(base string) relation {
	switch n.kind {
	case kindDirectory:
		return directoryWithin(n.value, base)
	case kindDNS:
		return max(hostWithin(n.value, base), hostWithin(n.value, "."+base))
	case kindEmail:
		if strings.Contains(base, "@") {
			return insideIf(strings.EqualFold(n.value, base))
		}
		return hostWithin(n.value[strings.LastIndexByte(n.value, '@')+1:], base)
	case kindURI:
		if u, err := url.Parse(n.value); err == nil && hostName.MatchString(u.Hostname()) {
			return hostWithin(u.Hostname(), base)
		}
	case kindIP:
		half := len(base) / 2
		return insideIf(len(n.value) == half &&
			(&net.IPNet{IP: net.IP(base[:half]), Mask: net.IPMask(base[half:])}).Contains(net.IP(n.value)))
	}
	return unclear
}

// hostWithin compares with one host, or with a dot and a domain.
func hostWithin(host, base string) relation {
	if base == "" {
		return unclear
	}
	host, base = strings.ToLower(host), strings.ToLower(base)
	return insideIf(host == base || base[0] == '.' && strings.HasSuffix(host, base))
}

// directoryWithin compares the first parts of a name with all parts of base.
func directoryWithin(name, base string) relation {
	var parts, first []rdnSET
	_, nameErr := asn1.Unmarshal([]byte(name), &parts)
	if _, err := asn1.Unmarshal([]byte(base), &first); err != nil || nameErr != nil {
		return unclear
	}
	if len(parts) < len(first) {
		return outside
	}
	result := inside
	for i := range first {
		result = min(result, containsAll(parts[i], first[i]), containsAll(first[i], parts[i]), insideIf(len(parts[i]) == len(first[i])))
	}
	return result
}

func containsAll(rdn, wanted rdnSET) relation {
	result := inside
	for _, w := range wanted {
		best := outside
		for _, a := range rdn {
			best = max(best, a.equals(w))
		}
		result = min(result, best)
	}
	return result
}

// equals compares canonical forms, in which case and repeated spaces do not count. Java also
// normalises Unicode, so different values with other characters than ASCII are unclear.
func (a attribute) equals(b attribute) relation {
	isText := func(v asn1.RawValue) bool { return v.Tag == asn1.TagUTF8String || v.Tag == asn1.TagPrintableString }
	switch {
	case !a.Type.Equal(b.Type):
		return outside
	case bytes.Equal(a.Value.FullBytes, b.Value.FullBytes):
		return inside
	case a.keyword() == "" || !isText(a.Value) || !isText(b.Value):
		return outside
	case bytes.Equal(a.Value.Bytes, b.Value.Bytes):
		return inside
	case bytes.ContainsFunc(slices.Concat(a.Value.Bytes, b.Value.Bytes), func(r rune) bool {
		return r > unicode.MaxASCII || unicode.IsControl(r)
	}):
		return unclear
	}
	return insideIf(slices.EqualFunc(bytes.Fields(a.Value.Bytes), bytes.Fields(b.Value.Bytes), bytes.EqualFold))
}
