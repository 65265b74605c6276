// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"crypto/tls"
	"sync"
	"sync/atomic"
)

// usedByServer has the *usedVersions of each server, by its name. They belong to the process, because a reload makes a new
// Store, and the clients stay.
var usedByServer sync.Map

func versionsUsedAt(server string) *usedVersions {
	used, _ := usedByServer.LoadOrStore(server, new(usedVersions))
	return used.(*usedVersions)
}

// usedVersions records the versions of TLS with which clients of a server have connected.
type usedVersions struct{ tls12, tls13 atomic.Bool }

func (u *usedVersions) of(version uint16) *atomic.Bool {
	if version == tls.VersionTLS13 {
		return &u.tls13
	}
	return &u.tls12
}

// watch makes the handshakes of c record their versions.
func (u *usedVersions) watch(c *tls.Config) {
	verify := c.VerifyConnection
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if verify != nil {
			if err := verify(state); err != nil {
				return err
			}
		}
		u.of(state.Version).Store(true)
		return nil
	}
}
