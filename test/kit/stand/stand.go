// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package stand runs the tiergate binary and Kafka's brokers for the length of a test.
package stand

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"testing"

	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
)

// latestTools are what the project's own tests require. The released load test accepts older ones.
var latestTools = kafka.Tools{Java: 25, Maven: "3.10", Source: "from adoptium.net and maven.apache.org"}

// Main is what TestMain of a package does that starts tiergate: it builds the binary, with flags as in
// Build, runs the tests and returns the exit code. Where the tests start brokers of some versions,
// and the machine lacks what these need, it fails with one sentence: such tests are never left out in
// silence.
func Main(m *testing.M, versions []string, flags ...string) int {
	parseFlags()
	if len(versions) > 0 && !BrokersWanted() {
		fmt.Fprintln(os.Stderr, LeftOut)
		_ = flag.Set("test.short", "true") // The flag exists in every test binary.
		return m.Run()
	}
	var err error
	if len(versions) > 0 {
		err = latestTools.Check(context.Background(), versions...)
	}
	dir := ""
	if err == nil {
		dir, err = os.MkdirTemp("", "tiergate-test-")
	}
	if err == nil {
		defer os.RemoveAll(dir)
		err = Build(dir, flags...)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// Build builds the binary into dir, for the gates of this process, unless the Makefile has built
// it (gate.BinaryEnv). flags are those of go build, such as -race.
func Build(dir string, flags ...string) error {
	// With the compiler's profile, every package would be compiled once more.
	if len(flags) > 0 || gate.Builds() {
		flags = append([]string{"-pgo=off"}, flags...)
	}
	binary, err := gate.Binary(context.Background(), dir, flags...)
	if err != nil {
		return err
	}
	return os.Setenv(gate.BinaryEnv, binary)
}

// Binary is the path of the binary after Build.
func Binary() string { return gate.Given() }

// Brokers launches a cluster for a test and closes it when the test ends.
func Brokers(tb testing.TB, options kafka.Options) *kafka.Cluster {
	tb.Helper()
	NeedBrokers(tb)

	var c *kafka.Cluster
	SetUp(tb, func(int) (err error) {
		c, err = kafka.Launch(context.Background(), options)
		return err
	})
	tb.Cleanup(c.Close)
	return c
}

// LogBrokersOnFailure shows the end of the brokers' logs if the test fails. Call it after Cleanup has been given the
// cluster's Close, which removes the logs.
func LogBrokersOnFailure(tb testing.TB, c *kafka.Cluster) {
	tb.Cleanup(func() {
		for _, n := range c.Brokers() {
			if tb.Failed() {
				tb.Logf("--- log of broker %d\n%s", n.NodeID(), n.LogTail())
			}
		}
	})
}

// Gate is a tiergate process of a test.
type Gate struct {
	*gate.Gate
	tb testing.TB
}

// Start is Launch, and waits until tiergate is ready.
func Start(tb testing.TB, ctx context.Context, config string) *Gate {
	tb.Helper()
	g := Launch(tb, config)
	g.awaitReady(ctx)
	return g
}

// Launch runs `tiergate serve` with a configuration to which the address of the admin
// server is added. When the test ends the process gets SIGTERM and must end with exit code 0.
func Launch(tb testing.TB, config string) *Gate {
	tb.Helper()
	g := &Gate{tb: tb}
	var err error
	if g.Gate, err = gate.New(gate.Options{Binary: Binary(), Folder: tb.TempDir(), Config: config}); err != nil {
		tb.Fatal(err)
	}
	g.launch()
	tb.Cleanup(func() {
		g.Stop()
		g.checkLog()
	})
	return g
}

func (g *Gate) launch() {
	g.tb.Helper()
	Must(g.tb, g.Launch())
}

func (g *Gate) awaitReady(ctx context.Context) {
	g.tb.Helper()
	if err := g.AwaitReady(ctx, kafka.WaitTimeout); err != nil {
		config, _ := os.ReadFile(g.ConfigPath())
		g.tb.Fatalf("%v\n--- configuration\n%s", err, config)
	}
}

// Restart ends the process with SIGTERM, as Stop does, and starts it again on the same
// configuration and ports.
func (g *Gate) Restart(ctx context.Context) {
	g.tb.Helper()
	g.Stop()
	g.launch()
	g.awaitReady(ctx)
}

// KillAndRestart is Restart after SIGKILL, as after a crash.
func (g *Gate) KillAndRestart(ctx context.Context) {
	g.tb.Helper()
	g.Kill()
	g.launch()
	g.awaitReady(ctx)
}

// Stop ends the process as a supervisor does; it must end with exit code 0.
func (g *Gate) Stop() {
	g.tb.Helper()
	if err := g.Gate.Stop(); err != nil {
		g.tb.Error(err)
	}
}

// checkLog looks for what must not be in the log, and shows it if anything failed.
func (g *Gate) checkLog() {
	log, err := os.ReadFile(g.LogPath())
	if err != nil {
		g.tb.Error(err)
	}
	if bytes.Contains(log, []byte("DATA RACE")) || bytes.Contains(log, []byte("panic")) {
		g.tb.Error("tiergate's log shows a data race or a panic")
	}
	if g.tb.Failed() {
		g.tb.Logf("--- log of tiergate\n%s", g.LogTail())
	}
}
