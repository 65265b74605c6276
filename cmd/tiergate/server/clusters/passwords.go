// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"cmp"
	"context"
	"log/slog"
	"reflect"
	"sync"

	"tiergate/config"
)

// checkPasswords returns an error if a password was edited in its file, and the edit breaks a working login. Such an edit
// changes no setting, so no new client would notice it.
func (s *Set) checkPasswords(ctx context.Context, next *config.Config) error {
	ctx, cancel := context.WithTimeout(ctx, reachableTime)
	defer cancel()
	all := next.All()
	errs := make([]error, len(all))
	var checks sync.WaitGroup
	for i, of := range all {
		if c := s.before(of); c != nil && reflect.DeepEqual(c.Upstream.SASL, of.Upstream.SASL) {
			checks.Go(func() { errs[i] = c.named(c.Brokers.CheckPassword(ctx)) })
		}
	}
	checks.Wait()
	return cmp.Or(errs...)
}

// KeepPasswords lets the clients keep their working passwords, whatever the files have now. Call it after a failed reload
// or upgrade, because the passwords are a part of the configuration that stays in use.
func (s *Set) KeepPasswords(log *slog.Logger) {
	for _, c := range s.Clusters {
		if c.Brokers.Password.Keep() {
			logOf(log, c.NamedCluster).Warn("the previous password stays in use until it is refused, its file changes again, or a reload succeeds")
		}
	}
}

func (s *Set) releasePasswords() {
	for _, c := range s.Clusters {
		c.Brokers.Password.Release()
	}
}
