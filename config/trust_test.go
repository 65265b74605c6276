// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSeveralAuthorities(t *testing.T) {
	dir := certificateFiles(t)
	for folder, link := range map[string]string{"trusted": "ca.pem", "keys": "a.key"} {
		if err := os.Mkdir(filepath.Join(dir, folder), 0o700); err != nil {
			t.Fatal(err)
		}
		for name, to := range map[string]string{"one": link, "again": link, ".hidden": "a.pem", "password": "password", "gone": "none"} {
			if err := os.Symlink(filepath.Join(dir, to), filepath.Join(dir, folder, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	for keys, want := range map[string]string{
		"client_ca_file: trusted":                          "1 of trusted",
		"client_ca_file: [trusted, a.pem]":                 "2 of trusted, a.pem",
		"client_ca_file: keys":                             `client_ca_file: "keys" is a directory without a valid certificate in PEM or DER`,
		"client_ca_file: [ca.pem, none]":                   `client_ca_file: "none" cannot be read: no such file or directory`,
		"client_ca_file: []":                               "client_ca_file: invalid value (an empty list): want " + wantFile + ", or a list of them",
		"client_ca_file: ['']":                             `client_ca_file[0]: invalid file name "": want ` + wantFile,
		"key_file: [a.key]":                                "key_file: invalid value (a list): want " + wantFile,
		"key_alias: a":                                     `cert_file: "both.pem" is not a key store, so it has no aliases; remove key_alias`,
		"client_crl_file: ca.pem":                          "client_crl_file: has no effect without client_ca_file: remove it",
		"client_ca_file: ca.pem, client_crl_file: trusted": `client_crl_file: "trusted" contains no revocation list; want DER, or PEM that begins with -----BEGIN X509 CRL-----`,
	} {
		c, err := Parse(filepath.Join(dir, "f"), []byte(secured("", "    tls: {cert_file: both.pem, "+keys+"}\n")))
		var got string
		if err != nil {
			_, got, _ = strings.Cut(err.Error(), ".tls.")
		} else {
			of := c.Listeners[0].TLS
			list, _ := of.ReadAuthorities(of.ClientCAFile, nil)
			got = fmt.Sprint(len(list), " of ", of.ClientCAFile)
		}
		if got = strings.ReplaceAll(got, dir+"/", ""); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", keys, got, want)
		}
	}
}
