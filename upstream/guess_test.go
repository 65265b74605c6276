// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"tiergate/upstream/login"
)

// The error of a refresh is that of the last bootstrap server that was tried, or of the token endpoint. Neither must
// hide that a broker has responded.
func TestBrokerRespondsAlthoughTheLoginFails(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, live *kafka, opts Options) {
		clock := newClock()
		opts.BootstrapServers = []string{refusing(t), live.ListenAddrs()[0], refusing(t)}
		c := newTestCluster(t, opts, clock.now)
		for range 4 {
			clock.pass(time.Hour)
			if err := c.BrokerList(testContext(t)); !IsLoginError(err) {
				t.Errorf("got %v, want the error of a login", err)
			}
			if err := c.Ready(); err != nil {
				t.Error(err)
			}
		}
	}
	for name, sasl := range map[string]*login.SASL{
		"no login":         nil,
		"a wrong password": {Mechanism: login.Plain, Username: "tiergate", Password: password("wrong")},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, n *network) {
				live := n.kafka(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "tiergate", "secret"))
				check(t, live, n.options(Options{SASL: sasl}))
			})
		})
	}
	// Both sides of this handshake write at the same time, which needs the buffers of real sockets.
	t.Run("no certificate", func(t *testing.T) {
		ca, mutual := brokerCertificate(t, "127.0.0.1")
		mutual.ClientAuth = tls.RequireAnyClientCert
		check(t, newKafka(t, kfake.NumBrokers(1), kfake.TLS(mutual)), Options{TLS: (&requested{ca: ca}).config})
	})
}

func TestNodeIsGuessedWhileTheTokenEndpointHangs(t *testing.T) {
	t.Parallel()
	k := newKafka(t, kfake.NumBrokers(1))
	acceptEveryMechanism(k)
	sasl := &login.SASL{Mechanism: login.OAuthBearer, Username: "tiergate", Password: password("s"), TokenEndpoint: "http://" + frozen(t)}
	c := newTestCluster(t, Options{BootstrapServers: k.ListenAddrs(), SASL: sasl, RequestTimeout: time.Second}, time.Now)
	eventually(t, "a connection for node 0", func() bool {
		conn, err := c.DialNode(testContext(t), 0)
		return err == nil && conn.Close() == nil
	})
}
