// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/upstream"
	"tiergate/upstream/login"
)

func TestRefusedUser(t *testing.T) {
	// As kgo and Discover wrap the response of a 4.1.1 broker.
	err := fmt.Errorf("no broker can be reached: %w: Authentication failed: Invalid username or password", kerr.SaslAuthenticationFailed)
	for password, cause := range map[string]string{
		"wrong":   "",
		"gr\xfcn": ", whose password is not UTF-8 (is it Windows-1252?)",
		" right":  ", whose password begins or ends with white space",
	} {
		c := &Client{servers: []string{"kafka:9093"}, security: upstream.Security{
			Names: login.Flags{CommandConfig: "client.properties"}.Names(),
			SASL:  &login.SASL{Mechanism: login.Plain, Username: "alice", Password: func() (string, error) { return password, nil }},
		}}
		want := `kafka:9093: the broker refuses user "alice" (PLAIN) of client.properties` + cause +
			": SASL_AUTHENTICATION_FAILED: Authentication failed: Invalid username or password"
		if got := c.Explain(err).Error(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
