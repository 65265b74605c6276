// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/crypto"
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

// login gets a ticket-granting ticket with the keys of the keytab, unless the KDC has refused them recently.
func (s *session) login(ctx context.Context) (t *ticket, err error) {
	keys := lockout.Secret{Fingerprint: s.fingerprint(), Reread: func() lockout.Fingerprint { return fingerprintOf(s.options) }}
	err = keys.Login(ctx, func() (lockout.Failure, error) {
		t, err = s.requestLogin(ctx)
		return failureOf(err), err
	})
	return t, err
}

// failureOf classifies an error of a login. Only a wrong proof of the key counts
// towards a lockout. After the other refusals, tiergate should soon notice an administrator's fix.
func failureOf(err error) lockout.Failure {
	switch {
	case refusedWith(err, errorcode.KDC_ERR_PREAUTH_FAILED, errorcode.KRB_AP_ERR_BAD_INTEGRITY):
		return lockout.Counted
	case errors.Is(err, errOldKey),
		refusedWith(err, errorcode.KDC_ERR_CLIENT_REVOKED, errorcode.KDC_ERR_C_PRINCIPAL_UNKNOWN),
		refusedWith(err, errorcode.KDC_ERR_KEY_EXPIRED, errorcode.KDC_ERR_NAME_EXP):
		return lockout.Uncounted
	}
	return lockout.Unavailable
}

// requestLogin is the exchange of RFC 4120, section 3.1.
func (s *session) requestLogin(ctx context.Context) (t *ticket, err error) {
	client := s.client
	for range maxHops {
		t, err = s.loginAt(ctx, client, nil)
		r, ok := errors.AsType[*refusal](err)
		if ok && r.ErrorCode == errorcode.KDC_ERR_WRONG_REALM && r.CRealm != "" && r.CRealm != client.realm {
			client.realm = r.CRealm // RFC 6806, section 7
			continue
		}
		break
	}
	// A replica of the KDC may not have a new key yet.
	realm := s.config.root.at("realms", client.realm)
	primary := endpoints(words(cmp.Or(realm.first("primary_kdc"), realm.first("master_kdc"))), []string{"tcp", "udp"})
	outdated := errors.Is(err, errOldKey) || refusedWith(err, errorcode.KDC_ERR_PREAUTH_FAILED, errorcode.KDC_ERR_C_PRINCIPAL_UNKNOWN)
	if outdated && len(primary) > 0 && !slices.Contains(primary, s.transport.responsive) {
		t, primaryErr := s.loginAt(ctx, client, primary)
		if primaryErr == nil || failureOf(primaryErr) == lockout.Counted {
			return t, primaryErr
		}
	}
	return t, err
}

// loginAt logs in at the given KDCs, or at those of the client's realm if kdcs is nil.
func (s *session) loginAt(ctx context.Context, client principal, kdcs []endpoint) (*ticket, error) {
	// The KDC picks the first offered type that it has a key for, so those of the keytab's newest keys come first.
	offered := slices.Clone(s.config.loginTypes)
	newest := func(id int32) int64 {
		if keys := s.keysOf(id); len(keys) > 0 {
			return int64(keys[0].version)
		}
		return -1
	}
	slices.SortStableFunc(offered, func(a, b int32) int { return cmp.Compare(newest(b), newest(a)) })
	if newest(offered[0]) < 0 {
		return nil, fmt.Errorf("the keytab has no key of %q with a type of encryption that %s allows: want a key of AES", client, s.config.name)
	}
	req := messages.ASReq{KDCReqFields: s.request(msgtype.KRB_AS_REQ, kdcOf(client.realm, client.realm), offered)}
	req.ReqBody.CName = client.typed(nametype.KRB_NT_PRINCIPAL)
	if s.config.isOn("canonicalize") {
		types.SetFlag(&req.ReqBody.KDCOptions, flags.Canonicalize)
	}
	response, err := s.exchange(ctx, kdcs, client, req.Marshal)
	if r, ok := errors.AsType[*refusal](err); ok && r.ErrorCode == errorcode.KDC_ERR_PREAUTH_REQUIRED {
		keys, cookies := s.preauthentication(r, offered)
		err = fmt.Errorf("%w of %q: it has none with a type of encryption that the KDC has", errOldKey, client)
		for _, k := range keys {
			proof, proofErr := timestamp(k)
			if proofErr != nil {
				return nil, fmt.Errorf("the keytab's key of %q cannot be used: %w", client, proofErr)
			}
			req.PAData = append(slices.Clone(cookies), proof)
			if response, err = s.exchange(ctx, kdcs, client, req.Marshal); !refusedWith(err, errorcode.KDC_ERR_PREAUTH_FAILED) {
				break
			}
		}
	}
	if err != nil {
		return nil, err
	}
	return s.openLogin(&req, response)
}

// keysOf returns the keys with a type of encryption, the highest version first.
func (s *session) keysOf(id int32) []key {
	return slices.DeleteFunc(slices.Clone(s.keys), func(k key) bool { return k.KeyType != id })
}

// preauthentication returns the keys to try, and the cookies that the KDC wants back. Failed attempts can lock an
// account, so it returns at most two keys: the one with the highest version, and the one that was written last.
func (s *session) preauthentication(r *refusal, offered []int32) (keys []key, cookies []types.PAData) {
	var hints types.PADataSequence
	var accepted []int32
	_ = hints.Unmarshal(r.EData) // without hints, the offered types are tried
	for _, hint := range hints {
		switch hint.PADataType {
		case patype.PA_FX_COOKIE:
			cookies = []types.PAData{hint}
		case patype.PA_ETYPE_INFO2:
			entries, _ := hint.GetETypeInfo2()
			for _, entry := range entries {
				accepted = append(accepted, entry.EType)
			}
		}
	}
	for _, id := range offered {
		if all := s.keysOf(id); len(all) > 0 && (len(accepted) == 0 || slices.Contains(accepted, id)) {
			last := slices.MaxFunc(all, func(a, b key) int { return a.written.Compare(b.written) })
			if !slices.Equal(last.KeyValue, all[0].KeyValue) {
				return []key{all[0], last}, cookies
			}
			return all[:1], cookies
		}
	}
	return nil, cookies
}

// timestamp proves that the client has a key. It names no version, which the KDC may count in another way.
func timestamp(k key) (types.PAData, error) {
	now, err := types.GetPAEncTSEncAsnMarshalled()
	if err != nil {
		return types.PAData{}, err
	}
	encrypted, err := crypto.GetEncryptedData(now, k.EncryptionKey, keyusage.AS_REQ_PA_ENC_TIMESTAMP, 0)
	if err != nil {
		return types.PAData{}, err
	}
	value, err := encrypted.Marshal()
	return types.PAData{PADataType: patype.PA_ENC_TIMESTAMP, PADataValue: value}, err
}

// openLogin returns the ticket of an AS-REP. Any version of the key may open it: in a keytab for
// Active Directory, the version is often not the KDC's.
func (s *session) openLogin(req *messages.ASReq, response []byte) (*ticket, error) {
	var reply messages.ASRep
	if reply.Unmarshal(response) != nil {
		return nil, errResponse
	}
	client := principal{req.ReqBody.CName.NameString, req.ReqBody.Realm}
	for _, k := range s.keysOf(reply.EncPart.EType) {
		plain, err := crypto.DecryptEncPart(reply.EncPart, k.EncryptionKey, keyusage.AS_REP_ENCPART)
		if err != nil {
			continue
		}
		t, err := ticketOf(&req.KDCReqFields, &reply.KDCRepFields, plain)
		if err == nil && !s.isLoginOf(client, t) {
			return nil, fmt.Errorf("the KDC has issued a ticket of %q for %q, which is not the requested one", t.client, t.server)
		}
		return t, err
	}
	return nil, fmt.Errorf("%w of %q", errOldKey, client)
}

// isLoginOf reports whether a ticket is the one that a client's login has requested. With canonicalize,
// the KDC may spell the client and its realm in another way (RFC 6806, section 6). Even then
// the ticket must be for the ticket-granting service of the client's own realm.
func (s *session) isLoginOf(client principal, t *ticket) bool {
	if s.config.isOn("canonicalize") {
		client = t.client
	}
	// Active Directory returns the realm in upper case, whatever the request had.
	return t.client.equal(client) && t.server.isKDC() &&
		strings.EqualFold(t.server.realm, client.realm) && strings.EqualFold(t.grantsIn(), client.realm)
}
