// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"crypto/tls"
	"errors"
	"testing"

	"tiergate/config/loginconfig"
	"tiergate/upstream/login"
)

// Only a tiergate that the run starts lends the certificate, so only that target needs the flag.
func TestCertificateNeedsConsent(t *testing.T) {
	scenario, err := Open("quick")
	if err != nil {
		t.Fatal(err)
	}
	certificate := login.Login{TLS: &login.TLS{Certificate: &tls.Certificate{}}}
	for name, c := range map[string]struct {
		options Options
		want    error
	}{
		"certificate":    {Options{Login: certificate}, loginconfig.ErrUndecided},
		"with the flag":  {Options{Login: certificate, Sharing: loginconfig.Sharing{ShareIdentity: true}}, nil},
		"no proxy":       {Options{Login: certificate, Targets: []string{"direct"}}, nil},
		"no certificate": {Options{Login: login.Login{TLS: &login.TLS{}}}, nil},
	} {
		c.options.Scenario = scenario
		c.options.Cluster = "127.0.0.1:1"
		if _, err := Plan(c.options); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
