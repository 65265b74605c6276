// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package findings

import (
	"errors"
	"time"

	"tiergate/upstream/login/lockout"
)

// PausedLogins returns a line for each cluster in which tiergate's own logins are paused. The brokers' problems mention
// the pause too, but only at the end of a long text, which the status page may cut off.
func (f Report) PausedLogins() []string { return Each(f.Clusters, Cluster.pausedLogins) }

func (b Cluster) pausedLogins() []string {
	var until time.Time
	for _, r := range b.Rows() {
		if paused, ok := errors.AsType[*lockout.Error](r.Err); ok && paused.Refused && paused.Until.After(until) {
			until = paused.Until
		}
	}
	if until.IsZero() {
		return nil
	}
	return []string{"tiergate's own secret was refused; to keep the account from being locked, logins are paused until " +
		until.UTC().Format(time.DateTime) + " UTC, or until the secret changes"}
}
