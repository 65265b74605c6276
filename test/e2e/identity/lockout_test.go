// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/rig/gate"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

const (
	brokerLists = "tiergate_upstream_broker_list_requests_total"
	loginPaused = "tiergate_upstream_login_paused"
	pauseText   = "logins are paused until"
)

// refusedProxy is a tiergate with a monitor, whose secret is wrong.
type refusedProxy struct {
	proxy
	// config has a place for the monitor's interval.
	config string
}

func (o *oracle) startRefused(t *testing.T, name, sasl string) refusedProxy {
	t.Helper()
	config := patientLimits +
		fmt.Sprintf("upstream: {bootstrap_servers: [%q], metadata_refresh: 1s, sasl: {%s}}\n", o.address(bySASL), sasl) +
		"monitor: {interval: %ds}\n"
	options := gate.Options{Binary: stand.Binary(), Folder: o.file(name), Config: fmt.Sprintf(config, 1), Control: true}
	must(t, os.MkdirAll(options.Folder, 0o700))
	return refusedProxy{proxy{Gate: value(gate.New(options))(t)}.start(t), config}
}

func (p refusedProxy) awaitMetric(t *testing.T, holds func(float64) bool, name string, labels ...string) {
	t.Helper()
	await(t, fmt.Sprint(name, labels), func(ctx context.Context) error {
		got, err := p.Metric(ctx, name, labels...)
		if err == nil && !holds(got) {
			return fmt.Errorf("it is %v", got)
		}
		return err
	})
}

// exercise lets the service client, the monitor and the client of a reload want many logins.
func (p refusedProxy) exercise(t *testing.T) {
	t.Helper()
	p.awaitMetric(t, func(n float64) bool { return n >= 4 }, brokerLists, `result="failed"`)
	must(t, p.Configure(fmt.Sprintf(p.config, 2)))
	must(t, p.Reload(t.Context())) // The previous login is refused too.
	p.awaitMetric(t, func(n float64) bool { return n >= 1 }, brokerLists, `result="failed"`)
	value(p.Get(t.Context(), "/status"))(t)
}

func (p refusedProxy) showsPause(t *testing.T) {
	t.Helper()
	p.awaitMetric(t, func(n float64) bool { return n == 1 }, loginPaused)
	wantText(t, "the log", p.log(t), "a login was refused")
	await(t, "the pause on the status page", func(ctx context.Context) error {
		return equal(strings.Contains(value(p.Get(ctx, "/status"))(t), "from being locked, "+pauseText), true)
	})
}

func (p refusedProxy) recovers(t *testing.T) {
	t.Helper()
	p.awaitMetric(t, func(n float64) bool { return n > 0 }, brokerLists, `result="ok"`)
	p.awaitMetric(t, func(n float64) bool { return n > 0 }, "tiergate_monitor_rounds_total", `result="ok"`)
	p.awaitMetric(t, func(n float64) bool { return n == 0 }, loginPaused)
}

// The KDC locks the account after five failures.
func (o *oracle) outdatedKeytab(t *testing.T, kdc *security.MIT) {
	ctx := t.Context()
	keytab, current := o.file("locks.keytab"), o.file("current.keytab")
	must(t, security.Allow(ctx, o.Cluster, "locks", "*", kadm.OpRead, kadm.OpDescribeConfigs))
	must(t, kdc.Run(ctx, "kadmin.local", "addpol", "-maxfailure", "5", "five"))
	must(t, kdc.Run(ctx, "kadmin.local", "addprinc", "-randkey", "+requires_preauth", "-policy", "five", "locks"))
	must(t, kdc.Run(ctx, "kadmin.local", "ktadd", "-k", keytab, "locks"))
	must(t, kdc.Run(ctx, "kadmin.local", "ktadd", "-k", current, "locks"))
	outdated := o.write(t, "outdated.keytab", value(os.ReadFile(keytab))(t))
	kinit := func(keytab string) error {
		return kdc.Run(ctx, "kinit", "-k", "-t", keytab, "-c", o.file("locks.tickets"), "locks")
	}
	failures := func() (n int) {
		for line := range bytes.Lines(kdc.Log()) {
			if bytes.Contains(line, []byte("PREAUTH_FAILED: locks@")) {
				n++
			}
		}
		return n
	}

	p := o.startRefused(t, "keytab", fmt.Sprintf("mechanism: GSSAPI, username: locks, keytab_file: %q, krb5_conf_file: %q", keytab, kdc.Config()))
	p.exercise(t)
	if err := kinit(current); err != nil || failures() != 1 {
		t.Fatalf("the KDC has counted %d failures, want 1. kinit with the right key: %v", failures(), err)
	}
	p.showsPause(t)
	out, _ := o.try(t, stand.Binary(), "check", p.ConfigPath())
	wantText(t, "check", out, pauseText)
	must(t, equal(failures(), 2)) // check is a process of its own
	t.Logf("check:\n%s", out)

	must(t, os.Rename(current, keytab))
	p.recovers(t)

	// The control shows that this KDC does lock the account.
	for range 5 {
		must(t, equal(kinit(outdated) != nil, true))
	}
	wantText(t, "kinit after five failures", fmt.Sprint(kinit(keytab)), "revoked")
}

// SCRAM locks no account, so the pauses stay short, and a fix at the broker is noticed without a change of the secret.
func (o *oracle) wrongPassword(t *testing.T) {
	must(t, security.AddScramUser(t.Context(), o.Cluster, "scram", "right"))
	must(t, security.Allow(t.Context(), o.Cluster, "scram", "*", kadm.OpRead, kadm.OpDescribeConfigs))
	file := o.write(t, "scram-password", []byte("wrong"))
	began := time.Now()
	p := o.startRefused(t, "password", fmt.Sprintf("mechanism: SCRAM-SHA-512, username: scram, password_file: %q", file))
	p.exercise(t)
	failures := bytes.Count(value(os.ReadFile(o.Node(1).LogPath()))(t), []byte("invalid credentials with SASL mechanism SCRAM-SHA-512"))
	// There are five tries in the first 15 s, and then one in 10 s. The logins of three clients may overlap in each.
	if most := 3 * (5 + int(time.Since(began)/(10*time.Second))); failures < 1 || failures > most {
		t.Fatalf("the broker has logged %d failures, want 1 to %d", failures, most)
	}
	p.showsPause(t)
	t.Logf("%d failures", failures)
	must(t, security.AddScramUser(t.Context(), o.Cluster, "scram", "wrong"))
	p.recovers(t)

	o.write(t, "scram-password", []byte("mistyped"))
	wantText(t, "reload", fmt.Sprint(p.Reload(t.Context())), "the new password is refused, and the previous one works")
}
