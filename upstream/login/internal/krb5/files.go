// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/types"

	"tiergate/internal/input/textfile"
)

// key is an entry of a keytab.
type key struct {
	types.EncryptionKey
	version uint32
	written time.Time
}

// readKeytab returns the keys of a principal, at least one, with the highest version first.
func readKeytab(name string, of principal) ([]key, error) {
	content, err := textfile.ReadRegular(strings.TrimPrefix(strings.TrimPrefix(name, "WRFILE:"), "FILE:"), maxFileSize)
	if err != nil {
		return nil, fmt.Errorf("keytab: %w", err)
	}
	return parseKeytab(name, content, of)
}

func parseKeytab(name string, content []byte, of principal) (keys []key, err error) {
	table := keytab.New()
	if guarded(func() error { return table.Unmarshal(content) }) != nil { // its error quotes the keys
		return nil, fmt.Errorf("%q is damaged or not a keytab; want a keytab from kadmin, ktutil or ktpass", name)
	}
	var others []string
	for _, entry := range table.Entries {
		if owner := (principal{entry.Principal.Components, entry.Principal.Realm}); owner.equal(of) {
			keys = append(keys, key{entry.Key, entry.KVNO, entry.Timestamp})
		} else if len(others) < maxListed && !slices.Contains(others, owner.String()) {
			others = append(others, owner.String())
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%q has no key of %q; want one of its principals, such as %q", name, of, others)
	}
	slices.SortStableFunc(keys, func(a, b key) int { return cmp.Compare(b.version, a.version) })
	return keys, nil
}

// cacheFile returns the file with the tickets of kinit.
func cacheFile(named string, c *config) (string, error) {
	uid := strconv.Itoa(os.Getuid())
	name := cmp.Or(named, os.Getenv("KRB5CCNAME"))
	if name == "" {
		name = strings.NewReplacer("%{uid}", uid, "%{euid}", uid, "%{USERID}", uid, "%{TEMP}", os.TempDir(), "%{username}", os.Getenv("USER")).
			Replace(c.setting("default_ccache_name"))
		if _, err := os.Stat("/tmp/krb5cc_" + uid); err == nil || name == "" { // where Java looks
			name = "/tmp/krb5cc_" + uid
		}
	}
	switch kind, path, _ := strings.Cut(name, ":"); kind {
	case "FILE":
		return path, nil
	case "DIR":
		if file, ok := strings.CutPrefix(path, ":"); ok {
			return file, nil
		}
		primary, _ := textfile.ReadRegular(filepath.Join(path, "primary"), maxFileSize) // there is none before the first kswitch
		return filepath.Join(path, cmp.Or(strings.TrimSpace(string(primary)), "tkt")), nil
	case "KEYRING", "KCM", "MEMORY", "API":
		return "", fmt.Errorf("%s is not a file", name)
	}
	return name, nil
}

// readCache returns the owner of a ticket cache, and its tickets.
func readCache(o Options, c *config) (owner principal, tickets []*ticket, err error) {
	var content []byte
	name, err := cacheFile(o.Cache, c)
	if err == nil {
		content, err = textfile.ReadRegular(name, maxFileSize)
	}
	if err != nil {
		return owner, nil, fmt.Errorf("no keytab is set, and there is no ticket cache: %w; "+
			"want a keytab, or kinit with KRB5CCNAME=FILE:PATH", err)
	}
	owner, tickets, ok := parseCache(content)
	switch {
	case !ok:
		return owner, nil, fmt.Errorf("%q is not a ticket cache of kinit", name)
	case o.Principal != "" && !parsePrincipal(o.Principal, owner.realm).equal(owner):
		return owner, nil, fmt.Errorf("the ticket cache %q belongs to %q; want a cache of %q", name, owner, o.Principal)
	}
	return owner, tickets, nil
}

// parseCache reads the versions 1 to 4 of MIT's "Credential cache file format". The library's
// parser allocates whatever a count in the file says.
func parseCache(content []byte) (owner principal, tickets []*ticket, ok bool) {
	if len(content) < 2 || content[0] != 5 || content[1] < 1 || content[1] > 4 {
		return owner, nil, false
	}
	r := cacheReader{rest: content[2:], version: content[1], order: binary.BigEndian}
	switch r.version {
	case 1, 2:
		r.order = binary.NativeEndian
	case 4:
		r.take(r.number(2)) // the header
	}
	owner = r.principal()
	for len(r.rest) > 0 {
		t := &ticket{client: r.principal(), server: r.principal()}
		if r.version == 3 {
			r.take(2)
		}
		t.key = types.EncryptionKey{KeyType: int32(r.number(2)), KeyValue: r.data()} //nolint:gosec // 16 bits
		t.start = time.Unix(r.number(4), 0)
		r.take(4)
		t.end = time.Unix(r.number(4), 0)
		r.take(4 + 1 + 4) // the end of renewals, and flags
		for range 2 {     // addresses, and authorization data
			for n := r.number(4); n > 0 && !r.short; n-- {
				r.take(2)
				r.data()
			}
		}
		encoded := r.data()
		r.data()
		if guarded(func() error { return t.Unmarshal(encoded) }) == nil { // other entries are settings
			tickets = append(tickets, t)
		}
	}
	return owner, tickets, !r.short && owner.realm != ""
}

// cacheReader reads a ticket cache. A read beyond the end returns zeros and sets short.
type cacheReader struct {
	rest    []byte
	version byte
	order   binary.ByteOrder
	short   bool
}

func (r *cacheReader) take(n int64) (taken []byte) {
	if n > int64(len(r.rest)) {
		r.rest, r.short = nil, true
		return nil
	}
	taken, r.rest = r.rest[:n], r.rest[n:]
	return taken
}

// number reads one of 2 or 4 bytes.
func (r *cacheReader) number(size int64) int64 {
	switch b := r.take(size); len(b) {
	case 2:
		return int64(r.order.Uint16(b))
	case 4:
		return int64(r.order.Uint32(b))
	}
	return 0
}

func (r *cacheReader) data() []byte { return r.take(r.number(4)) }

func (r *cacheReader) principal() (p principal) {
	parts := r.number(4) - 1 // version 1 has no type of name, and counts the realm
	if r.version > 1 {
		parts = r.number(4)
	}
	for p.realm = string(r.data()); parts > 0 && !r.short; parts-- {
		p.name = append(p.name, string(r.data()))
	}
	return p
}
