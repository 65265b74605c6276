// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/rig/gate"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// TestRevocationAndKerberos has one broker for both, since each needs options of its Java.
func TestRevocationAndKerberos(t *testing.T) {
	stand.Tier(t, stand.Release)
	o := newOracle(t)
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	properties, jvm := security.SASLProperties(bySASL, nil, 0), checkingRevocation()
	var kdc *security.MIT
	if _, err := exec.LookPath("kadmin.local"); err == nil {
		kdc = value(security.StartMIT(t.Context(), o.file("kdc"), "kafka/localhost", "tool", "brief"))(t)
		t.Cleanup(kdc.Close)
		jvm = append(jvm, kdc.JVM()...)
		maps.Copy(properties, kdc.GSSAPIProperties(bySASL, "kafka/localhost"))
		properties["listener.name.sasl.sasl.enabled.mechanisms"] = "GSSAPI,SCRAM-SHA-512"
		properties["listener.name.sasl.connections.max.reauth.ms"] = "2000"
		properties["sasl.kerberos.principal.to.local.rules"] = "RULE:[1:$1],DEFAULT" // of any realm
	}
	o.launch(t, properties, jvm...)
	t.Run("revocation", o.revocation)
	t.Run("wrong password", o.wrongPassword)
	t.Run("Kerberos", func(t *testing.T) {
		need(t, "kadmin.local", "krb5-admin-server")
		o.ownTopics(t, "tool", "brief")
		t.Run("commands", func(t *testing.T) { o.kerberosCommands(t, kdc) })
		t.Run("forms", func(t *testing.T) { o.kerberosForms(t, kdc) })
		t.Run("end of tickets", func(t *testing.T) { o.endOfTickets(t, kdc) })
		t.Run("outdated keytab", func(t *testing.T) { o.outdatedKeytab(t, kdc) })
	})
}

// The broker's address is 127.0.0.1, and its principal has the name localhost.
func (o *oracle) kerberosCommands(t *testing.T, kdc *security.MIT) {
	t.Setenv("KRB5_CONFIG", kdc.Config())
	must(t, security.AllowCluster(t.Context(), o.Cluster, "tool", kadm.OpDescribeConfigs))
	must(t, kdc.Run(t.Context(), "kinit", "-k", "-t", kdc.Keytab(), "-c", o.file("tickets"), "tool"))
	must(t, kdc.Run(t.Context(), "kadmin.local", "ktadd", "-k", o.file("old.keytab"), "brief"))
	must(t, kdc.Run(t.Context(), "kadmin.local", "ktadd", "-k", o.file("brief.keytab"), "-e", "aes256-cts-hmac-sha384-192:normal", "brief"))
	files := 0
	properties := func(text string) []string {
		files++
		return []string{"--command-config", o.write(t, fmt.Sprint(files, ".properties"), []byte("security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\n"+text))}
	}
	flags := func(user, keytab string, more ...string) []string {
		return append([]string{"--sasl-mechanism", "GSSAPI", "--sasl-username", user, "--sasl-keytab-file", keytab}, more...)
	}
	java := properties("sasl.jaas.config=" + kdc.JAAS("tool"))
	for _, c := range []struct {
		flags []string
		want  string
	}{
		{flags("tool", kdc.Keytab()), "is-tool"},
		{flags("brief", "brief.keytab"), "is-brief"},
		{java, "is-tool"},
		{properties("sasl.kerberos.principal=tool\nsasl.kerberos.keytab=" + kdc.Keytab()), "is-tool"},
		{properties(`sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true ticketCache="tickets";`), "is-tool"},
		{flags("brief", "old.keytab"), "the keytab does not have the current key"},
		{flags("tool", "old.keytab"), `has no key of "tool@TIERGATE.TEST"; want one of its principals, such as ["brief@TIERGATE.TEST"]`},
		{flags("tool", "ca.pem"), "is damaged or not a keytab"},
		{flags("tool", kdc.Keytab(), "--sasl-service-name", "other"), "the KDC does not know the broker's principal"},
	} {
		wantText(t, strings.Join(c.flags, " "), o.offsets(t, o.address(bySASL), c.flags...), c.want)
	}
	for _, login := range [][]string{java, flags("tool", kdc.Keytab())} {
		// Notes on standard error are no part of the file.
		o.run(t, "sh", slices.Concat([]string{"-c", `"$0" "$@" >init.yaml`, stand.Binary(), "init", "--no-monitor", "-b", o.address(bySASL)}, login)...)
		await(t, "check with the file of init", func(context.Context) error { // its right may not have arrived
			out, err := o.try(t, stand.Binary(), "check", "init.yaml")
			if err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
}

// Tickets last 8 s, and the broker wants a new authentication every 2 s. The monitor continues,
// also after the principal has got a new key.
func (o *oracle) endOfTickets(t *testing.T, kdc *security.MIT) {
	ctx := t.Context()
	must(t, security.Allow(ctx, o.Cluster, "brief", "*", kadm.OpRead, kadm.OpDescribeConfigs))
	must(t, kdc.Run(ctx, "kadmin.local", "modprinc", "-maxlife", "8 seconds", "brief"))
	newKey := func() {
		must(t, kdc.Run(ctx, "kadmin.local", "ktadd", "-k", o.file("next.keytab"), "brief"))
		must(t, os.Rename(o.file("next.keytab"), o.file("brief.keytab")))
	}
	newKey()
	p := proxy{Gate: value(gate.New(gate.Options{Binary: stand.Binary(), Folder: o.dir, Log: "kerberos.log", Config: patientLimits + fmt.Sprintf(
		"upstream: {bootstrap_servers: [%q], metadata_refresh: 1s, sasl: {mechanism: GSSAPI, username: brief, keytab_file: brief.keytab, krb5_conf_file: %q}}\nmonitor: {interval: 1s}\n",
		o.address(bySASL), kdc.Config())}))(t)}.start(t)
	tickets := func() (n int) {
		for line := range bytes.Lines(kdc.Log()) {
			if bytes.Contains(line, []byte("ISSUE")) && bytes.Contains(line, []byte("brief@TIERGATE.TEST for kafka/localhost")) {
				n++
			}
		}
		return n
	}
	continues := func(rounds float64) {
		t.Helper()
		for name, label := range map[string]string{"tiergate_upstream_broker_list_requests_total": `result="ok"`, "tiergate_monitor_rounds_total": `result="ok"`} {
			want := value(p.Metric(ctx, name, label))(t) + rounds
			await(t, name, func(ctx context.Context) error { return equal(value(p.Metric(ctx, name, label))(t) >= want, true) })
		}
	}
	continues(1)
	before := tickets()
	newKey()
	continues(8) // of each, so the first tickets are too old for the broker
	if tickets() == before {
		t.Errorf("the KDC has issued no more tickets:\n%s", kdc.Log())
	}
}
