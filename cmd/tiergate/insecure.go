// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"log/slog"
	"strings"

	"tiergate/config"
)

// warnInsecure logs the insecure settings of the configuration.
func warnInsecure(log *slog.Logger, cfg *config.Config) {
	for _, of := range cfg.All() {
		log := log
		if of.Name != "" {
			log = log.With("cluster", string(of.Name))
		}
		for _, text := range insecure(of) {
			log.Warn("INSECURE: " + text)
		}
	}
}

// insecure describes the insecure settings of a cluster, for the log and for check.
func insecure(of config.NamedCluster) []string {
	var list []string
	tls, sasl := of.Upstream.TLS, of.Upstream.SASL
	if tls != nil && tls.InsecureSkipVerify {
		list = append(list, "upstream.tls.insecure_skip_verify is true, so broker certificates are not verified, and an attacker on the network "+
			"can read and change all traffic, passwords included; remove it, and set upstream.tls.ca_file to the CA of the brokers")
	}
	// On a port with SASL the user is that of SASL, and the service client needs it too.
	if tls != nil && tls.CertFile != "" && sasl == nil && !tls.ShareIdentity && len(of.Listeners) > 0 {
		list = append(list, sharedIdentity(of.Listeners))
	}
	if tls == nil && sasl != nil && sasl.Mechanism == config.SASLPlain {
		list = append(list, "upstream.sasl uses PLAIN without upstream.tls, so the password is sent unencrypted; "+
			"configure upstream.tls, or use a SCRAM mechanism")
	}
	if tls == nil && sasl != nil && sasl.Mechanism == config.SASLOAuthBearer {
		list = append(list, "upstream.sasl uses OAUTHBEARER without upstream.tls, so the token is sent unencrypted; configure upstream.tls")
	}
	return list
}

// sharedIdentity says who gets the rights of tiergate's client certificate.
func sharedIdentity(listeners []config.Listener) string {
	var open []string
	for _, l := range listeners {
		if l.TLS == nil || l.TLS.ClientAuth != config.ClientAuthRequire {
			open = append(open, "listener "+string(l.Name))
		}
	}
	text := "upstream.tls.cert_file is set without upstream.sasl, so brokers that identify users by certificate give every client the rights of tiergate"
	if len(open) > 0 {
		text += ", even a client without any credential (" + strings.Join(open, ", ") + ")"
	}
	return text + "; use a broker port with SASL, or set upstream.tls.share_identity: true if this is intended"
}
