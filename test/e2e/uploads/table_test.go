// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor/overdue"
)

// The quota allows one copy every 8 s.
const copyQuota, copyBytesPerSecond = "remote.log.manager.copy.max.bytes.per.second", "125000"

// Every cause of late uploads happens at the same time as its healthy twins, and is then repaired as tiergate advises.
// All that tiergate says meanwhile is compared with the segment files.
//
// In the suite tier, Kafka has its own interval between copies, and each row gets first looks of its own.
func TestLateUploads(t *testing.T) {
	stand.Tier(t, stand.Release)
	copyInterval := 5 * time.Second
	if stand.Includes(stand.Suite) {
		copyInterval = 30 * time.Second
	}
	for _, v := range stand.Repeats(*version, kafka.Kafka39, kafka.Kafka44) {
		t.Run(v, func(t *testing.T) { newTable(t, v, copyInterval).play() })
	}
}

func (tb *table) play() {
	defer tb.judge()
	tb.prepare()
	monitor, server := tb.serve("monitor", reader, roundInterval, tb.rows)
	other, _ := tb.serve("monitor", nonReader, roundInterval, tb.rows)
	busy := []*row{tb.rowOf("too-slow"), tb.rowOf("busy"), tb.rowOf("backfill")}
	byDefault, _ := tb.serve("default monitor", reader, defaultInterval, busy)
	early := []*observer{monitor, other, tb.watch("watch", reader), tb.watch("watch", nonReader)}
	tb.awaitVerdicts("a healthy cluster", early, (*row).atFirst)

	tb.beginTrouble()
	whole := tb.startCheck(operator, "--timeout", kafka.WaitTimeout.String())
	distant, awaitDistant := tb.watchFromAfar(), tb.checkFromAfar()
	running := append(slices.Clone(early), tb.watch("late watch", reader), tb.watch("late watch", nonReader))
	tb.awaitVerdicts("uploads that stand still", running, func(r *row, u user, c claim) bool { return r.cause == overdue.TooSlow || r.inTrouble(u, c) })
	looks := tb.lookAtOnce()
	tb.awaitVerdicts("all trouble at once", running, (*row).inTrouble)
	tb.awaitVerdictsOf(busy, "trouble at the default interval", []*observer{byDefault}, (*row).inTrouble)
	tb.wantPendingBytes(monitor)
	tb.awaitHeadline(server, `partitions are overdue, by up to \d+ minutes`)

	if stand.Includes(stand.Suite) {
		tb.lookAtEachRow()
		tb.buyTime()
	}
	awaitDistant()
	tb.show(slices.Concat(running, looks)...)
	tb.show(distant...)

	tb.wantEveryCause(whole())
	tb.repair(whole())
	tb.awaitVerdicts("the way back", running, (*row).repaired)
	tb.awaitVerdictsOf(busy, "the way back at the default interval", []*observer{byDefault}, (*row).repaired)
	tb.awaitHeadline(server, `No problem found`)
	tb.wantLog(server)
	if last := tb.check(nonReader); last.code != 0 {
		tb.T.Errorf("after the repairs: %v", last)
	}
	tb.show(early...)
	tb.wantMostlyKnown(early)
}

func (tb *table) prepare() {
	tb.Must(tb.eachRow(func(r *row) error {
		if r.before == nil {
			return nil
		}
		return then(r.before, awaitUploads)(tb.Ctx, tb, r)
	}))
}

func (tb *table) beginTrouble() {
	tb.Must(cluster.SetBrokerConfig(tb.Ctx, tb.Admin(), copyQuota, copyBytesPerSecond, throttled))
	tb.Must(cluster.SetBrokerConfig(tb.Ctx, tb.Admin(), copyQuota, copyBytesPerSecond, recovering))
	tb.Must(tb.Node(stopped).Stop(tb.Ctx))
	tb.Must(tb.eachRow(func(r *row) error {
		if len(r.replicas) > 1 {
			if err := tb.AwaitOutOfISR(tb.Ctx, stopped, r.topic); err != nil {
				return err
			}
		}
		if err := tb.copies.Set(r.topic, 0, r.fault); err != nil || r.during == nil {
			return err
		}
		return r.during(tb.Ctx, tb, r)
	}))
}

// verdicts accepts the claims that a row must reach in a phase.
type verdicts func(*row, user, claim) bool

func (r *row) atFirst(u user, c claim) bool {
	return r.configs["remote.storage.enable"] == "false" || r.repaired(u, c)
}

func (r *row) inTrouble(u user, c claim) bool {
	if r.replicas[0] == stopped { // It has no leader.
		return c.is(r.state) || c.is(overdue.Unknown)
	}
	if r.state == overdue.Delayed {
		return r.repaired(u, c)
	}
	return c.is(r.state) && (r.state != overdue.Overdue || c.Cause == r.causeFor(u))
}

func (r *row) repaired(_ user, c claim) bool {
	if r.state == overdue.CopyDisabled {
		return c.is(r.state)
	}
	if r.state == overdue.Delayed && c.is(overdue.Delayed) {
		return true
	}
	return c.is(overdue.OnTime) && c.Cause == ""
}

// causeFor returns the cause that a user can see. Only the metadata topic tells failing copies from a hung one.
func (r *row) causeFor(u user) overdue.Cause {
	if !u.readsMetadata && (r.cause == overdue.CopiesFail || r.cause == overdue.CopyHangs) {
		return ""
	}
	return r.cause
}

// awaitVerdicts waits until each observer has made a new claim of each row that want accepts.
func (tb *table) awaitVerdicts(phase string, observers []*observer, want verdicts) {
	tb.awaitVerdictsOf(tb.rows, phase, observers, want)
}

func (tb *table) awaitVerdictsOf(rows []*row, phase string, observers []*observer, want verdicts) {
	began := time.Now()
	var last error
	err := tb.Poll(phase, func(context.Context) error {
		var errs []error
		for _, o := range observers {
			for _, r := range rows {
				reached := func(c claim) bool { return c.basis.to.After(began) && want(r, o.user, c) }
				if !slices.ContainsFunc(o.all(r), reached) {
					errs = append(errs, fmt.Errorf("\n%s says of %s: %v", o.name, r.topic, o.latest(r)))
				}
			}
		}
		last = cmp.Or(errors.Join(errs...), last)
		return errors.Join(errs...)
	})
	if err != nil {
		tb.show(observers...)
		tb.T.Fatal(err)
	}
	tb.T.Logf("%s: %.0f s; the last wait was for: %v", phase, time.Since(began).Seconds(), last)
}

// wantPendingBytes compares the estimate with the files, where they no longer change.
func (tb *table) wantPendingBytes(o *observer) {
	for _, r := range tb.rows {
		got, want := o.latest(r).PendingBytes, float64(tb.oracle.latest(r).pendingBytes)
		if r.state == overdue.Overdue && r.cause != overdue.TooSlow && math.Abs(got-want) > 0.2*want {
			tb.T.Errorf("%s has %.0f pending bytes, and %s says %.0f", r.topic, want, o.name, got)
		}
	}
}

// wantMostlyKnown rules out a monitor that avoids wrong verdicts by giving none.
func (tb *table) wantMostlyKnown(observers []*observer) {
	for _, o := range observers {
		unknown, total := 0, 0
		for _, r := range tb.rows {
			if r.state != overdue.OnTime {
				continue
			}
			for _, c := range o.all(r) {
				total++
				if c.State == overdue.Unknown {
					unknown++
				}
			}
		}
		tb.T.Logf("%s: %d of %d claims of healthy rows were unknown", o.name, unknown, total)
		if unknown > total/3 {
			tb.T.Errorf("%s leaves more than a third of the healthy rows unknown", o.name)
		}
	}
}

// awaitHeadline waits for the status page. Late uploads are no reason not to be ready.
func (tb *table) awaitHeadline(server *stand.Gate, pattern string) {
	headline := regexp.MustCompile(pattern)
	tb.Await("the headline "+pattern, func(ctx context.Context) error {
		page, err := server.Get(ctx, "/status")
		if err == nil && !headline.MatchString(page) {
			return fmt.Errorf("the page has %q", regexp.MustCompile("<li>.*").FindAllString(page, 10))
		}
		return err
	})
	_, err := server.Get(tb.Ctx, "/readyz")
	tb.Must(err)
}

// wantLog requires a line for each cause, and one for the end.
func (tb *table) wantLog(server *stand.Gate) {
	const end = "uploads are no longer overdue"
	var log string
	tb.Await("the end of the trouble in the log", func(context.Context) error {
		text, err := os.ReadFile(server.LogPath())
		if log = string(text); err == nil && !strings.Contains(log, end) {
			return errors.New(log)
		}
		return err
	})
	_, after, _ := strings.Cut(log, end)
	if strings.Contains(after, "uploads are overdue") {
		tb.T.Errorf("the log has trouble after its end:\n%s", log)
	}
	for _, cause := range overdue.Causes() {
		if !strings.Contains(log, " cause="+string(cause)) {
			tb.T.Errorf("the log does not name %s:\n%s", cause, log)
		}
	}
}

// show logs what the files, Kafka's own metrics and some observers say of each row.
func (tb *table) show(observers ...*observer) {
	metrics := map[int32]map[cluster.CopyMetric]string{}
	for _, node := range tb.Brokers() {
		if node.Running() {
			var err error
			metrics[node.NodeID()], err = tb.copies.Metrics(tb.Ctx, node.NodeID())
			tb.Must(err)
		}
	}

	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(columns, "TOPIC\tFILES\tKAFKA'S LAG\tERRORS")
	for _, o := range observers {
		fmt.Fprint(columns, "\t", o.name)
	}
	for _, r := range tb.rows {
		now := tb.oracle.latest(r)
		fmt.Fprintf(columns, "\n%s\t%v", r.topic, now)
		for _, name := range []string{"RemoteCopyLagSegments", "RemoteCopyErrorsPerSec"} {
			fmt.Fprint(columns, "\t", cmp.Or(metrics[now.leader][cluster.CopyMetric{Topic: r.topic, Name: name}], "absent"))
		}
		for _, o := range observers {
			fmt.Fprint(columns, "\t", o.latest(r))
		}
	}
	columns.Flush()
	tb.T.Logf("\n%s", &text)
}

// judge compares every claim with the files. It reports the first fault of each kind for an observer and a row.
func (tb *table) judge() {
	tb.halt()
	tb.oracle.look(tb.Ctx)
	total := 0
	for _, o := range tb.observers {
		for _, r := range tb.rows {
			reported := map[string]bool{"": true}
			for _, c := range o.all(r) {
				total++
				fault := tb.oracle.fault(r, c)
				if !reported[fault] {
					tb.T.Errorf("%s: %s of %s at %s: %v, with %.0f s. Meanwhile the files showed %q",
						o.name, fault, r.topic, c.basis.to.Format(time.TimeOnly), c, c.Seconds, tb.oracle.during(r, c.basis))
				}
				reported[fault] = true
			}
		}
	}
	tb.T.Logf("%d claims were compared with the files", total)
}
