// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package tlsgroup reads the names of the groups for the key exchange of TLS.
//
// By default, crypto/tls offers a key of ML-KEM, so its ClientHello has about 1,500 bytes and needs two TCP segments.
// Some routers that choose a broker by the server name read only the first segment.
package tlsgroup

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
)

const (
	// Small lists groups with which a ClientHello fits into one segment.
	Small = "X25519,P-256,P-384"
	// SmallInConfig is the setting of a configuration that chooses them.
	SmallInConfig = "upstream.tls.groups: [" + Small + "]"
	// Wanted describes the accepted names, for use after "want ".
	Wanted = "some of X25519, P-256, P-384, P-521, X25519MLKEM768, SecP256r1MLKEM768 and SecP384r1MLKEM1024"
)

// Hint returns the end of an error that such a router can cause. It is empty if no setting chooses the groups.
func Hint(setting string) string {
	if setting == "" {
		return ""
	}
	return "; if a router in between cannot read a large TLS hello, try " + setting
}

// IsKnown reports whether crypto/tls has a group with this name.
func IsKnown(name string) bool { return lookup(name) != 0 }

// lookup returns the group that has this name in OpenSSL, Java or Go, in any case, or else 0.
func lookup(name string) tls.CurveID {
	switch strings.ToLower(name) {
	case "x25519":
		return tls.X25519
	case "p-256", "prime256v1", "secp256r1", "curvep256":
		return tls.CurveP256
	case "p-384", "secp384r1", "curvep384":
		return tls.CurveP384
	case "p-521", "secp521r1", "curvep521":
		return tls.CurveP521
	case "x25519mlkem768":
		return tls.X25519MLKEM768
	case "secp256r1mlkem768":
		return tls.SecP256r1MLKEM768
	case "secp384r1mlkem1024":
		return tls.SecP384r1MLKEM1024
	}
	return 0
}

// Split returns the names in a list with commas, or with colons as in OpenSSL.
func Split(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ':' || r == ' ' })
}

// Parse is Split for a list that must have a name, and only known ones.
func Parse(list string) ([]string, error) {
	names := Split(list)
	if len(names) == 0 {
		return nil, errors.New("want " + Wanted)
	}
	for _, name := range names {
		if !IsKnown(name) {
			return nil, fmt.Errorf("%q is misspelled or not supported; want %s", name, Wanted)
		}
	}
	return names, nil
}

// IDs returns the value for tls.Config.CurvePreferences. Unknown names are skipped, and nil means the defaults.
func IDs(names []string) []tls.CurveID {
	var ids []tls.CurveID
	for _, name := range names {
		if id := lookup(name); id != 0 {
			ids = append(ids, id)
		}
	}
	return ids
}
