// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"go.yaml.in/yaml/v4"

	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// way is a listener of the broker, and so a way to log in.
type way struct {
	name                   string
	tls, certificate, sasl bool
}

func ways() []way {
	return []way{
		{name: "CERTIFICATE", tls: true, certificate: true},
		{name: "PASSWORD", sasl: true},
		{name: "ENCRYPTED", tls: true, sasl: true},
		{name: "BOTH", tls: true, certificate: true, sasl: true},
	}
}

func (w way) protocol() string {
	switch {
	case !w.sasl:
		return "SSL"
	case w.tls:
		return "SASL_SSL"
	}
	return "SASL_PLAINTEXT"
}

// credentials are what a client has. It shows only those that a port can take.
type credentials struct {
	certificate *issued
	sasl        sasl.Mechanism
}

// access is a broker at which alice may write to sharedTopic, and bob may do nothing.
type access struct {
	*oracle
	clients map[string]credentials
}

const accessPassword = "secret"

// TestKafkaDecidesAccess has a real broker as the oracle: with each way to log in, each default set-up of tiergate either
// gives every client what the broker gives it, or does not start. Then the choice that its message names must work.
func TestKafkaDecidesAccess(t *testing.T) {
	stand.Tier(t, stand.Suite)
	a := newAccess(t)
	for _, w := range ways() {
		t.Run(w.name, func(t *testing.T) {
			direct := a.outcomes(t, w, a.address(w.name), w.tls)
			if direct["everything"] != "written" || direct["no ACL"] != denied.produce || direct["nothing"] != "refused" ||
				(direct["no certificate"] == "refused") != w.certificate || (direct["wrong password"] == "refused") != w.sasl {
				t.Fatalf("the broker does not tell the clients apart: %v", direct)
			}
			t.Run("serve -b", func(t *testing.T) { a.withFlags(t, w, direct) })
			t.Run("init", func(t *testing.T) { a.withFile(t, w, direct, a.initFile(t, w)) })
			t.Run("package", func(t *testing.T) { a.withFile(t, w, direct, a.adapt(t, w, packageSample(t))) })
			t.Run("chart", func(t *testing.T) { a.withFile(t, w, direct, a.adapt(t, w, chartExample(t))) })
		})
	}
	t.Run("ACLs for hosts", a.hostACLs)
}

func newAccess(t *testing.T) *access {
	t.Helper()
	o := newOracle(t)
	properties := security.AuthorizerProperties()
	properties["super.users"] += ";User:CN=tiergate;User:tiergate"
	var listeners []kafka.Listener
	for _, w := range ways() {
		listeners = append(listeners, kafka.Listener{Name: w.name, Protocol: w.protocol()})
		demand := security.ClientCertificatesNone
		if w.certificate {
			demand = security.ClientCertificatesRequired
		}
		if w.tls {
			maps.Copy(properties, security.TLSProperties(w.name, o.file("server.pem"), o.file("ca.pem"), demand))
		}
		if w.sasl {
			users := map[string]string{"tiergate": accessPassword, "alice": accessPassword, "bob": accessPassword}
			maps.Copy(properties, security.SASLProperties(w.name, users, 0))
		}
	}
	o.Cluster = stand.Brokers(t, kafka.Options{Version: kafka.Kafka41, Properties: properties, Nodes: []kafka.NodeOptions{{NodeID: 1, Listeners: listeners}}})
	must(t, security.AddScramUser(t.Context(), o.Cluster, "alice", accessPassword))
	for _, user := range []string{"alice", "CN=alice"} {
		must(t, security.Allow(t.Context(), o.Cluster, user, sharedTopic, kadm.OpWrite))
	}
	// A broker applies metadata in order, so it has the users and the ACLs once it leads this topic.
	must(t, o.CreateTopic(t.Context(), sharedTopic, 1, 1, nil))

	alice := sign(t, o.root, subject("CN=alice"))
	password := plain.Auth{User: "alice", Pass: accessPassword}.AsMechanism()
	return &access{oracle: o, clients: map[string]credentials{
		"everything":          {alice, password},
		"SCRAM":               {alice, scram.Auth{User: "alice", Pass: accessPassword}.AsSha512Mechanism()},
		"token":               {alice, oauth.Auth{Token: security.UnsecuredToken("alice")}.AsMechanism()},
		"no ACL":              {sign(t, o.root, subject("CN=bob")), plain.Auth{User: "bob", Pass: accessPassword}.AsMechanism()},
		"wrong password":      {alice, plain.Auth{User: "alice", Pass: "wrong"}.AsMechanism()},
		"invalid token":       {alice, oauth.Auth{Token: "invalid"}.AsMechanism()},
		"no password":         {alice, nil},
		"foreign certificate": {sign(t, nil, subject("CN=alice")), password},
		"no certificate":      {nil, password},
		"nothing":             {},
	}}
}

func (a *access) client(w way, name, address string, encrypted bool) client {
	has, c := a.clients[name], client{address: address}
	if w.sasl {
		c.sasl = has.sasl
	}
	if encrypted {
		c.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
		c.tls.RootCAs.AddCert(a.root.Certificate)
	}
	if encrypted && has.certificate != nil {
		c.tls.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return has.certificate.pair(), nil }
	}
	return c
}

// outcomes returns what each client gets for a write at an address.
func (a *access) outcomes(t *testing.T, w way, address string, encrypted bool) map[string]string {
	all := map[string]string{}
	for name := range a.clients {
		all[name] = a.client(w, name, address, encrypted).produce(t.Context(), sharedTopic)
	}
	return all
}

func (a *access) compare(t *testing.T, w way, direct map[string]string, address string, encrypted bool) {
	t.Helper()
	if got := a.outcomes(t, w, address, encrypted); !maps.Equal(got, direct) {
		t.Errorf("through tiergate:\n%v\ndirectly:\n%v", got, direct)
	}
}

// flags are those of Getting started, with the properties of tiergate's own user.
func (a *access) flags(t *testing.T, w way) []string {
	text := "security.protocol=" + w.protocol() + "\n"
	if w.tls {
		text += "ssl.truststore.type=PEM\nssl.truststore.location=ca.pem\n"
	}
	if w.certificate {
		text += "ssl.keystore.type=PEM\nssl.keystore.location=tiergate.pem\n"
	}
	if w.sasl {
		text += fmt.Sprintf("sasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "+
			"username=\"tiergate\" password=%q;\n", accessPassword)
	}
	return []string{"-b", a.address(w.name), "--command-config", a.write(t, "client.properties", []byte(text))}
}

func (a *access) withFlags(t *testing.T, w way, direct map[string]string) {
	ports := value(kafka.FreePorts(9))(t)
	admin, bootstrap := kafka.Loopback(ports[0]), kafka.Loopback(ports[1])
	args := append([]string{"serve", "--admin", admin, "--port", fmt.Sprint(ports[1])}, a.flags(t, w)...)
	if !w.certificate {
		a.serve(t, admin, args...)
		a.compare(t, w, direct, bootstrap, false)
		return
	}
	a.wantRefusal(t, args, "--share-identity", "client_identity")
	a.serve(t, admin, append(args, "--share-identity")...)
	must(t, equal(a.client(w, "no certificate", bootstrap, false).produce(t.Context(), sharedTopic), "written"))
}

// settings are a block of a configuration.
type settings = map[string]any

func decode(t *testing.T, text []byte) (s settings) {
	t.Helper()
	must(t, yaml.Unmarshal(text, &s))
	return s
}

func (a *access) initFile(t *testing.T, w way) settings {
	cmd := exec.CommandContext(t.Context(), stand.Binary(), append([]string{"init"}, a.flags(t, w)...)...)
	cmd.Dir = a.dir
	return decode(t, value(cmd.Output())(t))
}

func packageSample(t *testing.T) settings {
	return decode(t, value(os.ReadFile("../../../deploy/package/tiergate.yaml"))(t))
}

// chartExample returns the configuration that the chart renders from its defaults and its first example.
func chartExample(t *testing.T) settings {
	configMap, _, _ := strings.Cut(string(value(os.ReadFile("../../../deploy/kubernetes/gateway.yaml"))(t)), "\n---\n")
	return decode(t, []byte(decode(t, []byte(configMap))["data"].(settings)["tiergate.yaml"].(string)))
}

// adapt gives a sample the brokers and the login.
func (a *access) adapt(t *testing.T, w way, sample settings) settings {
	maps.Copy(sample["upstream"].(settings), a.initFile(t, w)["upstream"].(settings))
	return sample
}

// onFreePorts moves a configuration to free ports of the same interfaces. It returns the listener, and the addresses
// of its bootstrap port and of the admin port.
func onFreePorts(t *testing.T, file settings) (listener settings, bootstrap, admin string) {
	ports := value(kafka.FreePorts(3))(t)
	listener = file["listeners"].([]any)[0].(settings)
	host, _, _ := strings.Cut(listener["bootstrap"].(string), ":")
	maps.Copy(listener, settings{
		"bootstrap": fmt.Sprint(host, ":", ports[0]), "nodes": fmt.Sprintf("%s:%d-%[2]d", host, ports[1]),
		"first_node_id": 1, "advertised_host": "127.0.0.1",
	})
	file["admin"] = settings{"address": kafka.Loopback(ports[2])}
	return listener, kafka.Loopback(ports[0]), kafka.Loopback(ports[2])
}

func (a *access) save(t *testing.T, file settings) string {
	return a.write(t, "access.yaml", value(yaml.Marshal(file))(t))
}

func (a *access) withFile(t *testing.T, w way, direct map[string]string, file settings) {
	listener, bootstrap, admin := onFreePorts(t, file)
	exposed := w.tls && listener["bootstrap"] != bootstrap
	for _, command := range []string{"check", "serve"} {
		if w.certificate {
			a.wantRefusal(t, []string{command, a.save(t, file)}, "client_identity: {", "share_identity: true")
		}
		if exposed {
			a.wantRefusal(t, []string{command, a.save(t, file)}, "tls: {cert_file", "tls: false")
		}
	}
	if w.certificate {
		file["upstream"].(settings)["tls"] = settings{"client_identity": settings{
			"allowed_subjects": []string{"CN=*"}, "issuer": settings{"cert_file": "issuer.pem"},
		}}
		listener["tls"] = settings{"cert_file": "server.pem", "client_ca_file": "ca.pem"}
	} else if exposed {
		listener["tls"] = settings{"cert_file": "server.pem"}
	}

	a.run(t, stand.Binary(), "check", a.save(t, file))
	a.serve(t, admin, "serve", a.save(t, file))
	a.compare(t, w, direct, bootstrap, listener["tls"] != nil)
	if exposed {
		must(t, equal(a.client(w, "everything", bootstrap, false).produce(t.Context(), sharedTopic), "refused"))
	}
}

// wantRefusal runs a command that must end with exit code 1, and name the choices.
func (a *access) wantRefusal(t *testing.T, args []string, choices ...string) {
	t.Helper()
	out, err := a.try(t, stand.Binary(), args...)
	wantText(t, args[0], fmt.Sprint(err), "exit status 1")
	for _, choice := range choices {
		wantText(t, args[0], out, choice)
	}
}

// serve runs tiergate until the test ends.
func (a *access) serve(t *testing.T, admin string, args ...string) {
	t.Helper()
	cmd := exec.Command(stand.Binary(), args...)
	cmd.Dir = a.dir
	cmd.Stderr = t.Output()
	t.Cleanup(value(kafka.StartProcess(cmd))(t).Kill)
	await(t, "/readyz", func(ctx context.Context) error {
		_, err := gate.Get(ctx, "http://"+admin+"/readyz")
		return err
	})
}

// An ACL for a host is the exception to the rule, so check must report it.
func (a *access) hostACLs(t *testing.T) {
	file := a.initFile(t, ways()[1])
	check := func(exitCode, text string) {
		t.Helper()
		await(t, "check with "+text, func(context.Context) error { // The ACL may not have arrived.
			if out, err := a.try(t, stand.Binary(), "check", a.save(t, file)); fmt.Sprint(err) != exitCode || !strings.Contains(out, text) {
				return fmt.Errorf("%w\n%s", err, out)
			}
			return nil
		})
	}
	allowFrom := func(host string) {
		acl := kadm.NewACLs().Allow("User:*").AllowHosts(host).Topics("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
		must(t, value(a.Admin().CreateACLs(t.Context(), acl))(t)[0].Err)
	}

	allowFrom("127.0.0.2")
	check("<nil>", "note: brokers see tiergate's address instead of a client's")
	allowFrom("127.0.0.1")
	check("exit status 2", `PROBLEM: an ACL allows the address that tiergate connects from, so it applies to clients on any host: ALLOW User:* from 127.0.0.1 to ALL on topic "*"`)
	upstream := file["upstream"].(settings)
	upstream["share_address"] = true
	check("<nil>", "\nOK")
	delete(upstream, "share_address")
	delete(file, "listeners")
	check("<nil>", "\nOK")
}
