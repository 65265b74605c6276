// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// directory is a simulated broker with PLAIN, whose password can change, behind a tiergate process.
type directory struct {
	*replaceable
	brokers *kfake.Cluster
	// write gives tiergate's file another password.
	write func(password string)

	mu       sync.Mutex
	password string
	// sent has the password of each login.
	sent    []string
	hangsUp bool
}

// startDirectory starts tiergate with the password "first", which is in the file that key names.
func startDirectory(t *testing.T, key string) *directory {
	t.Helper()
	brokers, err := reserved.NewCluster(t, kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "gate", "builtin"))
	if err != nil {
		t.Fatal(err)
	}
	d := &directory{brokers: brokers, password: "first"}
	bounded.Cleanup(t, brokers.Close)
	brokers.ControlKey(int16(kmsg.SASLAuthenticate), d.authenticate)
	brokers.ControlKey(int16(kmsg.Metadata), d.metadata)

	dir := t.TempDir()
	login, format := "sasl: {mechanism: PLAIN, username: gate, password_file: secret}", "%s\n"
	if key == "command_config" {
		login = "command_config: secret"
		format = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
			"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"gate\" password=%q;\n"
	}
	d.write = func(password string) { saveAs(t, filepath.Join(dir, "secret"), fmt.Sprintf(format, password)) }
	d.write("first")
	first, at := reservePorts(t, 3)
	d.replaceable = startReplaceable(t, &serving{bootstrap: at(0), process: newProcess(t, dir, at(2), fmt.Sprintf(`
upstream: {bootstrap_servers: [%q], metadata_refresh: 1s, %s}
listeners: [{name: clients, bootstrap: %q, nodes: "127.0.0.1:%d-%[4]d", advertised_host: 127.0.0.1}]
`, brokers.ListenAddrs()[0], login, at(0), first+1))})
	// The reading of the ACLs is the last part of the start that logs in, and must not meet the test's next password.
	fixture.Await(t, "the ACLs", func() bool { return d.metric(t, `tiergate_upstream_address_acls{state="none"}`) == "1" })
	return d
}

func (d *directory) authenticate(req kmsg.Request) (kmsg.Response, error, bool) { //nolint:revive // kfake chooses the order.
	d.brokers.KeepControl()
	d.mu.Lock()
	defer d.mu.Unlock()
	login := req.(*kmsg.SASLAuthenticateRequest)
	password := strings.TrimPrefix(string(login.SASLAuthBytes), "\x00gate\x00")
	d.sent = append(d.sent, password)
	if password == d.password {
		login.SASLAuthBytes = []byte("\x00gate\x00builtin")
		return nil, nil, false
	}
	resp := login.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
	resp.ErrorMessage = new("Invalid username or password")
	return resp, nil, true
}

func (d *directory) metadata(kmsg.Request) (kmsg.Response, error, bool) { //nolint:revive // kfake chooses the order.
	d.brokers.KeepControl()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hangsUp {
		return nil, errors.New("the connection is closed"), true
	}
	return nil, nil, false
}

func (d *directory) rotate(password string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.password = password
}

func (d *directory) logins() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.sent)
}

func (d *directory) count(password string) int {
	return len(slices.DeleteFunc(d.logins(), func(sent string) bool { return sent != password }))
}

// awaitLogin closes tiergate's connections until it logs in with a password.
func (d *directory) awaitLogin(t *testing.T, password string) {
	t.Helper()
	hangUp := func(on bool) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.hangsUp = on
	}
	before := d.count(password)
	hangUp(true)
	defer hangUp(false)
	fixture.Await(t, "a login with "+password, func() bool { return d.count(password) > before })
}

const refusedPassword = `the new password is refused, and the previous one works: `

func TestReloadKeepsAWorkingPassword(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"password_file", "command_config"} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			d := startDirectory(t, key)
			d.write("second")
			d.wantReload(t, refusedPassword, 1)
			if n := d.count("second"); n != 1 {
				t.Errorf("the reload has sent the wrong password %d times, want once", n)
			}
			d.awaitLogin(t, "first")

			// Another wrong password is compared with the one that works, and not with the last one in the file.
			d.write("third")
			if out, code := d.command(t, "upgrade"); code != 1 || !strings.Contains(out, refusedPassword) {
				t.Fatalf("upgrade: exit code %d, %s", code, out)
			}
			d.awaitLogin(t, "first")

			d.write("fourth")
			d.rotate("fourth")
			d.wantReload(t, "The configuration was reloaded.\n", 0)
			d.awaitLogin(t, "fourth")
			if second, third := d.count("second"), d.count("third"); second != 1 || third != 1 {
				t.Errorf("got the logins %q, want one with each wrong password", d.logins())
			}
		})
	}
}

// The file gets the new password before the brokers do.
func TestKeptPasswordEndsWhenItIsRefused(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	d := startDirectory(t, "password_file")
	d.write("second")
	d.wantReload(t, refusedPassword, 1)
	d.rotate("second")
	d.awaitLogin(t, "second")
}

// A properties file with another user has no password for the previous one.
func TestReloadKeepsAWorkingUser(t *testing.T) {
	t.Parallel()
	d := startDirectory(t, "command_config")
	saveAs(t, filepath.Join(filepath.Dir(d.file()), "secret"), "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="other" password="wrong";`)
	d.wantReload(t, "the new settings of upstream do not work", 1)
	d.awaitLogin(t, "first")
}

// The running client has read the new user's password, so its own failure says nothing about the previous settings.
func TestReloadComparesWithThePreviousPassword(t *testing.T) {
	t.Parallel()
	d := startDirectory(t, "password_file")
	d.edit(t, "username: gate", "username: other")
	d.write("wrong")
	d.awaitLogin(t, "wrong")
	d.awaitLines(t, 1, "a login was refused")
	d.wantReload(t, "the new settings of upstream do not work", 1)
	d.awaitLogin(t, "first")
}

func TestReloadWithoutAWorkingPassword(t *testing.T) {
	t.Parallel()
	const reloaded = "The configuration was reloaded.\n"
	t.Run("both passwords are refused", func(t *testing.T) {
		t.Parallel()
		d := startDirectory(t, "password_file")
		before := len(d.logins())
		d.rotate("second")
		d.write("wrong")
		for range 3 {
			d.wantReload(t, reloaded, 0)
		}
		// A slow machine can outlast the first pause, so this bound is that of the directory.
		if failures := d.logins()[before:]; len(failures) < 2 || len(failures) > 4 {
			t.Errorf("got the failed logins %q, want both passwords, and fewer than five logins", failures)
		}

		d.awaitLines(t, 3, "the configuration was reloaded")
		d.awaitLines(t, 1, "the new password is refused, and the previous one does not work either")
		d.mu.Lock()
		d.hangsUp = true
		d.mu.Unlock()
		d.awaitLines(t, 1, "no broker list from the cluster")
		d.edit(t, "metadata_refresh: 1s", "metadata_refresh: 2s")
		d.wantReload(t, reloaded, 0)
	})
	t.Run("no broker runs", func(t *testing.T) {
		t.Parallel()
		d := startDirectory(t, "password_file")
		d.edit(t, "metadata_refresh: 1s", "metadata_refresh: 1m") // The client then stays ready for two minutes.
		d.wantReload(t, reloaded, 0)
		d.brokers.Close()
		d.write("second")
		d.wantReload(t, reloaded, 0)
		d.edit(t, "metadata_refresh: 1m", "metadata_refresh: 2m")
		fixture.Await(t, "a reload", func() bool { // The last broker list is shared for a second.
			_, code := d.command(t, "reload")
			return code == 0
		})
	})
}
