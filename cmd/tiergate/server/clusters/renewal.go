// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"context"
	"log/slog"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/codec"
	"tiergate/config"
)

// setHosts gives a store the hosts of a configuration's listeners. The nodes come from the clusters of s.
func (s *Set) setHosts(store *certs.Store, cfg *config.Config) {
	for _, of := range cfg.All() {
		nodes := func() []codec.Node { return nil }
		if c := s.find(func(c *Cluster) bool { return c.Name == of.Name }); c != nil {
			nodes = c.Brokers.Nodes
		}
		for _, l := range of.Listeners {
			store.SetHosts(l.Name, func() []string { return listeners.VerifiedHosts(l, nodes()) })
		}
	}
}

// CheckSuccessor returns an error if a new process would replace a working certificate or password with one that is
// refused. That process cannot know those in use. It reports all other faults itself, because it may be a version that
// accepts more.
func (s *Set) CheckSuccessor(ctx context.Context, load func() (*config.Config, error)) error {
	hasLogin := s.find(func(c *Cluster) bool { return c.Upstream.SASL != nil }) != nil
	if !s.TLS.HasServers() && !hasLogin {
		return nil
	}
	cfg, err := load()
	if err != nil {
		return nil
	}
	if err := s.checkPasswords(ctx, cfg); err != nil || !s.TLS.HasServers() {
		return err
	}
	store, err := certs.New(cfg, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		return nil
	}
	s.setHosts(store, cfg)
	return store.CanReplace(s.TLS)
}
