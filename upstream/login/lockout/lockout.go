// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package lockout keeps tiergate from locking its own account. KDCs, token endpoints and the
// directories behind PLAIN count failed logins, and tiergate opens many connections. So a secret
// that was refused is not sent again until it changes, or until a pause has passed.
//
// The state of a secret belongs to the process, because the server counts the failures of all
// clients together: those of several clusters, and those from before a reload. Only hashes of
// secrets are kept.
//
// A refusal is an explicit response. Only a refusal that can lock an account causes a pause of more
// than some seconds: see Failure. Every other failure causes a short pause, because kgo would
// otherwise repeat the login many times a second.
package lockout

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"
)

// maxSecrets bounds the states in memory. A token file gets a new one with each token.
const maxSecrets = 1000

// Failure is what a failed login means for the account.
type Failure uint8

const (
	// Unavailable means that the server has refused nothing: it is down, overloaded or has hung up, or the
	// secret cannot be read. The first such failure causes no pause. Later ones pause that server for 1 to 10 s.
	Unavailable Failure = iota
	// Uncounted is a refusal that locks no account, or that does not clearly call the secret wrong.
	// Only that server is paused, for 1 to 10 s.
	Uncounted
	// Counted is the clear refusal of a secret, by a server that may lock the account. It leads to long pauses.
	Counted
)

// Fingerprint identifies a secret together with its account.
type Fingerprint [sha256.Size]byte

// FingerprintOf hashes the printed form of its arguments.
func FingerprintOf(parts ...any) Fingerprint {
	return sha256.Sum256(fmt.Appendf(nil, "%#v", parts))
}

// process has the states of the secrets that this process has used.
var process struct {
	sync.Mutex
	states map[Fingerprint]*state
}

// Secret is one version of a password, key or token.
type Secret struct {
	// Fingerprint must be taken before the secret is read for a login, or from the same reading.
	// Otherwise the refusal of an old secret could be held against its replacement.
	Fingerprint Fingerprint
	// Reread returns the fingerprint of what the secret's file has now.
	Reread func() Fingerprint
}

func (s Secret) state() *state {
	process.Lock()
	defer process.Unlock()
	if found, ok := process.states[s.Fingerprint]; ok {
		return found
	}
	if len(process.states) >= maxSecrets {
		maps.DeleteFunc(process.states, func(_ Fingerprint, st *state) bool { return st.isIdle() })
	}
	if process.states == nil || len(process.states) >= maxSecrets {
		process.states = map[Fingerprint]*state{}
	}
	process.states[s.Fingerprint] = newState()
	return process.states[s.Fingerprint]
}

// issuer is the name of the one server of Login. Replicas of a KDC share their count of failures.
const issuer = ""

// Login sends the secret to a KDC or a token endpoint by calling login, unless the secret is paused.
// If login fails, it also returns the kind of the failure. Both a failure and a pause give an *Error.
func (s Secret) Login(ctx context.Context, login func() (Failure, error)) error {
	endTurn, err := s.state().awaitTurn(ctx)
	if err != nil {
		return err
	}
	defer endTurn()
	if paused := s.paused(issuer); paused != nil {
		return paused
	}

	failure, err := login()
	if err == nil {
		s.state().accepted(issuer)
		return nil
	}
	if failure == Unavailable {
		return s.failed(issuer, err)
	}
	return s.refused(issuer, err, failure)
}

// paused returns an error if the secret may not be sent to a server now, or else nil.
func (s Secret) paused(server string) *Error {
	last, until := s.state().pauseOf(server)
	if !time.Now().Before(until) {
		return s.pausedAfterFailure(server)
	}
	cause := last.cause
	if last.server != server {
		cause = fmt.Errorf("%w (from %s)", cause, last.server)
	}
	return &Error{Until: until, Refused: true, Withheld: true, cause: cause, secret: s, server: server}
}

// refused begins a pause.
func (s Secret) refused(server string, cause error, failure Failure) *Error {
	st := s.state()
	repeated := st.refused(refusal{server, cause}, failure)
	_, until := st.pauseOf(server)
	return &Error{Until: until, Refused: true, Repeated: repeated, failure: failure, cause: cause, secret: s, server: server}
}

// errBusy ends the wait for a turn.
var errBusy = errors.New("no response yet to an earlier login with the same secret")

// Error is a login that has failed, or one that was not tried because of an earlier failure.
type Error struct {
	// Until is the end of the pause.
	Until time.Time
	// Refused says that a server has refused the secret. Otherwise the failure is of the kind Unavailable.
	Refused bool
	// Withheld says that the secret was not sent. The cause is then the earlier failure.
	Withheld bool
	// Repeated says that this server has also refused the previous login, and that the pause is a short one.
	Repeated bool

	failure Failure
	cause   error
	secret  Secret
	server  string
}

func (e *Error) Error() string {
	const paused = "; logins are paused until "
	text := e.cause.Error()
	if !e.Withheld || !e.Refused || strings.Contains(text, paused) { // The cause can be the pause at the issuer.
		return text
	}
	return text + paused + e.Until.UTC().Format(time.TimeOnly) + " UTC, or until the secret changes"
}

func (e *Error) Unwrap() error { return e.cause }

// Broker returns the address of the broker, or "" if the login was at a KDC or a token endpoint.
func (e *Error) Broker() string { return e.server }

// SecondOpinionAt returns when the secret should be tried at another broker. ok is false if that is of no use.
//
// A broker that lacks the user responds as if the password were wrong. Only a login at another broker tells the
// two cases apart, and its success prevents the long pause. That login comes shortly before the next try at this
// broker, and not at once, so that a directory that is wrong for a moment does not use up the spare strikes.
func (e *Error) SecondOpinionAt() (at time.Time, ok bool) {
	return e.Until.Add(-headStart), e.failure == Counted && e.server != issuer
}

// IsCurrent reports whether the next login would use the same secret. It reads the secret's file.
func (e *Error) IsCurrent() bool { return e.secret.Reread() == e.secret.Fingerprint }

// stillPaused reports whether a login would be withheld now. It reads the secret's file.
func (e *Error) stillPaused() bool {
	return e.secret.paused(e.server) != nil && e.IsCurrent()
}
