// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"crypto/rand"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Exchange is one authentication with the SASL mechanism GSSAPI (RFC 4752).
type Exchange struct {
	// key is a subkey that only this exchange has. A ticket's session key serves many connections,
	// so a proof that the broker made with it could be recorded and replayed.
	key types.EncryptionKey
}

// newExchange returns the initial context token (RFC 4121, section 4.1).
func newExchange(t *ticket) (*Exchange, []byte, error) {
	if id := t.key.KeyType; id == etypeID.RC4_HMAC || id == etypeID.DES3_CBC_SHA1_KD { // their tokens have older forms
		return nil, nil, fmt.Errorf("the KDC has issued a session key of RC4 or 3DES, which is not supported: give %q a key of AES", t.server)
	}
	// The length of the channel bindings, none of them, and the flags.
	sum := []byte{0: 16, 20: gssapi.ContextFlagInteg | gssapi.ContextFlagConf, 23: 0}
	subkey := types.EncryptionKey{KeyType: t.key.KeyType, KeyValue: make([]byte, len(t.key.KeyValue))}
	rand.Read(subkey.KeyValue)
	request, err := t.present(types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: sum}, subkey)
	if err != nil {
		return nil, nil, err
	}
	mechanism, err := asn1.Marshal(asn1.ObjectIdentifier(gssapi.OIDKRB5.OID()))
	if err != nil {
		return nil, nil, err
	}
	content := slices.Concat(mechanism, []byte{1, 0}, request)
	token, err := asn1.Marshal(asn1.RawValue{Class: asn1.ClassApplication, IsCompound: true, Bytes: content})
	return &Exchange{subkey}, token, err
}

// Challenge verifies that the server could read the subkey, and accepts its offer of security layers. It is the last step.
func (e *Exchange) Challenge(challenge []byte) (done bool, response []byte, err error) {
	err = guarded(func() error {
		var offer gssapi.WrapToken
		if err := offer.Unmarshal(challenge, true); err != nil {
			return err
		}
		if valid, _ := offer.Verify(e.key, keyusage.GSSAPI_ACCEPTOR_SEAL); !valid {
			return errors.New("its checksum is wrong")
		}
		choice, err := gssapi.NewInitiatorWrapToken(offer.Payload, e.key)
		if err == nil {
			response, err = choice.Marshal()
		}
		return err
	})
	if err != nil {
		return false, nil, fmt.Errorf("the broker's GSSAPI token is invalid: %w", err)
	}
	return true, response, nil
}
