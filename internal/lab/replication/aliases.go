// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replication

import (
	"tiergate/internal/lab/cluster"
)

type (
	// Command is cluster.Command.
	Command = cluster.Command
	// Delivered is cluster.Delivered.
	Delivered = cluster.Delivered
	// LocalLog is cluster.LocalLog.
	LocalLog = cluster.LocalLog
	// Record is cluster.Record.
	Record = cluster.Record
)

// These names are those of the package cluster, which new code uses directly.
var (
	Poll            = cluster.Poll
	StartCommand    = cluster.StartCommand
	ReadUncommitted = cluster.ReadUncommitted
	ReadCommitted   = cluster.ReadCommitted
)
