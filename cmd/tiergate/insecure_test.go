// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"tiergate/internal/program"
)

// Each command refuses to lend a certificate, and its message names a way out that works.
func TestSharedIdentity(t *testing.T) {
	ca := newAuthority(t, "ca")
	shown, own := issue(t, ca, loopback("kafka")), issue(t, ca, loopback("tiergate"))
	cluster := startSecured(t, &shown)
	cluster.write(t, map[string][]byte{"ca.pem": ca.PEM(), "own.pem": own.Keystore()})
	t.Chdir(cluster.dir)
	with := func(args ...string) []string {
		return append(args, "-b", cluster.Addresses()[0], "--tls-ca", "ca.pem", "--tls-cert", "own.pem")
	}

	wantCommand(t, program.ExitOK, "\nOK", with("check")...)
	wantCommand(t, program.ExitFault, "add --share-identity", with("serve", "--dry-run")...)
	wantCommand(t, program.ExitOK, "is valid", with("serve", "--dry-run", "--share-identity")...)

	printed := wantCommand(t, program.ExitOK, "choose share_identity or client_identity", with("init")...)
	undecided, _, _ := strings.Cut(printed, "\nnote: ") // of standard error
	file := filepath.Join(cluster.dir, "tiergate.yaml")
	saveAs(t, file, undecided)
	for _, command := range []string{"check", "serve"} {
		wantCommand(t, program.ExitFault, "or share_identity: true, if", command, file)
	}
	wantCommand(t, program.ExitUsage, "set upstream.tls.share_identity", "serve", file, "--share-identity")

	for _, chosen := range []string{
		strings.Replace(undecided, "# share_identity", "share_identity", 1),
		wantCommand(t, program.ExitOK, "", with("init", "--share-identity")...),
	} {
		saveAs(t, file, chosen)
		wantCommand(t, program.ExitOK, "\nOK", "check", file)
	}
}
