// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/upstream/login/lockout"
)

// logins has the guard that keeps tiergate's own clients of a cluster from repeating a refused secret.
type logins struct {
	// guard is set with the first client, which New creates, and does not change after that. It is nil without SASL.
	guard *lockout.Guard
}

// authentication returns the options with which a client logs in.
func (c *connector) authentication() ([]kgo.Opt, error) {
	if c.opts.SASL == nil {
		return nil, nil
	}
	if c.opts.logins.guard == nil {
		mechanism, err := c.opts.SASL.Authenticator()
		if err != nil {
			return nil, err
		}
		c.opts.logins.guard = lockout.NewGuard(c.running, mechanism.(lockout.Mechanism), c.opts.BootstrapServers, c.loginEvents)
	}
	mechanism, err := c.opts.logins.guard.NewMechanism(c.opts.SASL.Authenticator)
	if err != nil {
		return nil, err
	}
	return []kgo.Opt{kgo.SASL(mechanism)}, nil
}

func (c *Cluster) loginRefused(refused *lockout.Error) {
	c.logRefusal(refused)
	go c.Password.releaseIfRefused(refused)
	if at, ok := refused.SecondOpinionAt(); ok {
		go c.loginElsewhere(at)
	}
}

// loginElsewhere waits until a time, and then logs in at the known brokers until one accepts the secret. Connections
// stay open for long, so no such login would happen otherwise. The guard limits the failures, as for any login.
func (c *Cluster) loginElsewhere(at time.Time) {
	ctx, cancel := context.WithCancel(c.running)
	defer cancel()
	if program.Sleep(ctx, at.Sub(c.now())) != nil {
		return
	}

	each(c.nodes.Snapshot(), func(node codec.Node) struct{} {
		if ctx.Err() == nil && c.capability(ctx, node).Err == nil {
			cancel()
		}
		return struct{}{}
	})
}

func (c *connector) logRefusal(refused *lockout.Error) {
	attributes := []any{"until", refused.Until.UTC().Format(time.RFC3339), "error", c.plain(refused)}
	if broker := refused.Broker(); broker != "" {
		attributes = append(attributes, "address", broker)
	}

	level := slog.LevelWarn
	if refused.Repeated {
		level = slog.LevelDebug
	}
	c.opts.Logger.Log(c.running, level,
		"a login was refused; tiergate pauses its logins, and tries again at once if the secret changes", attributes...)
}

// dialed wraps a connection of tiergate's own clients.
func (l *logins) dialed(conn net.Conn, address string) net.Conn {
	if l == nil || l.guard == nil {
		return conn
	}
	return l.guard.Dialed(conn, address)
}

// passOver returns an error if a dial is of no use, because its login would be withheld.
func (l *logins) passOver(address string) error {
	if l.guard == nil {
		return nil
	}
	return l.guard.PassOver(address)
}

func (l *logins) paused() bool { return l.guard != nil && l.guard.Paused() }

// lastingLoginFailure returns the cause and the remedy if a request of the service client has failed with err because of
// its login, and a retry would not help. Otherwise it returns nil.
func (c *Cluster) lastingLoginFailure(err error) error {
	if err == nil {
		return nil
	}
	if isRefusal(err) {
		return fmt.Errorf("the login of the service client is refused, so correct upstream.sasl: %w", err)
	}
	// A broker that restarts also hangs up, but the service client has had a broker list before that.
	if last := c.nodes.refusedBy.Load(); last != nil && IsLoginError(*last) && c.opts.SASL == nil && !c.nodes.listed.Load() {
		return fmt.Errorf("the brokers want a login, so give the service client one with upstream.sasl: %w", err)
	}
	return nil
}
