// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/messages"
)

// maxListed bounds the names in an error.
const maxListed = 6

var (
	errDamaged = errors.New("it is damaged")
	errOldKey  = errors.New("the keytab does not have the current key")
)

// guarded turns a panic in f into an error, because gokrb5 does not check all bounds.
func guarded(f func() error) (err error) {
	defer func() {
		if recover() != nil {
			err = errDamaged
		}
	}()
	return f()
}

// refusal is an error response of a KDC.
type refusal struct {
	messages.KRBError
	// about is the principal that the request named.
	about principal
}

// Error has the usual cause, and the name of the code.
func (r *refusal) Error() string {
	cause := map[int32]string{
		errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN: "the KDC does not know the broker's principal %q, " +
			"which is the service name, a slash and the broker's host",
		errorcode.KDC_ERR_C_PRINCIPAL_UNKNOWN: "the KDC does not know the client's principal %q",
		errorcode.KDC_ERR_CLIENT_REVOKED:      "the KDC has locked or disabled the client, in a request for %q",
		errorcode.KDC_ERR_PREAUTH_FAILED:      errOldKey.Error() + " of %q",
		errorcode.KDC_ERR_WRONG_REALM:         "the KDC does not serve the realm of %q",
		errorcode.KDC_ERR_ETYPE_NOSUPP:        "the KDC has no key of %q with a type of encryption that the keytab and krb5.conf allow",
		errorcode.KRB_AP_ERR_SKEW:             "the clocks of this machine and of the KDC differ, so it refuses the request for %q",
	}[r.ErrorCode]
	code := errorcode.Lookup(r.ErrorCode) // (24) KDC_ERR_PREAUTH_FAILED Pre-authentication information was invalid
	switch {
	case r.about.name == nil:
		return code
	case cause == "":
		return fmt.Sprintf("the KDC refuses the request for %q: %s", r.about, code)
	case r.about.isKDC() && r.ErrorCode == errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN:
		cause = "the realms do not trust each other: the KDC does not know %q"
	}
	return fmt.Sprintf(cause+" (%s)", r.about, strings.Fields(code)[1])
}

// refusedWith reports whether err is a refusal with one of the codes.
func refusedWith(err error, codes ...int32) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && slices.Contains(codes, r.ErrorCode)
}
