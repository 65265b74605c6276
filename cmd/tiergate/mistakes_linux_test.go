// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tiergate/internal/program"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// mistake is a login that fails, as flags and as the properties of a client. Either can be empty.
type mistake struct {
	name, port, flags, properties string
	// cause is a pattern for the message. WHERE stands for the file of the properties, or for flag.
	cause, flag string
	// wrongPort: -b may name the wrong port, or a broker that is down.
	wrongPort bool
}

func mistakes() []mistake {
	const (
		ssl     = "security.protocol=SSL\nssl.truststore.location=ca.pem\n"
		secured = "security.protocol=SASL_SSL\nssl.truststore.location=ca.pem\nsasl.mechanism="
		alice   = "SCRAM-SHA-512\nsasl.jaas.config=M required username=alice password="
		asAlice = " --sasl-mechanism SCRAM-SHA-512 --sasl-username alice --sasl-password-file "
	)
	return []mistake{
		{
			name: "wrong password", port: "refusing", flags: "--tls-ca ca.pem" + asAlice + "wrong", properties: secured + alice + "hunter2;",
			cause: `the broker refuses user "alice" \(SCRAM-SHA-512\) of .*WHERE`, flag: "--sasl",
		},
		{
			name: "wrong password of a store", port: "mutual", flags: "--tls-cert store.p12 --tls-password-file wrong",
			properties: ssl + "ssl.keystore.location=store.p12\nssl.keystore.password=hunter2",
			cause:      `the password in (--tls-password-file|ssl.keystore.password) is wrong`,
		},
		{
			name: "missing file", port: "mutual", flags: "--tls-ca /none.pem", properties: "security.protocol=SSL\nssl.truststore.location=/none.pem",
			cause: `(--tls-ca|ssl.truststore.location): open /none.pem: no such file`,
		},
		{
			name: "variable that sudo has dropped", port: "sasl", properties: secured + alice + `"${env:DROPPED}";` +
				"\nconfig.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
			cause: `WHERE.*sasl.jaas.config: .*sudo --preserve-env=DROPPED`,
		},
		{
			name: "unknown realm", port: "kerberos", flags: "--sasl-mechanism GSSAPI --sasl-username tool@OTHER --sasl-keytab-file keytab",
			properties: "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.jaas.config=M required useKeyTab=true keyTab=keytab principal=\"tool@OTHER\";",
			cause:      `krb5.conf has no kdc for the realm "OTHER"; its realms are \["KNOWN"\]`,
		},
		{
			name: "other authority", port: "mutual", flags: "--tls-ca other.pem", properties: "security.protocol=SSL\nssl.truststore.location=other.pem",
			cause: `comes from a CA \(CN=ca\) that is not in .*WHERE`, flag: "--tls-ca",
		},
		{
			name: "no client certificate", port: "mutual", flags: "--tls-ca ca.pem", properties: ssl,
			cause: `does not accept the certificate of .*WHERE`, flag: "--tls-cert",
		},
		{name: "other host name", port: "common name", flags: "--tls-ca ca.pem", properties: ssl, cause: `\(CN=localhost\) is for its common name only, and not for 127.0.0.1`},
		{name: "no SASL", port: "sasl", flags: "--tls-ca ca.pem", properties: ssl, cause: `SASL \(.*WHERE`, flag: "--sasl-mechanism", wrongPort: true},
		{name: "TLS at a port without", port: "plaintext", flags: "--tls-ca ca.pem", properties: ssl, cause: `no TLS`, wrongPort: true},
	}
}

// portsOfMistakes starts the brokers, and writes the files to the working folder.
func portsOfMistakes(t *testing.T) map[string]string {
	t.Helper()
	ca, _ := authority.New("ca")
	other, _ := authority.New("other")
	server, _ := ca.Issue(authority.Leaf{Name: "kafka", Hosts: []string{"127.0.0.1"}})
	byName, _ := ca.Issue(authority.Leaf{Name: "localhost"})
	store, err := os.ReadFile("../../internal/input/tlsfile/testdata/openssl.p12")
	keys := keytab.New()
	if err != nil || keys.AddEntry("tool", "OTHER", "secret", time.Now(), 1, etypeID.AES256_CTS_HMAC_SHA1_96) != nil {
		t.Fatal(err)
	}
	table, _ := keys.Marshal()
	t.Chdir(t.TempDir())
	for name, content := range map[string]string{
		"ca.pem": string(ca.PEM()), "other.pem": string(other.PEM()), "store.p12": string(store), "wrong": "hunter2", "keytab": string(table),
		"krb5.conf": "[libdefaults]\ndns_lookup_kdc = false\n[realms]\nKNOWN = {\nkdc = 127.0.0.1:1\n}\n",
	} {
		saveAs(t, name, content)
	}
	t.Setenv("KRB5_CONFIG", "krb5.conf")
	t.Setenv("SUDO_USER", "alice")
	start := func(shown authority.Pair, clients *x509.CertPool, o sim.Options) string {
		o.Brokers, o.TLS = 1, &tls.Config{Certificates: []tls.Certificate{shown.TLS()}, ClientCAs: clients}
		if clients != nil {
			o.TLS.ClientAuth = tls.RequireAndVerifyClientCert
		}
		o.Client = append(o.Client, kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{server.TLS()}}))
		return startSim(t, o).Addresses()[0]
	}
	return map[string]string{
		"plaintext": startSim(t, sim.Options{Brokers: 1}).Addresses()[0], "kerberos": refusing(t),
		"refusing": refusing(t, kfake.TLS(&tls.Config{Certificates: []tls.Certificate{server.TLS()}})),
		"mutual":   start(server, ca.Pool(), sim.Options{}), "common name": start(byName, nil, sim.Options{}),
		"sasl": start(server, nil, sim.Options{
			Kfake:  []kfake.Opt{kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "alice", "right")},
			Client: []kgo.Opt{kgo.SASL(scram.Auth{User: "alice", Pass: "right"}.AsSha512Mechanism())},
		}),
	}
}

// refusing starts a broker that agrees to any mechanism, and refuses each user as Kafka does. kfake would close the connection.
func refusing(t *testing.T, opts ...kfake.Opt) string {
	t.Helper()
	cluster, err := reserved.NewCluster(t, append(opts, kfake.NumBrokers(1))...)
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, cluster.Close)
	cluster.ControlKey(kmsg.SASLHandshake.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return req.ResponseKind(), nil, true
	})
	cluster.ControlKey(kmsg.SASLAuthenticate.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("Authentication failed")
		return resp, nil, true
	})
	return cluster.ListenAddrs()[0]
}

// brokerWith returns a server.properties with which a broker logs in as a client does with its properties.
func brokerWith(t *testing.T, client string) string {
	protocol, mechanism := regexp.MustCompile(`protocol=(\w+)`).FindStringSubmatch(client + "protocol=PLAINTEXT")[1], regexp.MustCompile(`mechanism=(.*)`).FindStringSubmatch(client + "\nmechanism=")[1]
	return "node.id=7\nprocess.roles=broker\nremote.log.storage.system.enable=true\nlog.dirs=" + t.TempDir() + "\n" + strings.NewReplacer(
		"security.protocol", "security.inter.broker.protocol", "sasl.mechanism", "sasl.mechanism.inter.broker.protocol",
		"sasl.jaas", "listener.name."+strings.ToLower(protocol+"."+mechanism)+".sasl.jaas").Replace(client)
}

// For each command that takes a login, each usual mistake gives a message with its cause, and with only that command's options.
func TestMistakesOfLogins(t *testing.T) {
	stand.Tier(t, stand.CI)
	ports := portsOfMistakes(t)
	saveAs(t, "plain.properties", brokerWith(t, ""))
	var all sync.WaitGroup
	for i, m := range mistakes() {
		client, broker := fmt.Sprintf("client-%d.properties", i), fmt.Sprintf("server-%d.properties", i)
		saveAs(t, client, m.properties)
		saveAs(t, broker, brokerWith(t, m.properties))
		for _, command := range []string{"offsets", "replicas", "check", "init", "serve", "rebuild", "prepare"} {
			help, _ := runCommand(t, command, "--help")
			base := []string{command, "-b", ports[m.port]}
			ways := map[string][]string{}
			if strings.Contains(help, "--jaas-file") {
				ways[broker] = slices.Concat(base, []string{"--dry-run", broker})
				base = append(base, "--dry-run", "plain.properties")
			}
			ways[client] = slices.Concat(base, []string{"--command-config", client})
			if m.flags != "" {
				ways[m.flag] = slices.Concat(base, strings.Fields(m.flags))
			}
			for where, args := range ways {
				all.Go(func() {
					text, code := runCommand(t, args...)
					if fault := m.faultOf(text, where, help); fault != "" || code == program.ExitOK {
						t.Errorf("%s: %q: exit code %d, and %s:\n%s", m.name, args, code, fault, text)
					}
				})
			}
		}
	}
	all.Wait()
}

// faultOf says what is wrong with a message, or returns "".
func (m mistake) faultOf(text, where, help string) string {
	if cause := strings.ReplaceAll(m.cause, "WHERE", regexp.QuoteMeta(where)); !regexp.MustCompile(cause).MatchString(text) {
		return "it lacks " + cause
	}
	for _, flag := range regexp.MustCompile(`(sudo )?--[a-z-]+`).FindAllString(text, -1) {
		if !strings.HasPrefix(flag, "sudo") && !strings.Contains(help, flag) {
			return "the command has no " + flag
		}
	}
	misleading := `hunter2|upstream\.|_timeout|min_version|container|super\.users|down or starting`
	if !m.wrongPort {
		misleading += `|Check that -b`
	}
	if found := regexp.MustCompile(misleading).FindString(text); found != "" {
		return "it has " + found
	}
	return ""
}

// A name that is only the common name of a certificate is accepted, as by Java. A configuration needs a key for that.
func TestBrokerWithACommonNameOnly(t *testing.T) {
	address := strings.Replace(portsOfMistakes(t)["common name"], "127.0.0.1", "localhost", 1)
	wantCommand(t, program.ExitOK, "or set upstream.tls.skip_hostname_verification", "init", "-b", address, "--tls-ca", "ca.pem")
}
