// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"cmp"
	"context"
	"testing"
	"time"

	"tiergate/loadtest/rig/kafka"
)

// Base is the part of a [Lab] that needs no cluster. Methods without an error result fail the test.
type Base struct {
	T   testing.TB
	Ctx context.Context
	// Timeout limits one wait for a condition or a command. The default is kafka.WaitTimeout.
	Timeout time.Duration
	// Commands is the directory that InstallCommands has filled.
	Commands string
}

// NewBase skips the test unless this run starts real brokers. The context is still valid in the test's cleanups.
func NewBase(tb testing.TB) Base {
	tb.Helper()
	NeedBrokers(tb)

	ctx, cancel := context.WithCancel(context.Background())
	tb.Cleanup(cancel)
	return Base{T: tb, Ctx: ctx}
}

// Must ends the test if there is an error.
func (b *Base) Must(err error) {
	b.T.Helper()
	Must(b.T, err)
}

// Poll waits until condition returns nil. Unlike Await, it may be called from any goroutine.
func (b *Base) Poll(what string, condition func(context.Context) error) error {
	ctx, cancel := b.limited()
	defer cancel()
	return kafka.Poll(ctx, what, condition)
}

// Await waits until condition returns nil.
func (b *Base) Await(what string, condition func(context.Context) error) {
	b.T.Helper()
	b.Must(b.Poll(what, condition))
}

func (b *Base) limited() (context.Context, context.CancelFunc) {
	return context.WithTimeout(b.Ctx, cmp.Or(b.Timeout, kafka.WaitTimeout))
}

// QuietJava returns Java options that save CPU time, mostly by logging only warnings. The launcher waits for a line of
// each of the last two loggers.
func QuietJava() []string {
	return []string{
		"-Xms256m", "-XX:MetaspaceSize=128m", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
		"-XX:-UsePerfData", "-XX:CompileThresholdScaling=5",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=error",
		"-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info",
		"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.server.log.remote.metadata.storage=info",
	}
}
