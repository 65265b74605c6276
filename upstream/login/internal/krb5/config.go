// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
)

const systemConfig = "/etc/krb5.conf"

// config is what a client needs of a krb5.conf.
type config struct {
	// name is that of the files, for errors.
	name string
	root *node

	defaultRealm string
	// loginTypes and sessionTypes are the types of encryption for a login and for the tickets of services.
	loginTypes, sessionTypes []int32
	lifetime                 time.Duration
}

// readConfig reads the krb5.conf of the options, or those that MIT's tools would use.
func readConfig(o Options) (*config, error) {
	named := cmp.Or(o.Config, os.Getenv("KRB5_CONFIG"))
	names := []string{cmp.Or(named, systemConfig)}
	if o.Config == "" {
		names = filepath.SplitList(names[0])
	}
	var p profile
	var missing []error
	for _, name := range names {
		p.file++
		before := p.files
		switch err := p.read(name); {
		case errors.Is(err, fs.ErrNotExist) && p.files == before+1: // not one that it includes
			missing = append(missing, err)
		case err != nil:
			return nil, fmt.Errorf("krb5.conf: %w", err)
		}
	}
	name := strings.Join(names, " or ")
	if len(missing) == len(names) {
		if named != "" && o.KDCs == "" {
			return nil, fmt.Errorf("krb5.conf: %w", missing[0])
		}
		name += ", which does not exist," // DNS or the options can name the KDCs
	}
	return newConfig(name, &p, o)
}

func newConfig(name string, p *profile, o Options) (_ *config, err error) {
	c := &config{name: name, root: &p.root}
	c.defaultRealm = cmp.Or(o.Realm, c.setting("default_realm"))
	if o.KDCs != "" {
		p.child(p.child(p.child(c.root, "realms"), c.defaultRealm), "kdc").values = strings.Split(o.KDCs, ":")
	}
	c.lifetime = cmp.Or(duration(c.setting("ticket_lifetime")), 24*time.Hour)
	if c.loginTypes, err = c.encryptionTypes("default_tkt_enctypes"); err == nil {
		c.sessionTypes, err = c.encryptionTypes("default_tgs_enctypes")
	}
	return c, err
}

func (c *config) setting(name string) string { return c.root.first("libdefaults", name) }

// isOn reports whether a setting is true, and isOff whether it is false. One that is missing is neither.
func (c *config) isOn(name string) bool {
	return slices.Contains([]string{"y", "yes", "true", "t", "1", "on"}, strings.ToLower(c.setting(name)))
}

func (c *config) isOff(name string) bool {
	return slices.Contains([]string{"n", "no", "false", "nil", "f", "0", "off"}, strings.ToLower(c.setting(name)))
}

// udpLimit is the size of the largest request that is first sent with UDP.
func (c *config) udpLimit(realm string) int {
	const key = "udp_preference_limit"
	if limit, err := strconv.Atoi(cmp.Or(c.root.first("realms", realm, key), c.setting(key))); err == nil && limit >= 0 {
		return limit
	}
	return 1465
}

// realms returns the names of the first few, for errors.
func (c *config) realms() []string {
	names := slices.Sorted(maps.Keys(c.root.at("realms").children))
	return names[:min(len(names), maxListed)]
}

// realmOf returns the realm that domain_realm gives a host, or "".
func (c *config) realmOf(host string) string {
	for host != "" { // a.b.c, .b.c, b.c, .c, c
		if realm := c.root.first("domain_realm", host); realm != "" {
			return realm
		}
		if host[0] == '.' {
			host = host[1:]
		} else if dot := strings.IndexByte(host, '.'); dot >= 0 {
			host = host[dot:]
		} else {
			break
		}
	}
	return ""
}

// path returns the realms through which a client reaches another, and that one. Without capaths, the KDCs know the way.
func (c *config) path(from, to string) []string {
	between := slices.DeleteFunc(words(c.root.at("capaths", from, to).values...), func(realm string) bool { return realm == "." })
	return append(between[:min(len(between), maxHops)], to)
}

// words splits values at white space and commas.
func words(values ...string) []string {
	return strings.FieldsFunc(strings.Join(values, " "), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// encryptionTypes returns the supported types of a list, in which a word can be a family, or remove types with a minus.
func (c *config) encryptionTypes(key string) (types []int32, err error) {
	if c.setting(key) == "" {
		key = "permitted_enctypes"
	}
	for _, word := range words(cmp.Or(c.setting(key), "DEFAULT")) {
		for _, id := range typesOf(strings.ToLower(strings.TrimLeft(word, "+-"))) {
			if word[0] == '-' {
				types = slices.DeleteFunc(types, func(other int32) bool { return other == id })
			} else if !slices.Contains(types, id) {
				types = append(types, id)
			}
		}
	}
	if len(types) == 0 {
		return nil, fmt.Errorf("%s in %s has no supported type of encryption: want one of AES, such as aes256-cts-hmac-sha1-96", key, c.name)
	}
	return types, nil
}

func typesOf(name string) []int32 {
	aes := []int32{
		etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96, etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
	}
	switch name {
	case "default", "aes": // RC4 and 3DES are weak (RFC 8429), so they are offered only if they are named
		return aes
	case "aes-sha1":
		return aes[:2]
	case "aes-sha2":
		return aes[2:]
	case "des3", "des3-cbc-sha1", "des3-hmac-sha1":
		return []int32{etypeID.DES3_CBC_SHA1_KD}
	case "rc4":
		return []int32{etypeID.RC4_HMAC}
	}
	if id := etypeID.EtypeSupported(name); id != 0 {
		return []int32{id}
	}
	return nil
}

var (
	withUnits  = regexp.MustCompile(`^(?:(\d{1,4})d)?\s*(?:(\d{1,5})h)?\s*(?:(\d{1,7})m)?\s*(?:(\d{1,9})s?)?$`)
	withColons = regexp.MustCompile(`^(?:(\d{1,4})-)?(\d{1,5}):(\d\d)(?::(\d\d))?$`)
)

// duration reads 3600, 1d 12h or 36:00. It returns 0 for other text: the KDC limits a ticket's life anyway.
func duration(text string) (d time.Duration) {
	parts := withUnits.FindStringSubmatch(strings.ToLower(text))
	if parts == nil {
		parts = withColons.FindStringSubmatch(text)
	}
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		if parts != nil {
			n, _ := strconv.Atoi(parts[i+1]) // 0 if it is left out
			d += time.Duration(n) * unit
		}
	}
	return d
}
