// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/upstream"
	"tiergate/upstream/login"
	"tiergate/upstream/lookup"
)

func openClient(t *testing.T, server string, flags login.Flags) *Client {
	t.Helper()
	c, err := Open(t.Context(), []string{server}, flags, Options{Software: "test", Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, c.Close)
	return c
}

func TestRefusedUser(t *testing.T) {
	// As kgo and Discover wrap the response of a 4.1.1 broker.
	err := fmt.Errorf("no broker can be reached: %w: Authentication failed: Invalid username or password", kerr.SaslAuthenticationFailed)
	for password, cause := range map[string]string{
		"wrong":   "",
		"gr\xfcn": ", whose password is not UTF-8 (is it Windows-1252?)",
		" right":  ", whose password begins or ends with white space",
	} {
		c := openClient(t, "kafka:9093", login.Flags{})
		c.security = upstream.Security{
			Names: login.Flags{CommandConfig: "client.properties"}.Names(),
			SASL:  &login.SASL{Mechanism: login.Plain, Username: "alice", Password: func() (string, error) { return password, nil }},
		}
		want := `kafka:9093: the broker refuses user "alice" (PLAIN) of client.properties` + cause +
			": SASL_AUTHENTICATION_FAILED: Authentication failed: Invalid username or password"
		if got := c.Explain(err).Error(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// The kernel accepts the connections of a frozen broker, as it does for a listener that nobody reads.
func TestHandshakeWithAFrozenBroker(t *testing.T) {
	frozen, err := net.Listen("tcp", reserved.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	client := openClient(t, frozen.Addr().String(), login.Flags{TLS: true})
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, _ = lookup.BrokersRequest().RequestWith(ctx, client)
	fixture.Await(t, "the end of the dial", func() bool { return client.failure(frozen.Addr().String()) != nil })
	err = client.failure(frozen.Addr().String())
	if upstream.IsUnreachable(err) {
		t.Error("the address counts as unreachable, so --connect-to would be advised")
	}
	const want = "TLS handshake: context deadline exceeded; the port accepts connections, but does not respond: the broker may be frozen or overloaded; " +
		"if it does serve other clients, and is behind a router, try --tls-groups X25519,P-256,P-384"
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}
