// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/input/textfile"
	"tiergate/internal/input/tlsfile"
)

// security checks the blocks tls and sasl, and the files that they name, so that an error is
// found before the first client connects.
func (d *decoder) security(c located) {
	d.login(c)
	for i := range c.Listeners {
		if t := c.Listeners[i].TLS; t != nil {
			d.listenerTLS(fmt.Sprintf("%s[%d].tls", strictyaml.Join(c.path, "listeners"), i), t)
		}
	}
	if t := c.Upstream.TLS; t != nil && t.ClientIdentity != nil {
		d.clientIdentity(c)
	}
	d.access(c)
}

// login checks the blocks with which tiergate connects to brokers.
func (d *decoder) login(c located) {
	if t := c.Upstream.TLS; t != nil {
		d.upstreamTLS(strictyaml.Join(c.path, "upstream.tls"), t)
	}
	if s := c.Upstream.SASL; s != nil && s.commandConfig == "" {
		d.sasl(strictyaml.Join(c.path, "upstream.sasl"), s)
	}
}

// admin checks the files of the block admin.
func (d *decoder) admin(a *Admin) {
	if a.TLS != nil {
		d.listenerTLS("admin.tls", a.TLS)
	}
	d.resolve(&a.PasswordFile)
	if d.Given("admin.password_file") {
		_, err := a.Password()
		d.secret("admin.password_file", err)
	}
}

// resolve makes a relative file name start in the directory of the configuration file instead of the working directory.
func (d *decoder) resolve(f *File) {
	names := f.Names()
	for i, name := range names {
		names[i] = File(textfile.Resolve(d.folder, string(name)))
	}
	*f = joinFiles(names)
}

func (d *decoder) listenerTLS(path string, t *ListenerTLS) {
	d.resolve(&t.CertFile)
	d.resolve(&t.KeyFile)
	d.resolve(&t.ClientCAFile)
	d.resolve(&t.ClientCRLFile)
	if d.Missing(path + ".cert_file") {
		d.Fault(path+".cert_file", "missing: want %s", wantCertFile)
	}
	key := d.firstKey(path, d.keyPair(path, &t.TLSPasswords, KeyPair{t.CertFile, t.KeyFile, t.KeyAlias}))
	d.authorities(path, "client_ca_file", &t.TLSPasswords, t.ClientCAFile)
	d.revocations(path, t)
	d.cipherSuites(path, t.CipherSuites, t.MinVersion)
	d.serverKey(path, t, key)
	if d.Faulty[path+".client_auth"] || d.Faulty[path+".client_ca_file"] {
		return
	}
	switch hasCAs := d.Given(path + ".client_ca_file"); {
	case t.ClientAuth == "" && hasCAs:
		t.ClientAuth = ClientAuthRequire
	case t.ClientAuth == "":
		t.ClientAuth = ClientAuthNone
	case t.ClientAuth == ClientAuthNone && hasCAs:
		d.Fault(path+".client_ca_file", "has no effect with client_auth none: remove one of them")
	case t.ClientAuth != ClientAuthNone && !hasCAs:
		d.Fault(path+".client_auth", "missing client_ca_file: %q needs the CAs that issue client certificates", t.ClientAuth)
	}
}

func (d *decoder) upstreamTLS(path string, t *UpstreamTLS) {
	d.resolve(&t.CAFile)
	d.resolve(&t.CertFile)
	d.resolve(&t.KeyFile)
	d.authorities(path, "ca_file", &t.TLSPasswords, t.CAFile)
	d.cipherSuites(path, t.CipherSuites, t.MinVersion)
	if d.present(path+".key_file") && d.Missing(path+".cert_file") {
		d.Fault(path+".cert_file", "missing, but key_file is set: want %s", wantCertFile)
	}
	d.keyPair(path, &t.TLSPasswords, KeyPair{t.CertFile, t.KeyFile, t.KeyAlias})
	if d.Given(path+".key_alias") && d.Missing(path+".cert_file") {
		d.Fault(path+".key_alias", "has no effect without cert_file: remove it")
	}
	switch {
	case !t.ShareIdentity:
	case t.HasCommandConfig() && t.CertFile == "":
		d.Fault(path+".share_identity", "has no effect without a key store in command_config: remove it")
	case !t.HasCommandConfig() && d.Missing(path+".cert_file"):
		d.Fault(path+".share_identity", "has no effect without cert_file: remove it")
	}
	if d.Given(path+".server_name") && isWildcard(string(t.ServerName)) {
		d.Fault(path+".server_name", "invalid host %q: want the name in the certificates of the brokers", t.ServerName)
	}
	if t.SkipHostnameVerification && !t.InsecureSkipVerify && !t.HasCommandConfig() && d.Missing(path+".ca_file") {
		d.Fault(path+".skip_hostname_verification",
			"missing ca_file: anybody can get a certificate from the system's CAs; want the CAs of the brokers")
	}
	if t.InsecureSkipVerify {
		for _, key := range []string{".ca_file", ".server_name", ".skip_hostname_verification"} {
			if d.Given(path+key) && (key != ".skip_hostname_verification" || t.SkipHostnameVerification) {
				d.Fault(path+key, "has no effect with insecure_skip_verify, which accepts every certificate: remove one of them")
			}
		}
	}
}

// keyPair reports an invalid certificate or key at the path that names the file, and returns nil then.
func (d *decoder) keyPair(path string, p *TLSPasswords, files KeyPair) *tlsfile.Keys {
	ofStore, ofKey := d.tlsPassword(path, p.keystore(), "cert_file"), d.tlsPassword(path, p.key(), "cert_file")
	if !ofStore || !ofKey {
		return nil
	}
	return d.readKeys(path, p, files)
}

// readKeys is keyPair with valid passwords.
func (d *decoder) readKeys(path string, p *TLSPasswords, files KeyPair) *tlsfile.Keys {
	if !d.Given(path+".cert_file") || d.Faulty[path+".key_file"] {
		return nil
	}
	keys, err := p.keys(files, d.notes(path+".cert_file"))
	switch fault, _ := errors.AsType[*FileFault](asFileFault(err)); {
	case err == nil:
		return &keys
	case files.KeyFile == "" && errors.Is(err, tlsfile.ErrNoKey):
		d.Fault(path+".key_file", "missing, and cert_file contains no private key: want %s", wantKeyFile)
	case fault != nil && fault.File == files.KeyFile && files.CertFile != files.KeyFile:
		d.Fault(path+".key_file", "%v", err)
	default:
		d.Fault(path+".cert_file", "%v", err)
	}
	return nil
}

// firstKey returns the key to use when the peer names no CA. It returns nil if there are no keys.
func (d *decoder) firstKey(path string, keys *tlsfile.Keys) *tls.Certificate {
	if keys == nil {
		return nil
	}
	if text := keys.Several(); text != "" {
		d.Note(path+".cert_file", text)
	}
	return keys.First()
}

// tlsPassword checks the optional password for the file of a key. It returns false after a fault.
func (d *decoder) tlsPassword(path string, p password, key string) bool {
	at := d.password(path, p)
	if at != "" && d.Given(at) && d.Missing(path+"."+key) && (key != "cert_file" || d.Missing(path+".client_identity")) {
		d.Fault(at, "has no effect without %s: remove it", key)
	}
	return d.validPassword(path, p)
}

// validPassword reports whether no fault was found in a password of a block.
func (d *decoder) validPassword(path string, p password) bool {
	return !d.Faulty[path+"."+p.name+"_file"] && !d.Faulty[path+"."+p.name+"_env"]
}

// password checks a password, and returns the path of the key that gives it; "" if none does.
func (d *decoder) password(path string, p password) string {
	d.resolve(p.file)
	file, env := path+"."+p.name+"_file", path+"."+p.name+"_env"
	at := env
	switch {
	case d.present(file) && d.present(env):
		d.Fault(env, "conflicts with %s_file: remove one of them", p.name)
	case d.present(file):
		at = file
	case !d.present(env):
		return ""
	}
	if d.Given(at) {
		_, err := p.read()
		d.secret(at, err)
	}
	return at
}

// scheme rejects an address such as SSL://host:port if the connection would be plaintext. As in Kafka's clients, the
// scheme has no effect, but it shows what the user expects.
func (d *decoder) scheme(path, block string) {
	scheme, _ := parse.Scheme(d.Texts[path])
	if name := strings.ToUpper(scheme); d.Given(path) && d.Missing(block) && (strings.HasSuffix(name, "SSL") || name == "HTTPS") {
		d.Fault(path, "the scheme of %q says TLS, and there is no %s: add that block, or remove the scheme", d.Texts[path], block)
	}
}

func (d *decoder) sasl(path string, s *SASL) {
	d.resolve(&s.TokenFile)
	d.tokenEndpointTLS(path, s)
	if d.Missing(path + ".mechanism") {
		d.Fault(path+".mechanism", "missing: want %s", option{&s.Mechanism}.wanted())
	}
	if s.Mechanism != SASLGSSAPI {
		d.without(path, s, "keytab_file", "service_name", "krb5_conf_file")
	}
	switch {
	case s.Mechanism == SASLGSSAPI:
		d.without(path, s, "password_file", "password_env", "token_file", "token_endpoint", "scopes", "extensions")
		d.kerberos(path, s)
	case s.Mechanism == SASLAWSMSKIAM:
		d.without(path, s, "username", "password_file", "password_env", "token_file", "token_endpoint", "scopes", "extensions")
	case s.Mechanism != SASLOAuthBearer:
		d.without(path, s, "token_file", "token_endpoint", "scopes", "extensions")
		d.credentials(path, s, wantText, "password")
	case d.present(path+".token_file") && d.present(path+".token_endpoint"):
		d.Fault(path+".token_endpoint", "conflicts with token_file: remove one of them")
	case d.present(path + ".token_endpoint"):
		d.credentials(path, s, "the client id", "client secret")
	case !d.present(path + ".token_file"):
		d.Fault(path, "missing token: want token_file, or token_endpoint with username (the client id) and the client secret")
	default:
		d.without(path, s, "username", "password_file", "password_env", "scopes")
		if d.Given(path + ".token_file") {
			_, err := readSecret(s.TokenFile)
			d.secret(path+".token_file", err)
		}
	}
}

// kerberos checks that the files can be read. The service client checks their content when it is made.
func (d *decoder) kerberos(path string, s *SASL) {
	if d.Missing(path + ".username") {
		d.Fault(path+".username", "missing: want a principal of the keytab, e.g. tiergate@EXAMPLE.COM")
	}
	if d.Missing(path + ".keytab_file") {
		d.Fault(path+".keytab_file", "missing: want a keytab with the keys of username")
	}
	for key, file := range map[string]*File{".keytab_file": &s.KeytabFile, ".krb5_conf_file": &s.Krb5ConfFile} {
		d.resolve(file)
		if d.Given(path + key) {
			if _, err := ReadFile(*file); err != nil {
				d.Fault(path+key, "%v", err)
			}
		}
	}
}

// without reports keys that have no effect with the mechanism.
func (d *decoder) without(path string, s *SASL, keys ...string) {
	from := ""
	if s.TokenFile != "" {
		from = " and token_file"
	}
	for _, key := range keys {
		if s.Mechanism != "" && d.Given(path+"."+key) {
			d.Fault(path+"."+key, "has no effect with %s%s: remove it", s.Mechanism, from)
		}
	}
}

// credentials checks a name and its secret.
func (d *decoder) credentials(path string, s *SASL, name, secret string) {
	if d.Missing(path + ".username") {
		d.Fault(path+".username", "missing: want %s", name)
	}
	if d.password(path, s.password()) == "" {
		d.Fault(path, "missing %s: want password_file, or password_env with the name of an environment variable", secret)
	}
}

// secret reports a secret that cannot be read, at its key. The value is not quoted, since it can
// be the secret itself.
func (d *decoder) secret(at string, err error) {
	var fault *FileFault
	switch {
	case errors.As(err, &fault) && strings.HasSuffix(fault.Problem, "UTF-8"): // The remedy is another encoding, not another name.
		d.Fault(at, "the file %s", fault.Problem)
	case errors.As(err, &fault):
		d.Fault(at, "the file %s: want %s", fault.Problem, wantSecret)
	case err != nil:
		d.Fault(at, "%v: set it for tiergate. This key takes %s", err, wantEnv)
	}
}
