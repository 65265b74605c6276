// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"tiergate/loadtest/rig/kafka"
)

// MIT is a running KDC of MIT Kerberos (Debian: krb5-kdc, krb5-admin-server), with files of its own only.
type MIT struct {
	KDC
	// Realm is its realm, and Address where it listens for UDP and TCP.
	Realm, Address string
}

// StartMIT launches one on loopback, with keys for the principals in one keytab. Its krb5.conf has
// the form of Red Hat's, and allows 5 s between clocks. The caller must Close it.
func StartMIT(ctx context.Context, dir string, principals ...string) (*MIT, error) {
	return StartRealm(ctx, dir, realm, principals...)
}

// StartRealm is StartMIT for another realm.
func StartRealm(ctx context.Context, dir, realm string, principals ...string) (*MIT, error) {
	ports, err := kafka.FreePorts(1)
	if err != nil {
		return nil, err
	}
	k := &MIT{KDC{dir: dir}, realm, kafka.Loopback(ports[0])}
	if err := os.MkdirAll(filepath.Join(dir, "krb5.conf.d"), 0o700); err != nil {
		return nil, err
	}
	for name, text := range map[string]string{
		"krb5.conf": fmt.Sprintf("includedir %s/krb5.conf.d\n[libdefaults]\n default_realm = %s\n dns_lookup_kdc = false\n dns_canonicalize_hostname = fallback\n"+
			" clockskew = 5\n udp_preference_limit = 1\n[realms]\n", dir, realm),
		"krb5.conf.d/realm": fmt.Sprintf("[realms]\n %s = {\n  kdc = %s\n }\n", realm, kafka.Loopback(ports[0])),
		"kdc.conf": fmt.Sprintf("[kdcdefaults]\n kdc_listen = %[1]s\n kdc_tcp_listen = %[1]s\n[realms]\n %[2]s = {\n  database_name = %[3]s/db\n"+
			"  key_stash_file = %[3]s/stash\n }\n[logging]\n default = FILE:%[3]s/kdc.log\n", kafka.Loopback(ports[0]), realm, dir),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	if err := k.Run(ctx, "kdb5_util", "create", "-s", "-P", "master"); err != nil {
		return nil, err
	}
	for _, principal := range principals {
		if err := k.Run(ctx, "kadmin.local", "addprinc", "-randkey", "+requires_preauth", principal); err != nil {
			return nil, err
		}
		if err := k.Run(ctx, "kadmin.local", "ktadd", "-k", k.keytab(), principal); err != nil {
			return nil, err
		}
	}
	if k.process, err = kafka.StartProcess(k.command(context.WithoutCancel(ctx), "krb5kdc", "-n")); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, kafka.WaitTimeout)
	defer cancel()
	err = kafka.Poll(ctx, "the KDC", func(context.Context) error {
		if log := k.Log(); !bytes.Contains(log, []byte("commencing operation")) {
			return fmt.Errorf("it has not reported that it runs:\n%s", log)
		}
		return nil
	})
	if err != nil {
		k.Close()
	}
	return k, err
}

func (k *MIT) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "KRB5_CONFIG="+k.Config(), "KRB5_KDC_PROFILE="+filepath.Join(k.dir, "kdc.conf"))
	return cmd
}

// Run runs a program of MIT Kerberos, such as kadmin.local or kinit, for this realm.
func (k *MIT) Run(ctx context.Context, program string, args ...string) error {
	if out, err := k.command(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w\n%s", program, args, err, out)
	}
	return nil
}

// Trust lets the clients of another realm get tickets in this one.
func (k *MIT) Trust(ctx context.Context, other *MIT) error {
	add := []string{"addprinc", "-pw", "shared", "krbtgt/" + k.Realm + "@" + other.Realm}
	return errors.Join(k.Run(ctx, "kadmin.local", add...), other.Run(ctx, "kadmin.local", add...))
}

// Config is the name of its krb5.conf.
func (k *MIT) Config() string { return filepath.Join(k.dir, "krb5.conf") }

// Keytab is the name of the file with the keys of all principals.
func (k *MIT) Keytab() string { return k.keytab() }

// Log has a line for each request.
func (k *MIT) Log() []byte {
	log, _ := os.ReadFile(filepath.Join(k.dir, "kdc.log")) // it is created after the start
	return log
}
