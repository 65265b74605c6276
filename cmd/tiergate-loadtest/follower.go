// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/follower"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
)

// maxSegments is what Kafka alone copies within the time for which a test waits.
const maxSegments = 36

// FollowerCmd is `tiergate-loadtest follower`.
type FollowerCmd struct {
	Kafka      []string `help:"Kafka versions. Each gets its own brokers. Default: one version without -6, and one that supports it." placeholder:"VERSION"`
	Only       string   `help:"What to measure. table: every case, on small topics. headline: 50 partitions with 2 GiB. cost: acks=all with and without tiergate. all: these three. rebuild: tiergate prepare and rebuild, compared with Kafka alone; it needs root." enum:"all,table,headline,cost,rebuild" default:"all"`
	Segments   int      `help:"With --only rebuild, the uploaded segments of 4 MiB in each of the 60 partitions." default:"24" placeholder:"N"`
	BinaryFlag `embed:""`
	Out        string `help:"Directory for report.json, report.html and report.md; the first two have every decision." default:"bin/follower" placeholder:"DIR"`
}

// Help returns the text for --help.
func (c *FollowerCmd) Help() string {
	return `Wipes a real broker, and measures how many bytes it copies and how long it takes until it is in the ISR, ` +
		`with replica_bootstrap off and always. The broker then becomes the leader and must deliver the same records as the old one. ` +
		`It also measures what tiergate on the replication path costs a producer with acks=all. ` +
		`It starts brokers with tiered storage, and needs Java 17, Maven and 15 GiB of disk.

--only rebuild compares "tiergate prepare" and "tiergate rebuild" with no proxy and with Kafka's own KIP-1023, on Kafka 4.4 by default. ` +
		`Each broker gets a network namespace, so it needs Linux, root, iproute2, nft and 25 GiB of disk. docs/performance.md explains its table.

Examples:

    tiergate-loadtest follower
    tiergate-loadtest follower --only headline --kafka 4.1.1
    tiergate-loadtest follower --only cost --kafka 4.1.1
    sudo tiergate-loadtest follower --only rebuild

Exit codes:

    0   every replica is in sync and complete, and starts at the same offset in all versions
    1   a replica fails these checks, or the run could not start, or failed
    64  invalid command line`
}

// Validate is called by kong when the flags are parsed.
func (c *FollowerCmd) Validate() error {
	if c.Segments < follower.MinSegments || c.Segments > maxSegments {
		return fmt.Errorf("invalid --segments=%d: want %d to %d", c.Segments, follower.MinSegments, maxSegments)
	}
	return nil
}

// Run measures the followers and writes the tables.
func (c *FollowerCmd) Run(stop program.Stop, env *Env) error {
	if len(c.Kafka) == 0 && c.Only == "rebuild" {
		c.Kafka = []string{kafka.Kafka44}
	} else if len(c.Kafka) == 0 {
		c.Kafka = []string{kafka.Kafka41, kafka.Kafka43}
	}
	if err := kafka.Check(stop.Soon, c.Kafka...); err != nil {
		return err
	}
	return c.withBinary(stop.Soon, func(binary string) error { return c.run(stop.Soon, binary, env) })
}

func (c *FollowerCmd) run(ctx context.Context, binary string, env *Env) error {
	if _, err := reportFolder(c.Out, env); err != nil {
		return err
	}
	began := time.Now()
	results, runErr := c.measure(ctx, binary, slog.New(slog.NewTextHandler(env.Err, nil)))
	var faults []string
	if runErr != nil {
		faults = []string{runErr.Error()}
	}
	r := tables(env, "follower", began, faults, results)
	if runErr != nil && !hasResult(r) && holdsResult(c.Out) {
		return runErr
	}
	return write(r, c.Out, "", env, runErr)
}

// measure returns the tables that --only selects; after an error, those that it has so far.
func (c *FollowerCmd) measure(ctx context.Context, binary string, log *slog.Logger) ([]report.Table, error) {
	if c.Only == "rebuild" {
		return c.measureRebuild(ctx, binary, log)
	}
	selected := func(part string) bool { return c.Only == "all" || c.Only == part }
	options := follower.Options{Versions: c.Kafka, Binary: binary, Logger: log}
	if selected("headline") {
		options.Cases = append(options.Cases, follower.Headline())
	}
	if selected("table") {
		options.Cases = append(options.Cases, follower.Cases()...)
	}
	var results []report.Table
	if len(options.Cases) > 0 {
		rows, err := follower.Run(ctx, options)
		results = follower.Tables(rows)
		if err != nil {
			return results, err
		}
	}
	if !selected("cost") {
		return results, nil
	}
	var costs []follower.Cost
	for _, version := range c.Kafka {
		paths, err := follower.MeasureCost(ctx, follower.CostOptions{Version: version, Binary: binary, Logger: log})
		if err != nil {
			return append(results, follower.CostTable(costs)), err
		}
		costs = append(costs, paths...)
	}
	return append(results, follower.CostTable(costs)), nil
}

func (c *FollowerCmd) measureRebuild(ctx context.Context, binary string, log *slog.Logger) (_ []report.Table, err error) {
	var all []follower.Rebuilt
	for _, version := range c.Kafka {
		var rows []follower.Rebuilt
		rows, err = follower.MeasureRebuild(ctx, follower.RebuildOptions{Version: version, Binary: binary, Segments: c.Segments, Logger: log})
		all = append(all, rows...)
		if err != nil {
			break
		}
	}
	return []report.Table{follower.RebuildTable(all)}, err
}
