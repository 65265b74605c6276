// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
)

// Kind is the name of a fault in scenarios and reports.
type Kind string

// The kinds of faults.
const (
	// KindBrokerRestart: SIGTERM, a controlled shutdown, and a start.
	KindBrokerRestart Kind = "broker-restart"
	// KindBrokerKill: SIGKILL, as a power cut, and a start.
	KindBrokerKill Kind = "broker-kill"
	// KindProxyRestart: the proxy is stopped and started.
	KindProxyRestart Kind = "proxy-restart"
	// KindInstanceKill: one of several instances gets SIGKILL, and is started.
	KindInstanceKill Kind = "instance-kill"
	// KindInstanceAdd: one more instance is started.
	KindInstanceAdd Kind = "instance-add"
	// KindRollingRestart: the instances are stopped and started, one after the other.
	KindRollingRestart Kind = "rolling-restart"
	// KindLeaderMove: partitions get another leader, and the old one at the end.
	KindLeaderMove Kind = "leader-move"
	// KindLatency: bytes are delayed.
	KindLatency Kind = "latency"
	// KindBandwidth: bytes per second are limited.
	KindBandwidth Kind = "bandwidth"
	// KindCutFIN: connections are closed, as by a process that exits.
	KindCutFIN Kind = "cut-fin"
	// KindCutRST: connections are reset.
	KindCutRST Kind = "cut-rst"
	// KindHalfOpen: connections become silent: bytes are discarded, without an error.
	KindHalfOpen Kind = "half-open"
	// KindBlackhole: all connections become silent, and new ones are silent from the start.
	KindBlackhole Kind = "blackhole"
)

// Kinds returns all kinds.
func Kinds() []Kind {
	return append([]Kind{KindBrokerRestart, KindBrokerKill, KindProxyRestart, KindInstanceKill, KindInstanceAdd, KindRollingRestart, KindLeaderMove},
		OfConnections()...)
}

// OfConnections returns the kinds that need a Relay.
func OfConnections() []Kind {
	return []Kind{KindLatency, KindBandwidth, KindCutFIN, KindCutRST, KindHalfOpen, KindBlackhole}
}

// Fault is one fault. It can begin and end several times. It is not safe for concurrent use;
// different faults are independent.
type Fault struct {
	Kind Kind
	// Begin starts the fault and waits until it is in force. After an error, the fault may be partly in force, and End
	// cleans up.
	Begin func(context.Context) error
	// End undoes the fault and waits until that is done; cuts cannot be undone. It must be
	// called after Begin, also after an error.
	End func(context.Context) error
	// String describes the fault in one line. After Begin, it describes the effect that the fault had.
	String func() string
}

// NewRestart returns a fault that calls stop when it begins, and start when it ends. stop must wait until the broker or
// proxy is down, and start until it serves again. what names it in the report, such as "broker 2".
func NewRestart(kind Kind, what string, stop, start func(context.Context) error) Fault {
	text := what + " stopped and started"
	if kind == KindBrokerKill {
		text = what + " killed and started"
	}
	return Fault{kind, stop, start, func() string { return text }}
}

// Play begins a fault, waits, and ends it. If ctx ends, only the wait is cut short, because a broker that is stopping
// would otherwise be killed. Beginning and ending each take at most kafka.WaitTimeout. The mark is valid even if there
// is an error.
func Play(ctx context.Context, f Fault, lasting time.Duration) (report.Mark, error) {
	mark := report.Mark{At: time.Now(), Kind: string(f.Kind)}
	begin, begun := context.WithTimeout(context.WithoutCancel(ctx), kafka.WaitTimeout)
	defer begun()
	err := f.Begin(begin)
	if err == nil && lasting > 0 {
		_ = program.Sleep(ctx, lasting) // The fault is ended in either case.
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), kafka.WaitTimeout)
	defer cancel()
	err = errors.Join(err, f.End(end))
	mark.Until, mark.Text = time.Now(), f.String()
	if err != nil {
		err = fmt.Errorf("fault %s: %w", f.Kind, err)
		mark.Text += ": " + err.Error()
	}
	return mark, err
}
