// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"

	"tiergate/internal/input/textfile"
)

// Kerberos is where GSSAPI gets its tickets.
type Kerberos struct {
	// Keytab has the keys of SASL.Username. It is read for every login, so it can be replaced.
	// Empty: the tickets are those in Cache, which kinit renews.
	Keytab string
	// Cache is a file with tickets; empty: that of KRB5CCNAME, or the user's default.
	Cache string
	// Service is the first part of the brokers' principals; empty: kafka.
	Service string
	// Config is a krb5.conf; empty: those of KRB5_CONFIG, or /etc/krb5.conf.
	Config string
}

// gssapi keeps the tickets of a client, so that a connection needs no KDC while they last.
type gssapi struct {
	Kerberos
	principal string
	// current has one element, except while it is used: the library is not safe for concurrent use.
	current chan *client.Client
	// fullNames are those that have worked, by host. Whoever has the element of current may use it.
	fullNames map[string]string
}

// maxFullNames bounds the names in memory. Further hosts cost a request to the KDC for each connection.
const maxFullNames = 10_000

// noPassword is SASL.Password with GSSAPI.
func noPassword() (string, error) { return "", errors.New("GSSAPI has a keytab, and no password") }

// newGSSAPI reads the files, and does not contact the KDC.
func newGSSAPI(principal string, k *Kerberos) (sasl.Mechanism, error) {
	g := &gssapi{Kerberos: *cmp.Or(k, &Kerberos{}), principal: principal, current: make(chan *client.Client, 1), fullNames: map[string]string{}}
	first, err := g.newClient()
	if err != nil {
		return nil, err
	}
	g.current <- first
	// Several clients can share the mechanism, so none of them stops the renewal of its tickets.
	runtime.AddCleanup(g, func(current chan *client.Client) { (<-current).Destroy() }, g.current)
	return g, nil
}

func (*gssapi) Name() string { return string(GSSAPI) }

// Authenticate returns when ctx ends, or after tokenTimeout. The library has only timeouts of its own.
func (g *gssapi) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	done := make(chan firstToken, 1)
	select {
	case current := <-g.current:
		go func() {
			result := g.authenticate(ctx, &current, address)
			g.current <- current
			done <- result
			runtime.KeepAlive(g)
		}()
	case <-ctx.Done():
	}
	result := firstToken{err: errors.New("no response of the KDC")}
	select {
	case result = <-done:
	case <-ctx.Done():
	}
	if result.err != nil {
		return nil, nil, fmt.Errorf("no Kerberos ticket for %s at %s: %w", cmp.Or(g.Service, "kafka"), address, explainKerberos(result.err))
	}
	return result.session, result.token, nil
}

type firstToken struct {
	session sasl.Session
	token   []byte
	err     error
}

// authenticate tries the current tickets, and then a new login, which replaces them if it works.
func (g *gssapi) authenticate(ctx context.Context, current **client.Client, address string) firstToken {
	result := g.token(ctx, *current, address)
	if result.err == nil || ctx.Err() != nil {
		return result
	}
	fresh, err := g.newClient()
	if err != nil {
		return firstToken{err: err}
	}
	if result = g.token(ctx, fresh, address); result.err == nil {
		*current, fresh = fresh, *current
	}
	fresh.Destroy()
	return result
}

// token gets a ticket for the host as it is dialed. If the KDC does not know that, it tries the
// full name of the host, which Java's clients use for an IP address and for a short name.
func (g *gssapi) token(ctx context.Context, c *client.Client, address string) (result firstToken) {
	defer recoverInto(&result.err, "the KDC's response")
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	try := func(host string) { // the module wants a port, and ignores it
		mechanism := kerberos.Auth{Client: c, Service: cmp.Or(g.Service, "kafka")}.AsMechanism()
		result.session, result.token, result.err = mechanism.Authenticate(ctx, net.JoinHostPort(strings.ToLower(strings.TrimSuffix(host, ".")), "0"))
	}
	if try(cmp.Or(g.fullNames[host], host)); result.err != nil && strings.Contains(result.err.Error(), "S_PRINCIPAL_UNKNOWN") {
		if name := fullName(ctx, host); name != "" {
			if try(name); result.err == nil && len(g.fullNames) < maxFullNames {
				g.fullNames[host] = name
			}
		}
	}
	return result
}

func fullName(ctx context.Context, host string) string {
	addresses, _ := net.DefaultResolver.LookupHost(ctx, host)
	if len(addresses) == 0 {
		return ""
	}
	names, _ := net.DefaultResolver.LookupAddr(ctx, addresses[0])
	if len(names) == 0 || net.ParseIP(host) == nil && !strings.HasPrefix(strings.ToLower(names[0]), strings.ToLower(host)+".") {
		return ""
	}
	return names[0]
}

// recoverInto makes an error of a panic: the library does not check all bounds.
func recoverInto(err *error, what string) {
	if recover() != nil {
		*err = fmt.Errorf("%s is damaged", what)
	}
}

func (g *gssapi) newClient() (_ *client.Client, err error) {
	defer recoverInto(&err, "a Kerberos file")
	config, err := readKerberosConfig(g.Config)
	if err != nil {
		return nil, err
	}
	withoutFAST := client.DisablePAFXFAST(true) // which Active Directory refuses
	if g.Keytab == "" {
		name := strings.TrimPrefix(cmp.Or(g.Cache, os.Getenv("KRB5CCNAME"), fmt.Sprint("/tmp/krb5cc_", os.Getuid())), "FILE:")
		content, err := textfile.ReadRegular(name, maxFileSize)
		if err != nil {
			return nil, fmt.Errorf("no keytab is set, and there is no ticket cache: %w; want a keytab, or kinit with KRB5CCNAME=FILE:PATH", err)
		}
		var cache credentials.CCache
		if cache.Unmarshal(content) != nil || cache.GetClientRealm() == "" {
			return nil, fmt.Errorf("%q is not a ticket cache of kinit", name)
		}
		if owner := cache.GetClientPrincipalName().PrincipalNameString(); g.principal != "" && g.principal != owner && g.principal != owner+"@"+cache.GetClientRealm() {
			return nil, fmt.Errorf("the ticket cache %q is that of %q; want that of %q", name, owner, g.principal)
		}
		return client.NewFromCCache(&cache, config, withoutFAST)
	}
	name, realm, hasRealm := strings.Cut(g.principal, "@")
	if !hasRealm {
		realm = config.LibDefaults.DefaultRealm
	}
	keys, types, err := readKeytab(g.Keytab, name+"@"+realm)
	if err != nil {
		return nil, err
	}
	// The KDC picks the first offered type of encryption that it has a key for, which the keytab may lack.
	lacking := func(id int32) int { return map[bool]int{false: 1}[types[id]] }
	slices.SortStableFunc(config.LibDefaults.DefaultTktEnctypeIDs, func(a, b int32) int { return lacking(a) - lacking(b) })
	return client.NewWithKeytab(name, realm, keys, config, withoutFAST), nil
}

// readKeytab returns a keytab, and the types of encryption for which it has a key of the principal.
func readKeytab(name, principal string) (*keytab.Keytab, map[int32]bool, error) {
	content, err := textfile.ReadRegular(strings.TrimPrefix(name, "FILE:"), maxFileSize)
	if err != nil {
		return nil, nil, fmt.Errorf("keytab: %w", err)
	}
	keys := keytab.New()
	if keys.Unmarshal(content) != nil { // which quotes the keys
		return nil, nil, fmt.Errorf("%q is damaged or not a keytab; want one of kadmin, ktutil or ktpass", name)
	}
	var principals []string
	types := map[int32]bool{}
	for _, entry := range keys.Entries {
		of := strings.Join(entry.Principal.Components, "/") + "@" + entry.Principal.Realm
		if of == principal {
			types[entry.Key.KeyType] = true
		}
		principals = append(principals, of)
	}
	if len(types) == 0 {
		slices.Sort(principals)
		principals = slices.Compact(principals)
		return nil, nil, fmt.Errorf("%q has no key of %q; want one of its principals, such as %q", name, principal, principals[:min(len(principals), 5)])
	}
	return keys, types, nil
}

// explainKerberos puts the usual cause in front of the library's text.
func explainKerberos(err error) error {
	for _, c := range [][2]string{
		{"S_PRINCIPAL_UNKNOWN", "the KDC does not know the broker's principal, which is the service name, a slash and the broker's host"},
		{"C_PRINCIPAL_UNKNOWN", "the KDC does not know the client's principal"},
		{"PREAUTH_FAILED", "the keytab does not have the current key"},
		{"keytab incorrect", "the keytab does not have the current key"},
		{"matching key not found", "the keytab does not have the current key"},
		{"SKEW", "the clocks of this machine and of the KDC differ"},
		{"no valid existing session", "the tickets have expired: run kinit"},
		{"Networking_Error", "the KDC cannot be reached"},
	} {
		if strings.Contains(err.Error(), c[0]) {
			return fmt.Errorf("%s (%w)", c[1], err)
		}
	}
	return err
}
