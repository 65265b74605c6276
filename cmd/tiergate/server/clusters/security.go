// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"cmp"
	"log/slog"
	"strings"
	"time"

	"github.com/pires/go-proxyproto"
	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/config"
	"tiergate/internal/input/tlsgroup"
	"tiergate/proxy"
	"tiergate/upstream"
	"tiergate/upstream/login"
)

// security returns how the service client connects to brokers.
func security(c *config.Config, of config.NamedCluster) upstream.Security {
	s := upstream.Security{
		Names:            upstream.NamesInConfig(),
		Explain:          ExplainTLS,
		HandshakeTimeout: time.Duration(c.Limits.HandshakeTimeout),
		Preamble:         localHeader(of.Upstream.SendProxyProtocol),
	}
	if sasl := of.Upstream.SASL; sasl != nil {
		s.SASL = authentication(sasl)
	}
	if file := of.Upstream.CommandConfig; file != "" {
		s.Names = login.Flags{CommandConfig: string(file)}.Names()
		s.Explain = ExplainTLSAs(s.Names)
	}
	return s
}

// CommandOptions returns how a command connects to the brokers of a cluster. It reads the certificates only once.
func CommandOptions(of config.NamedCluster) (upstream.Options, error) {
	cfg := config.Defaults()
	cfg.Upstream = of.Upstream
	store, err := certs.New(&cfg, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	if err != nil {
		return upstream.Options{}, err
	}
	opts := upstream.Options{
		BootstrapServers: listeners.BootstrapServers(of), Security: security(&cfg, of),
		LookupHost: lookupHost(of.Upstream.Hosts), ConnectTo: of.Upstream.ConnectTo.Lookup,
	}
	opts.TLS = store.Broker("")
	return opts, nil
}

// ExplainTLS adds the remedy to an error of a TLS handshake with a broker.
func ExplainTLS(err error) error { return proxy.ExplainTLS(proxy.PeerBroker, err) }

// ExplainTLSAs returns a variant of ExplainTLS for a login that does not come from a configuration, so its errors name
// no configuration key. It explains handshakes that use login.TLS.ConfigFor.
func ExplainTLSAs(names login.Names) func(error) error {
	if names == (login.Names{}) {
		return ExplainTLS
	}
	anyHost := ""
	if names.AnyHost != "" {
		anyHost = "; replace it, or set " + names.AnyHost
	}
	words := strings.NewReplacer(
		tlsgroup.Hint(tlsgroup.SmallInConfig), tlsgroup.Hint(names.Groups),
		"upstream.tls.ca_file", cmp.Or(names.CA, names.TLS),
		"; replace it, or set upstream.tls.skip_hostname_verification", anyHost,
		"upstream.tls", cmp.Or(names.Certificate, names.TLS),
		"no host at all (it has no subject alternative names)", "its common name only,",
		"within handshake_timeout", "in time",
		"min_version or a later TLS version", "TLS 1.2 or later",
		"or cipher_suites has", "or ssl.cipher.suites has",
	)
	return func(err error) error { return reworded{words.Replace(ExplainTLS(err).Error()), err} }
}

// reworded is an error with another text.
type reworded struct {
	text  string
	cause error
}

func (e reworded) Error() string { return e.text }
func (e reworded) Unwrap() error { return e.cause }

// authentication returns how the service client authenticates.
func authentication(of *config.SASL) *login.SASL {
	s := &login.SASL{
		Mechanism: login.Mechanism(of.Mechanism), Username: string(of.Username), Password: of.Password,
		TokenFile: string(of.TokenFile), TokenEndpoint: string(of.TokenEndpoint), Scopes: texts(of.Scopes), Extensions: map[string]string{},
		TokenTLS: tokenTLS(of.TokenEndpointTLS),
	}
	if s.TokenTLS == nil {
		s.TokenTLS = of.CommandConfigTokenTLS()
	}
	if of.Mechanism == config.SASLGSSAPI {
		s.Kerberos = &login.Kerberos{Keytab: string(of.KeytabFile), Service: string(of.ServiceName), Config: string(of.Krb5ConfFile)}
	}
	for _, e := range of.Extensions {
		name, value := e.Split()
		s.Extensions[name] = value
	}
	return s
}

// localHeader is the PROXY protocol header of tiergate's own connections, which belong to no client; nil if none is sent.
func localHeader(send config.SendProxyProtocol) []byte {
	version := map[config.SendProxyProtocol]byte{config.SendProxyProtocolV1: 1, config.SendProxyProtocolV2: 2}[send]
	header, _ := (&proxyproto.Header{Version: version, Command: proxyproto.LOCAL}).Format() // Format fails only without a version
	return header
}

// WarnInsecure logs the insecure settings of a configuration.
func WarnInsecure(log *slog.Logger, cfg *config.Config) {
	for _, of := range cfg.All() {
		for _, text := range Insecure(of) {
			logOf(log, of).Warn("INSECURE: " + text)
		}
	}
}

// Insecure describes the insecure settings of a cluster, for the log and for check.
func Insecure(of config.NamedCluster) []string {
	var list []string
	tls, sasl := of.Upstream.TLS, of.Upstream.SASL
	if tls != nil && tls.InsecureSkipVerify {
		list = append(list,
			"upstream.tls.insecure_skip_verify is true, so broker certificates are not verified, and an attacker on the network "+
				"can read and change all traffic, passwords included; remove it, and set upstream.tls.ca_file to the CA of the brokers")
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
