// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/messages"

	"tiergate/upstream/login/lockout"
)

func TestResponsesOfTheKDC(t *testing.T) {
	const (
		accepted = "<nil>"
		damaged  = "damaged, or does not match the request"
		other    = "which is not the requested one"
	)
	inLogin := func(alter func(*issue)) func(*issue) {
		return func(i *issue) {
			if i.isLogin {
				alter(i)
			}
		}
	}
	inGrant := func(alter func(*issue)) func(*issue) {
		return func(i *issue) {
			if !i.isLogin {
				alter(i)
			}
		}
	}
	nonce := func(i *issue) { i.nonce++ }
	client := func(i *issue) { i.client.name = []string{"other"} }
	realm := func(i *issue) { i.server = kdcOf("B", "A") }
	for name, c := range map[string]struct {
		host, settings string
		alter          func(*issue)
		want           string
	}{
		"as requested":                       {host: "broker.a", want: accepted},
		"a broker in a trusted realm":        {host: "broker.b", want: accepted},
		"login: another nonce":               {"broker.a", "", inLogin(nonce), damaged},
		"login: another client":              {"broker.a", "", inLogin(client), other},
		"login: another realm":               {"broker.a", "", inLogin(realm), other},
		"login: another realm, canonicalize": {"broker.a", "canonicalize = true", inLogin(realm), other},
		"login: no ticket-granting ticket":   {"broker.a", "", inLogin(func(i *issue) { i.server.name = []string{"a"} }), other},
		"another name, canonicalize":         {"broker.a", "canonicalize = true", client, accepted},
		"grant: another nonce":               {"broker.a", "", inGrant(nonce), damaged},
		"grant: another client":              {"broker.a", "", inGrant(client), damaged},
		"grant: endless referrals":           {"broker.a", "", inGrant(realm), "refer to more than 10 realms"},
	} {
		t.Run(name, func(t *testing.T) {
			kdc := newFakeKDC(t)
			kdc.alter = c.alter
			kdc.start(c.settings)
			if got := fmt.Sprint(kdc.authenticate(c.host)); !strings.Contains(got, c.want) {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestWeakEncryptionOnlyIfNamed(t *testing.T) {
	for settings, want := range map[string]string{"": "[18 17 20 19]", "permitted_enctypes = DEFAULT rc4": "[18 17 20 19 23]"} {
		kdc := newFakeKDC(t)
		kdc.start(settings)
		kdc.check(kdc.authenticate("broker.a"))
		kdc.mu.Lock()
		if got := fmt.Sprint(kdc.offered); got != want {
			t.Errorf("%q: offered %s, want %s", settings, got, want)
		}
		kdc.mu.Unlock()
	}
}

func TestRefusedKeyIsSentOnce(t *testing.T) {
	kdc := newFakeKDC(t)
	kdc.start("")
	outdated := randomKey()
	for range 2 {
		kdc.writeKeytab(outdated) // writing the same key again is no change
		var clients sync.WaitGroup
		for range 10 {
			clients.Go(func() {
				if err := kdc.authenticate("broker.a"); !refusedWith(err, errorcode.KDC_ERR_PREAUTH_FAILED) {
					t.Errorf("got %v, want a refusal", err)
				}
			})
		}
		clients.Wait()
	}
	if got := kdc.loginCount(); got != 1 {
		t.Errorf("%d logins, want 1", got)
	}
	kdc.writeKeytab(kdc.key)
	kdc.check(kdc.authenticate("broker.a"))
}

func TestWhichErrorsPauseLogins(t *testing.T) {
	for code, want := range map[int32]time.Duration{
		errorcode.KDC_ERR_PREAUTH_FAILED:      5 * time.Minute,
		errorcode.KDC_ERR_CLIENT_REVOKED:      time.Second,
		errorcode.KDC_ERR_C_PRINCIPAL_UNKNOWN: time.Second,
		errorcode.KDC_ERR_KEY_EXPIRED:         time.Second,
		errorcode.KDC_ERR_SVC_UNAVAILABLE:     0,
		errorcode.KRB_AP_ERR_SKEW:             0,
	} {
		kdc := newFakeKDC(t)
		kdc.refuse = code
		kdc.start("")

		began := time.Now()
		err := kdc.authenticate("broker.a")
		refused, paused := errors.AsType[*lockout.Error](err)
		paused = paused && refused.Refused
		if err == nil || paused != (want > 0) {
			t.Fatalf("code %d: %v; paused: %t", code, err, paused)
		}
		if paused && (refused.Until.Sub(began) < want || time.Until(refused.Until) > want) {
			t.Errorf("code %d: paused for %v, want %v", code, refused.Until.Sub(began), want)
		}
	}
}

// brokersProof responds to an initial context token as a broker does: with the subkey if there is one (RFC 4121, section 2).
func brokersProof(kdc *fakeKDC, token []byte) []byte {
	var framed asn1.RawValue
	_, err := asn1.Unmarshal(token, &framed)
	kdc.check(err)
	rest, err := asn1.Unmarshal(framed.Bytes, new(asn1.ObjectIdentifier))
	kdc.check(err)
	var req messages.APReq
	kdc.check(req.Unmarshal(bytes.TrimPrefix(rest, []byte{1, 0})))
	key := sessionKeyIn(req.Ticket)
	kdc.check(req.DecryptAuthenticator(key))
	if req.Authenticator.SubKey.KeyValue != nil {
		key = req.Authenticator.SubKey
	}
	const fromAcceptor, checksumSize = 1, 12
	offer := gssapi.WrapToken{Flags: fromAcceptor, EC: checksumSize, Payload: []byte{1, 0, 0, 0}}
	kdc.check(offer.SetCheckSum(key, keyusage.GSSAPI_ACCEPTOR_SEAL))
	proof, err := offer.Marshal()
	kdc.check(err)
	return proof
}

func TestReplayedProofOfABroker(t *testing.T) {
	kdc := newFakeKDC(t)
	kdc.start("")
	client, err := New(kdc.options)
	if err != nil {
		t.Fatal(err)
	}
	var recorded []byte
	for _, want := range []string{"<nil>", "the broker's GSSAPI token is invalid: its checksum is wrong"} {
		exchange, token, err := client.Start(t.Context(), "broker.a") // both times with the same ticket
		if err != nil {
			t.Fatal(err)
		}
		if recorded == nil {
			recorded = brokersProof(kdc, token)
		}
		if _, _, err := exchange.Challenge(recorded); fmt.Sprint(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
