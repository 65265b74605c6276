// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lockout

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Each broker has its own pause, so the logins of a large cluster would add up. These constants limit their sum.
const (
	// fewFailures is how many consecutive failures, at all brokers together, pause only those brokers.
	fewFailures = 4
	// fewBrokers is how many brokers may fail without a common pause. Their own pauses keep the sum low enough.
	fewBrokers = 2
	// repeatEvery is the common pause: the least time between two logins at brokers where the last one has failed.
	repeatEvery = 5 * time.Second
)

// repeats is the common pause of the brokers whose last login has failed or was refused. Any success ends it.
type repeats struct {
	failures int
	// until applies to all of those brokers except at, where the last login was repeated.
	until time.Time
	at    string
}

// failed takes a login that has failed without a refusal, and begins a pause.
func (s Secret) failed(server string, cause error) *Error {
	until := s.state().failed(refusal{server, cause})
	return &Error{Until: until, cause: cause, secret: s, server: server}
}

func (s *state) failed(by refusal) (until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	s.trustedUntil = time.Time{}
	own := s.failures[by.server]
	if now.Before(own.until) {
		return own.until // this login began before the pause
	}
	if own.refusals > 0 { // One failure may be an accident, such as a broker's restart.
		own.until = now.Add(backoff.after(own.refusals))
	}
	own.last = by
	own.refusals++
	s.repeats.failures++

	if len(s.failures) >= maxRefusers {
		clear(s.failures)
	}
	s.failures[by.server] = own
	return own.until
}

// begin takes a login at a broker. If it is one of many that repeat a failed login, the common pause begins now, and
// not at its failure, so that it also holds for logins that are requested together.
func (s *state) begin(broker string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, hasFailed := s.failures[broker]
	_, hasRefused := s.refusers[broker]
	if (hasFailed || hasRefused) && s.repeats.failures > fewFailures && len(s.failures)+len(s.refusers) > fewBrokers {
		s.repeats.until = time.Now().Add(repeatEvery)
		s.repeats.at = broker
	}
}

// lastFailure returns how the last login at a server has failed, and until when that or the common pause holds it
// back. The streak is empty if the login has succeeded, or if there was none.
func (s *state) lastFailure(server string) (own streak, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own, hasFailed := s.failures[server]
	if !hasFailed {
		own, refused = s.refusers[server]
	}
	if own.refusals > 0 && server != s.repeats.at && s.repeats.until.After(own.until) {
		own.until = s.repeats.until
	}
	return own, refused
}

// pausedAfterFailure is the part of Secret.paused for failures without a refusal, and for the common pause.
func (s Secret) pausedAfterFailure(server string) *Error {
	own, refused := s.state().lastFailure(server)
	if !time.Now().Before(own.until) {
		return nil
	}

	paused := &Error{Until: own.until, Refused: refused, Withheld: true, cause: own.last.cause, secret: s, server: server}
	if ofIssuer, ok := errors.AsType[*Error](paused.cause); ok && ofIssuer.Refused {
		paused.Refused = true
		paused.Until = ofIssuer.Until
	}
	// kgo would retry at once if it found the error of a network or of a mechanism in the tree.
	if server != issuer && !errors.As(paused.cause, new(*kerr.Error)) {
		paused.cause = errors.New(paused.cause.Error())
	}
	return paused
}
