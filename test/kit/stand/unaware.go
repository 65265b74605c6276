// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"context"
	"errors"
	"testing"

	"tiergate/loadtest/rig/kafka"
)

// MetadataServers is the property that says where a broker's RemoteLogMetadataManager connects to.
const MetadataServers = "rlmm.config.remote.log.metadata.common.client.bootstrap.servers"

// RestartUnaware restarts a broker with a RemoteLogMetadataManager that cannot start, so that it
// does not know what is uploaded. It returns when seen has returned. Such a broker hangs in its
// shutdown: kill it.
func RestartUnaware(tb testing.TB, node *kafka.Node, seen func()) {
	tb.Helper()
	nobody, err := kafka.FreePorts(1)
	Must(tb, err)
	if err := errors.Join(
		node.Stop(tb.Context()),
		node.SetProperty(MetadataServers, kafka.Loopback(nobody[0])),
		node.SetProperty("rlmm.config.remote.log.metadata.common.client.metadata.recovery.strategy", "none"), // or its client spins
		node.SetProperty("rlmm.config.remote.log.metadata.initialization.retry.max.timeout.ms", "3600000"),
	); err != nil {
		tb.Fatal(err)
	}
	ctx, cancel := context.WithCancel(tb.Context())
	started := make(chan error)
	go func() { started <- node.Start(ctx) }() // it waits for the manager
	defer func() {
		cancel()
		if err := <-started; err == nil || !node.Running() {
			tb.Errorf("want a running broker without its manager; its start: %v", err)
		}
	}()
	seen()
}
