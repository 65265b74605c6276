// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lockout

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"tiergate/internal/program"
)

const (
	// watchEvery is how often the file of a paused secret is read.
	watchEvery = time.Second
	// renewEvery is the least time between two discards of a metered token.
	renewEvery = 3 * time.Minute
)

// Mechanism is a SASL mechanism with what a Guard needs to know about its secret.
type Mechanism struct {
	sasl.Mechanism
	// Fingerprint reads the secret that the next login would use.
	Fingerprint func() Fingerprint
	// Lockable says that brokers may check the secret with a directory that locks accounts.
	Lockable bool
	// Metered says that the tokens come from a provider, which may limit and bill them.
	Metered bool
}

// failureOf classifies a broker's refusal. If the directory is down, Kafka's PlainSaslServer returns the same error
// code as for a wrong password, so only the message tells the two apart.
func (m Mechanism) failureOf(refusal error) Failure {
	if m.Lockable && !strings.Contains(refusal.Error(), "could not be verified") {
		return Counted
	}
	return Uncounted
}

// Events are the calls of a Guard. They must not block. Either may be nil.
type Events struct {
	// Refused reports a refusal that has begun a pause.
	Refused func(*Error)
	// Resumed reports that a pause has ended, or that the secret has changed.
	Resumed func()
}

// Guard applies pauses to the logins at the brokers of one cluster, and knows whether any login is paused.
// Its clients need both Dialed and NewMechanism. It is safe for concurrent use.
type Guard struct {
	running   context.Context
	mechanism Mechanism
	cluster   []string
	events    Events

	brokerRefusals atomic.Int64
	// loggedIn counts the open connections whose login has succeeded.
	loggedIn atomic.Int64

	mu sync.Mutex
	// pauses has the last error of each paused server. While it has one, watch is running.
	pauses map[string]*Error
	// shared is the mechanism of all clients, if it is metered.
	shared *clientMechanism
}

// NewGuard returns a guard that works until ctx ends. The bootstrap servers identify the cluster:
// the same user and password can be wrong in one cluster and right in another.
func NewGuard(ctx context.Context, m Mechanism, bootstrapServers []string, events Events) *Guard {
	cluster := slices.Sorted(slices.Values(bootstrapServers))
	return &Guard{running: ctx, mechanism: m, cluster: cluster, events: events, pauses: map[string]*Error{}}
}

// Dialed wraps a connection to the broker at an address. If there is TLS, c is the connection above it.
func (g *Guard) Dialed(c net.Conn, address string) net.Conn {
	closed, cancel := context.WithCancel(g.running)
	return &conn{Conn: c, guard: g, address: address, closed: closed, cancel: cancel}
}

// NewMechanism returns the mechanism for one client. Through it, the guard also learns of the failures of
// a KDC, a token endpoint or the secret's file.
//
// After a broker's refusal, build is called again. That discards cached tickets and tokens: they may be
// outdated although the secret is right, and would then cause one pause after the other.
//
// All clients share a metered token. After it was discarded once, the next token stays in use for renewEvery, or until
// the secret changes. A wrong audience, for example, makes the brokers refuse every token.
func (g *Guard) NewMechanism(build func() (sasl.Mechanism, error)) (sasl.Mechanism, error) {
	m := &clientMechanism{guard: g, build: build}
	if g.mechanism.Metered {
		g.mu.Lock()
		g.shared = cmp.Or(g.shared, m)
		m = g.shared
		g.mu.Unlock()
	}
	if _, err := m.current(); err != nil {
		return nil, err
	}
	return m, nil
}

type clientMechanism struct {
	guard *Guard
	build func() (sasl.Mechanism, error)

	mu    sync.Mutex
	built sasl.Mechanism
	// refusals is the guard's count at the time of the build.
	refusals int64
	// keepUntil is the time before which refusals do not discard a token of the secret keptFor.
	keepUntil time.Time
	keptFor   Fingerprint
}

func (m *clientMechanism) Name() string { return m.guard.mechanism.Name() }

func (m *clientMechanism) current() (sasl.Mechanism, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	refusals := m.guard.brokerRefusals.Load()
	if m.built != nil && m.refusals == refusals {
		return m.built, nil
	}
	if m.built != nil && m.guard.mechanism.Metered {
		secret := m.guard.mechanism.Fingerprint()
		if secret == m.keptFor && time.Now().Before(m.keepUntil) {
			return m.built, nil
		}
		m.keptFor = secret
		m.keepUntil = time.Now().Add(renewEvery)
	}

	built, err := m.build()
	if err != nil {
		return nil, err
	}
	m.built = built
	m.refusals = refusals
	return built, nil
}

func (m *clientMechanism) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	secret := m.guard.secret()
	failed := func(err error) error {
		if ofIssuer, ok := errors.AsType[*Error](err); ok {
			m.guard.note(ofIssuer)
		}
		// kgo retries every error of a mechanism, each time on a new connection. The broker's pause ends that.
		if err != nil && ctx.Err() == nil {
			m.guard.note(secret.failed(address, err))
		}
		return err
	}

	mechanism, err := m.current()
	if err != nil {
		return nil, nil, failed(err)
	}
	session, first, err := mechanism.Authenticate(ctx, address)
	if err != nil {
		return nil, nil, failed(err)
	}
	return watchedSession{session, failed}, first, nil
}

// watchedSession passes the errors of a login's later steps through failed.
type watchedSession struct {
	sasl.Session
	failed func(error) error
}

func (s watchedSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	done, response, err = s.Session.Challenge(challenge)
	return done, response, s.failed(err)
}

// Paused reports whether logins are paused after a refusal, at one broker or at all. It does not block.
func (g *Guard) Paused() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range g.pauses {
		if e.Refused {
			return true
		}
	}
	return false
}

func (g *Guard) secret() Secret {
	read := func() Fingerprint { return FingerprintOf(g.cluster, g.mechanism.Fingerprint()) }
	return Secret{Fingerprint: read(), Reread: read}
}

// hasOtherBroker reports whether a request for a paused broker has a chance at another one. If not, the request
// should fail at once, because kgo would open a connection for each of its retries.
func (g *Guard) hasOtherBroker(secret Secret) bool {
	isOpen := func(address string) bool { return secret.paused(address) == nil }
	return g.loggedIn.Load() > 0 || slices.ContainsFunc(g.cluster, isOpen)
}

// note takes the error of a login that has failed or was withheld.
func (g *Guard) note(e *Error) {
	if e.Refused && !e.Withheld && g.events.Refused != nil {
		g.events.Refused(e)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.pauses) == 0 {
		go g.watch()
	}
	if _, known := g.pauses[e.server]; known || len(g.pauses) < maxRefusers {
		g.pauses[e.server] = e
	}
}

// watch runs until no pause is left.
func (g *Guard) watch() {
	for range program.Ticks(g.running, watchEvery) {
		if !g.dropEnded() {
			return
		}
	}
}

// dropEnded forgets the pauses that have ended, and reports whether any is left.
func (g *Guard) dropEnded() bool {
	g.mu.Lock()
	pauses := slices.Collect(maps.Values(g.pauses))
	g.mu.Unlock()
	ended := slices.DeleteFunc(pauses, (*Error).stillPaused) // reads files, so it runs without the lock

	g.mu.Lock()
	for _, e := range ended {
		if g.pauses[e.server] == e {
			delete(g.pauses, e.server)
		}
	}
	left := len(g.pauses) > 0
	g.mu.Unlock()
	if len(ended) > 0 && g.events.Resumed != nil {
		g.events.Resumed()
	}
	return left
}
