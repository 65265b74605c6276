// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"slices"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// principal is a client or a service.
type principal struct {
	name  []string
	realm string
}

// parsePrincipal reads NAME/INSTANCE@REALM, in which a backslash quotes the next character.
func parsePrincipal(text, defaultRealm string) principal {
	p := principal{realm: defaultRealm}
	var part []byte
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			i++
			part = append(part, text[i])
		case c == '/':
			p.name, part = append(p.name, string(part)), nil
		case c == '@':
			p.realm, i = text[i+1:], len(text)
		default:
			part = append(part, c)
		}
	}
	p.name = append(p.name, string(part))
	return p
}

// kdcOf returns the ticket-granting service of a realm, as the KDC of another or the same realm knows it.
func kdcOf(realm, knownIn string) principal { return principal{[]string{"krbtgt", realm}, knownIn} }

func (p principal) isKDC() bool { return len(p.name) == 2 && p.name[0] == "krbtgt" }

func (p principal) String() string { return strings.Join(p.name, "/") + "@" + p.realm }

func (p principal) equal(q principal) bool { return p.realm == q.realm && slices.Equal(p.name, q.name) }

func (p principal) typed(kind int32) types.PrincipalName {
	return types.PrincipalName{NameType: kind, NameString: p.name}
}

// ticket is a Kerberos ticket with its session key.
type ticket struct {
	messages.Ticket
	client, server principal
	key            types.EncryptionKey
	start, end     time.Time
}

// ticketOf returns the ticket of a reply, whose encrypted part is plain.
func ticketOf(req *messages.KDCReqFields, reply *messages.KDCRepFields, plain []byte) (*ticket, error) {
	var part messages.EncKDCRepPart
	if part.Unmarshal(plain) != nil || part.Nonce != req.ReqBody.Nonce || !part.SName.Equal(reply.Ticket.SName) {
		return nil, errResponse
	}
	return &ticket{
		Ticket: reply.Ticket, client: principal{reply.CName.NameString, reply.CRealm}, server: principal{part.SName.NameString, part.SRealm},
		key: part.Key, start: time.Now(), end: part.EndTime,
	}, nil
}

// grantsIn returns the realm whose KDC accepts a ticket-granting ticket.
func (t *ticket) grantsIn() string { return t.server.name[1] }

// lasts reports whether a ticket has a fifth of its life left, or a minute.
func (t *ticket) lasts() bool {
	return t != nil && time.Until(t.end) > min(t.end.Sub(t.start)/5, time.Minute)
}

// present returns an AP-REQ (RFC 4120, section 3.2). The subkey may be empty.
func (t *ticket) present(sum types.Checksum, subkey types.EncryptionKey) ([]byte, error) {
	authenticator, err := types.NewAuthenticator(t.client.realm, t.client.typed(nametype.KRB_NT_PRINCIPAL))
	if err != nil {
		return nil, err
	}
	authenticator.Cksum = sum
	authenticator.SubKey = subkey
	req, err := messages.NewAPReq(t.Ticket, t.key, authenticator)
	if err != nil {
		return nil, err
	}
	return req.Marshal()
}
