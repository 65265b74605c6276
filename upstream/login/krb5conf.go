// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"

	"tiergate/internal/input/textfile"
)

// maxIncludes bounds the files of a Kerberos configuration, which can include each other.
const maxIncludes = 100

// krb5Conf collects the sections of several files. The library follows no includes, and keeps only
// the last section of a name.
type krb5Conf struct {
	sections map[string][]string
	defaults map[string]bool // the keys of libdefaults: the first value counts
	files    int
}

var (
	// includedName is a file that includedir reads.
	includedName = regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)
	// usedDefault is a key of libdefaults that a client needs. The library refuses valid values of
	// others, such as dns_canonicalize_hostname = fallback.
	usedDefault = regexp.MustCompile(`^(default_realm|dns_lookup_kdc|udp_preference_limit|clockskew|ticket_lifetime|renew_lifetime|` +
		`allow_weak_crypto|canonicalize|(default_tkt|default_tgs|permitted)_enctypes)$`)
)

// readKerberosConfig reads a krb5.conf, or those that the system's tools would use.
func readKerberosConfig(name string) (*config.Config, error) {
	names := []string{name}
	if name == "" {
		names = filepath.SplitList(cmp.Or(os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf"))
	}
	conf := krb5Conf{sections: map[string][]string{}, defaults: map[string]bool{}}
	for i, name := range names {
		if err := conf.read(name); err != nil && (!errors.Is(err, fs.ErrNotExist) || i == len(names)-1 && len(conf.sections) == 0) {
			return nil, fmt.Errorf("krb5.conf: %w", err)
		}
	}
	var text strings.Builder
	for _, section := range []string{"[libdefaults]", "[realms]", "[domain_realm]"} {
		fmt.Fprintf(&text, "%s\n%s\n\n", section, strings.Join(conf.sections[section], "\n"))
	}
	parsed, err := config.NewFromString(text.String())
	if err != nil && !errors.As(err, new(config.UnsupportedDirective)) {
		return nil, fmt.Errorf("invalid %s: %w", strings.Join(names, " or "), err)
	}
	// Java and MIT Kerberos also offer AES with SHA-2 (RFC 8009), and some realms have no other keys.
	sha2 := []int32{etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128}
	if !conf.defaults["default_tkt_enctypes"] {
		parsed.LibDefaults.DefaultTktEnctypeIDs = append(parsed.LibDefaults.DefaultTktEnctypeIDs, sha2...)
	}
	if !conf.defaults["default_tgs_enctypes"] {
		parsed.LibDefaults.DefaultTGSEnctypeIDs = append(parsed.LibDefaults.DefaultTGSEnctypeIDs, sha2...)
	}
	if !conf.defaults["dns_lookup_kdc"] {
		parsed.LibDefaults.DNSLookupKDC = true // the default of Java and MIT Kerberos, for realms without a kdc
	}
	return parsed, nil
}

func (c *krb5Conf) read(name string) error {
	if c.files++; c.files > maxIncludes {
		return fmt.Errorf("more than %d files are included", maxIncludes)
	}
	content, err := textfile.ReadRegular(name, maxFileSize)
	if err != nil {
		return err
	}
	section := ""
	for line := range strings.Lines(string(content)) {
		line = strings.TrimSpace(line)
		directive, path, _ := strings.Cut(line, " ")
		key, _, _ := strings.Cut(line, "=")
		switch key = strings.TrimSpace(key); {
		case directive == "include":
			err = c.read(strings.TrimSpace(path))
		case directive == "includedir":
			err = c.readFolder(strings.TrimSpace(path))
		case strings.HasPrefix(line, "["):
			section = line[:strings.IndexByte(line, ']')+1]
		case section != "[libdefaults]":
			c.sections[section] = append(c.sections[section], line)
		case usedDefault.MatchString(key) && !c.defaults[key]:
			c.defaults[key], c.sections[section] = true, append(c.sections[section], line)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *krb5Conf) readFolder(folder string) error {
	entries, err := os.ReadDir(folder)
	for _, entry := range entries {
		if err == nil && !entry.IsDir() && includedName.MatchString(entry.Name()) {
			err = c.read(filepath.Join(folder, entry.Name()))
		}
	}
	return err
}
