// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"strings"

	"tiergate/internal/input/tlsgroup"
)

// tlsGroups are names of groups for the key exchange of TLS, separated by commas. Empty means the defaults of
// crypto/tls. It is not a slice, for the same reason as cipherSuites.
type tlsGroups string

func (*tlsGroups) kind() string   { return "TLS group" }
func (*tlsGroups) wanted() string { return tlsgroup.Wanted }

func (g *tlsGroups) parse(text string) error {
	names, err := tlsgroup.Parse(text)
	*g = tlsGroups(strings.Join(names, ", "))
	return err
}
