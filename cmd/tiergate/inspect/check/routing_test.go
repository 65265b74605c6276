// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"testing"

	"tiergate/codec"
	"tiergate/config"
)

func TestServerNameBehindARouter(t *testing.T) {
	nodes := []codec.Node{{NodeID: 0, Host: "a.invalid", Port: 443}, {NodeID: 1, Host: "b.invalid", Port: 443}}
	for _, tc := range []struct {
		name       string
		tls        config.UpstreamTLS
		secondPort uint16
		problems   int
	}{
		{name: "one router and one SNI", tls: config.UpstreamTLS{ServerName: "kafka"}, secondPort: 1, problems: 1},
		{name: "one router and an SNI for each broker", secondPort: 1},
		{name: "a port for each broker", tls: config.UpstreamTLS{ServerName: "kafka"}, secondPort: 2},
	} {
		upstream := config.Upstream{TLS: &tc.tls, ConnectTo: config.ConnectTo{
			{Host: "a.invalid", Port: 443}: {Host: "127.0.0.1", Port: 1},
			{Host: "b.invalid", Port: 443}: {Host: "127.0.0.1", Port: tc.secondPort},
		}}
		if got := probeRouting(t.Context(), upstream, nodes); len(got) != tc.problems {
			t.Errorf("%s: got %q, want %d problems", tc.name, got, tc.problems)
		}
	}
}
