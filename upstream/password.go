// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/upstream/login"
	"tiergate/upstream/login/lockout"
)

// Password is the password or client secret of tiergate's own login. It is read for every login, so an edit of its file
// takes effect without a reload. A failed reload must leave a working login, so it can make the last accepted password
// stand in for the file.
type Password struct {
	read func() (string, error)

	mu sync.Mutex
	// accepted is the password of the last successful login, or empty.
	accepted string
	// overruled is the content for which accepted stands in, or nil. A file that cannot be read counts as empty.
	overruled *string
}

// watchPassword returns a copy of s whose logins use the returned password. s may be nil.
func watchPassword(s *login.SASL) (*login.SASL, *Password) {
	if s == nil || s.Password == nil {
		return s, &Password{read: func() (string, error) { return "", nil }}
	}
	p := &Password{read: s.Password}
	watched := *s
	watched.Password = p.next
	watched.OnAccepted = p.accept
	return &watched, p
}

// next returns the password for the next login.
func (p *Password) next() (string, error) {
	content, err := p.read()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.overruled != nil && *p.overruled == content && p.accepted != "" {
		return p.accepted, nil
	}
	return content, err
}

func (p *Password) accept(accepted string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if accepted != p.accepted {
		p.accepted = accepted
		p.overruled = nil
	}
}

// Keep makes logins use the last accepted password in place of what its file has now. That lasts until the file
// changes again, the kept password is refused, or Release is called. It reads the file, and reports whether the
// two differ.
func (p *Password) Keep() bool {
	_, content, differs := p.changed()
	if !differs {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.overruled = &content
	return true
}

// Release ends the effect of Keep. It never blocks.
func (p *Password) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.overruled = nil
}

// releaseIfRefused gives a refused password up for good, because the brokers may have the file's password by now. A late
// refusal of the file's password changes nothing.
func (p *Password) releaseIfRefused(refused *lockout.Error) {
	if !refused.IsCurrent() {
		return
	}
	current, _ := p.next()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.overruled = nil
	if current == p.accepted {
		p.accepted = ""
	}
}

// changed returns the last accepted password and the file's, if the two differ. A file that cannot be read counts as empty.
func (p *Password) changed() (accepted, content string, ok bool) {
	content, _ = p.read()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted, content, p.accepted != "" && p.accepted != content
}

// IsEdited reports whether the file has another password than the last accepted one. Such a client may be failing
// although its settings work.
func (p *Password) IsEdited() bool {
	_, _, ok := p.changed()
	return ok
}

// CheckSettings is BrokerList for a comparison with new settings. The file may have the password of those settings by now,
// so after a failure it also tries the last accepted password.
func (c *Cluster) CheckSettings(ctx context.Context) error {
	err := c.BrokerList(ctx)
	if accepted, _, ok := c.Password.changed(); ok && err != nil {
		_, err = c.tryPassword(ctx, accepted, c.loginAddresses()...)
	}
	return err
}

// loginAddresses returns the bootstrap servers, and then the other known brokers.
func (c *Cluster) loginAddresses() []string {
	addresses := c.identity.seeds()
	for _, node := range c.nodes.Snapshot() {
		if !slices.Contains(addresses, node.Address()) {
			addresses = append(addresses, node.Address())
		}
	}
	return addresses
}

// CheckPassword returns an error if the password has changed since the last successful login, the new one is refused, and
// the previous one still works. Open connections do not show that, because they have logged in already. It causes at most
// one refused login for each of the two passwords, and respects their pauses. It blocks until ctx ends at the latest.
func (c *Cluster) CheckPassword(ctx context.Context) error {
	previous, changed, ok := c.Password.changed()
	if !ok || changed == "" {
		return nil // Loading the configuration reports a file that cannot be read.
	}
	responding, err := c.tryPassword(ctx, changed, c.loginAddresses()...)
	if err == nil {
		c.Password.accept(changed)
	}
	if !isRefusal(err) {
		return nil
	}
	// A silent broker must not use up the time again.
	if _, previousErr := c.tryPassword(ctx, previous, responding); previousErr != nil {
		c.opts.Logger.Warn("the new password is refused, and the previous one does not work either", "error", err)
		return nil
	}
	return fmt.Errorf("the new password is refused, and the previous one works: %w", err)
}

// tryPassword logs in at one address after the other, until the password is accepted or refused, and returns the last one.
// It uses a cluster of its own, so that it gets no cached token, and its refusal does not count as one of the service client.
func (c *connector) tryPassword(ctx context.Context, secret string, addresses ...string) (last string, err error) {
	opts := c.opts
	opts.Logger = nil
	opts.Registerer = nil
	opts.TieredOffsets = TieredOffsetsOff
	opts.SASL = new(*opts.SASL)
	opts.SASL.Password = func() (string, error) { return secret, nil }
	trial, err := New(opts)
	if err != nil {
		return "", err
	}
	defer trial.Close()

	for _, last = range addresses {
		_, err = trial.brokerListOf(ctx, last)
		if err == nil || isRefusal(err) || ctx.Err() != nil {
			break
		}
	}
	return last, err
}

// isRefusal reports whether a broker or a token endpoint has refused the secret, now or before the current pause.
func isRefusal(err error) bool {
	paused, ok := errors.AsType[*lockout.Error](err)
	return ok && paused.Refused || errors.Is(err, kerr.SaslAuthenticationFailed)
}
