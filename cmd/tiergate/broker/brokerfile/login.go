// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"

	"tiergate/upstream/login"
)

// takeLogin fills in the TLS and SASL that the flags do not give.
func (r *reader) takeLogin(b *Broker, s settings) error {
	protocol, err := s.protocolOf(b.Listener)
	if err != nil {
		return err
	}
	of := fmt.Sprintf(" for the listener %s in %s", b.Listener, b.File)
	if r.Login.CommandConfig == "" && r.flags.TLS == nil {
		b.Names.TLS = "--tls, or SSL" + of
	}
	if r.Login.CommandConfig == "" && r.flags.SASL == nil {
		b.Names.SASL = "--sasl-mechanism, or the protocol" + of
	}
	if strings.HasSuffix(protocol, "SSL") {
		if err := r.takeTLS(b, s, of); err != nil {
			return fmt.Errorf("listener %s: %w\nThe --tls flags can replace these settings", b.Listener, r.hinted(err))
		}
	}
	if strings.HasPrefix(protocol, "SASL") && r.flags.SASL == nil && r.Login.CommandConfig == "" {
		if err := r.takeSASL(b, s); err != nil {
			return fmt.Errorf("listener %s: %w\nThe --sasl flags or --command-config can replace these settings", b.Listener, r.hinted(err))
		}
	}
	return nil
}

// takeTLS reads the trust store and the key store. For tiergate's own client, a flag replaces the one
// that it names. The broker's sessions keep the broker's own, unless that cannot be read.
func (r *reader) takeTLS(b *Broker, s settings, of string) error {
	p := s.forListener(b.Listener).without("sasl.")
	p["security.protocol"] = "SSL"
	java := r.process.java
	trust, trustErr := java.Login(p.without("ssl.key"))
	java.System = nil // which names a trust store
	key, keyErr := java.Login(p.without("ssl.truststore."))
	trustErr = cmp.Or(s.listenerFault(b.Listener, "ssl.truststore."), trustErr)
	keyErr = cmp.Or(s.listenerFault(b.Listener, "ssl.key"), keyErr)
	given := r.flags.TLS
	if given == nil {
		if err := cmp.Or(keyErr, trustErr); err != nil {
			return err
		}
		given = &login.TLS{}
	}
	hasTrust := len(given.CAs) > 0 || given.Insecure
	hasKey := given.Certificate != nil
	if trustErr != nil {
		trust.TLS = given
		if !hasTrust {
			r.note(fmt.Sprintf("The system's CAs are used, because the broker's trust store cannot be read: %v", trustErr))
		}
	}
	if keyErr != nil {
		key.TLS = given
		if !hasKey {
			r.note(fmt.Sprintf("No client certificate is used, because the broker's key store cannot be read: %v", keyErr))
		}
	}
	algorithm, isSet := p["ssl.endpoint.identification.algorithm"]
	anyHost := isSet && strings.TrimSpace(algorithm) == ""
	b.TLS = combined(trust.TLS, key.TLS)
	b.TLS.AnyHost = b.TLS.AnyHost || anyHost
	b.TLS.Groups = given.Groups
	if r.Login.CommandConfig != "" && r.flags.TLS != nil { // it is complete
		return nil
	}
	if hasTrust {
		trust.TLS = given
	} else {
		b.Names.CA = "the trust store" + of
	}
	if hasKey {
		key.TLS = given
	} else {
		b.Names.Certificate = "the key store" + of
	}
	b.Client.TLS = combined(trust.TLS, key.TLS)
	b.Client.TLS.AnyHost = b.TLS.AnyHost
	b.Client.TLS.Groups = given.Groups
	b.Names.AnyHost = ""
	return nil
}

// combined returns the CAs of one TLS configuration with the key of another.
func combined(trust, key *login.TLS) *login.TLS {
	t := *key
	t.CAs = trust.CAs
	t.CAFile = trust.CAFile
	t.AnyHost = trust.AnyHost
	t.Insecure = trust.Insecure
	return &t
}

// jaasKey is the property with a listener's login. A broker ignores sasl.jaas.config without these prefixes
// (JaasContext.loadServerContext).
func jaasKey(listener, mechanism string) string {
	return listenerPrefix(listener) + strings.ToLower(mechanism) + ".sasl.jaas.config"
}

func (r *reader) takeSASL(b *Broker, s settings) error {
	java := r.process.java
	mechanism := cmp.Or(s.get("sasl.mechanism.inter.broker.protocol"), "GSSAPI")
	key := jaasKey(b.Listener, mechanism)
	if err := s.fault(key); err != nil && r.JAASFile == "" {
		return err
	}
	client := s.forListener(b.Listener)
	maps.Copy(client, client.below(strings.ToLower(mechanism)+"."))
	client["security.protocol"] = "SASL_PLAINTEXT"
	client["sasl.mechanism"] = mechanism
	client["sasl.jaas.config"] = s.get(key)
	b.Names.SASL = "the protocol of the listener " + b.Listener + " in " + b.File
	b.Names.User = key + " in " + b.File
	switch file := cmp.Or(r.JAASFile, s.jaasFile, java.JAASFile()); {
	case r.JAASFile == "" && s.get(key) != "":
	case file == "":
		return fmt.Errorf("%s is missing, so the broker has a JAAS file: give it with --jaas-file", key)
	default:
		module, err := java.ReadJAAS(file, login.Mechanism(mechanism), strings.ToLower(b.Listener)+".KafkaServer", "KafkaServer")
		if err == nil {
			client["sasl.jaas.config"] = module
			b.Names.User = "KafkaServer in " + file
		} else if s.get(key) == "" || errors.As(err, new(*fs.PathError)) { // the file may be for other listeners
			return err
		}
	}
	own, err := java.Login(client.without("ssl."))
	if err == nil && own.SASL.Kerberos != nil {
		_, err = own.SASL.Authenticator() // reads the keytab and krb5.conf
	}
	b.Client.SASL = own.SASL
	return err
}

// hinted adds to the error of a file why this process may not find what the broker finds.
func (r *reader) hinted(err error) error {
	file, ok := errors.AsType[*fs.PathError](err)
	switch {
	case !ok:
	case errors.Is(file, fs.ErrPermission):
		return fmt.Errorf("%w\nRun tiergate as the broker's user", err)
	case !errors.Is(file, fs.ErrNotExist) || r.BrokerPID != 0:
	case !filepath.IsAbs(file.Path) && file.Path != r.File && file.Path != r.JAASFile:
		return fmt.Errorf("%w\nThat path is relative to the broker's working directory: run tiergate there", err)
	default:
		if pid := inContainer(file.Path); pid != 0 {
			return fmt.Errorf("%w\nThe broker with the process id %d has that path in its container: "+
				"if it is this one, add --broker-pid %[2]d", err, pid)
		}
	}
	return err
}
