// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/iana/patype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"tiergate/upstream/login/lockout"
)

// maxHops bounds the realms on the way to a service.
const maxHops = 10

var errResponse = errors.New("the KDC's response is damaged, or does not match the request")

// session is one reading of the files, and the ticket-granting ticket that was got with them.
type session struct {
	options   Options
	config    *config
	transport *transport
	client    principal
	// keys are those of a keytab, and cached the tickets of kinit. One of them is empty.
	keys   []key
	cached []*ticket
	// granting is nil before the login.
	granting *ticket
}

func newSession(o Options, t *transport) (s *session, err error) {
	s = &session{options: o, transport: t}
	if s.config, err = readConfig(o); err != nil {
		return nil, err
	}
	if o.Keytab == "" {
		s.client, s.cached, err = readCache(o, s.config)
		return s, err
	}
	if s.client = parsePrincipal(o.Principal, s.config.defaultRealm); s.client.realm == "" {
		return nil, fmt.Errorf("the principal %q has no realm, and %s has no default_realm: want NAME@REALM", o.Principal, s.config.name)
	}
	s.keys, err = readKeytab(o.Keytab, s.client)
	return s, err
}

// fingerprintOf reads the files. If that fails, the login fails too, and reports why.
func fingerprintOf(o Options) lockout.Fingerprint {
	s, err := newSession(o, nil)
	if err != nil {
		return lockout.Fingerprint{}
	}
	return s.fingerprint()
}

// fingerprint has the client's keys, and each setting whose change can turn a refusal into a success.
// It stays the same if a keytab is written again with the same keys, or gets those of another principal.
func (s *session) fingerprint() lockout.Fingerprint {
	parts := []any{s.client.String(), s.config.root.at("realms", s.client.realm, "kdc").values, s.config.loginTypes}
	for _, k := range s.keys {
		parts = append(parts, k.KeyValue)
	}
	for _, t := range s.cached {
		parts = append(parts, t.key.KeyValue)
	}
	return lockout.FingerprintOf(parts...)
}

// ticketFor returns a ticket for a service at a host. Without an entry in domain_realm, the service
// is looked for in the client's realm, as MIT Kerberos does, and then in the default one, as Java does.
func (s *session) ticketFor(ctx context.Context, service, host string) (t *ticket, err error) {
	name := []string{service, host}
	if t = s.inCache(name); t != nil {
		return t, nil
	}
	if s.granting == nil && len(s.keys) > 0 {
		if s.granting, err = s.login(ctx); err != nil {
			return nil, err
		}
	} else if s.granting == nil {
		if s.granting = s.inCache(kdcOf(s.client.realm, "").name); s.granting == nil {
			return nil, errors.New("the tickets have expired: run kinit")
		}
	}
	if realm := s.config.realmOf(host); realm != "" {
		return s.ticketIn(ctx, principal{name, realm})
	}
	home, other := s.granting.grantsIn(), s.config.defaultRealm
	if t, err = s.ticketIn(ctx, principal{name, home}); isUnknownService(err) && other != "" && other != home {
		if t, otherErr := s.ticketIn(ctx, principal{name, other}); otherErr == nil {
			return t, nil
		}
	}
	return t, err
}

func isUnknownService(err error) bool { return refusedWith(err, errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN) }

// inCache returns a ticket of kinit that is still valid, or nil.
func (s *session) inCache(server []string) *ticket {
	for _, t := range slices.Backward(s.cached) {
		if slices.Equal(t.server.name, server) && t.client.equal(s.client) && time.Now().Before(t.end) {
			return t
		}
	}
	return nil
}

// ticketIn goes to the realm of a server, and follows the KDCs' referrals from there (RFC 6806, section 8).
func (s *session) ticketIn(ctx context.Context, server principal) (t *ticket, err error) {
	t, path := s.granting, s.config.path(s.granting.grantsIn(), server.realm)
	for range maxHops {
		at := t.grantsIn()
		if at == server.realm || path == nil {
			server.realm, path = at, nil
			if t, err = s.grant(ctx, t, server); err != nil || !t.server.isKDC() {
				return t, err
			}
			continue
		}
		granting := t
		for _, next := range slices.Backward(path[slices.Index(path, at)+1:]) { // as far as this KDC can
			if t, err = s.grant(ctx, granting, kdcOf(next, at)); !isUnknownService(err) {
				break
			}
		}
		if err != nil {
			return nil, err
		}
		if !t.server.isKDC() {
			return nil, errResponse
		}
	}
	return nil, fmt.Errorf("the KDCs refer to more than %d realms for %q", maxHops, server)
}

// grant gets a ticket with a ticket-granting one (RFC 4120, section 3.3).
func (s *session) grant(ctx context.Context, granting *ticket, server principal) (*ticket, error) {
	req := messages.TGSReq{KDCReqFields: s.request(msgtype.KRB_TGS_REQ, server, s.config.sessionTypes)}
	types.SetFlag(&req.ReqBody.KDCOptions, flags.Canonicalize) // allows referrals
	response, err := s.exchange(ctx, nil, server, func() ([]byte, error) {
		body, err := req.ReqBody.Marshal()
		if err != nil {
			return nil, err
		}
		encryption, err := crypto.GetEtype(granting.key.KeyType)
		if err != nil {
			return nil, err
		}
		sum, err := encryption.GetChecksumHash(granting.key.KeyValue, body, keyusage.TGS_REQ_PA_TGS_REQ_AP_REQ_AUTHENTICATOR_CHKSUM)
		if err != nil {
			return nil, err
		}
		proof, err := granting.present(types.Checksum{CksumType: encryption.GetHashID(), Checksum: sum}, types.EncryptionKey{})
		if err != nil {
			return nil, err
		}
		req.PAData = types.PADataSequence{{PADataType: patype.PA_TGS_REQ, PADataValue: proof}}
		return req.Marshal()
	})
	if err != nil {
		return nil, err
	}
	var reply messages.TGSRep
	if reply.Unmarshal(response) != nil {
		return nil, errResponse
	}
	plain, err := crypto.DecryptEncPart(reply.EncPart, granting.key, keyusage.TGS_REP_ENCPART_SESSION_KEY)
	if err != nil {
		return nil, errResponse
	}
	t, err := ticketOf(&req.KDCReqFields, &reply.KDCRepFields, plain)
	if err == nil && !t.client.equal(granting.client) {
		return nil, errResponse
	}
	return t, err
}

// request returns what the requests for all tickets have.
func (s *session) request(kind int, server principal, encryptionTypes []int32) messages.KDCReqFields {
	var nonce [4]byte
	rand.Read(nonce[:])
	name := server.typed(nametype.KRB_NT_SRV_HST)
	if server.isKDC() {
		name.NameType = nametype.KRB_NT_SRV_INST
	}
	return messages.KDCReqFields{PVNO: iana.PVNO, MsgType: kind, ReqBody: messages.KDCReqBody{
		KDCOptions: types.NewKrbFlags(), Realm: server.realm, SName: name, EType: encryptionTypes,
		Till: time.Now().UTC().Add(s.config.lifetime), Nonce: int(binary.BigEndian.Uint32(nonce[:]) >> 1),
	}}
}

// exchange sends a request about a principal to the given KDCs, or to those of the principal's realm if kdcs is
// nil.
func (s *session) exchange(ctx context.Context, kdcs []endpoint, about principal, encode func() ([]byte, error)) ([]byte, error) {
	request, err := encode()
	if err == nil && kdcs == nil {
		kdcs, err = s.transport.kdcs(ctx, s.config, about.realm, len(request))
	}
	if err != nil {
		return nil, err
	}
	response, err := s.transport.send(ctx, kdcs, request)
	if r, ok := errors.AsType[*refusal](err); ok {
		r.about = about
	}
	return response, err
}
