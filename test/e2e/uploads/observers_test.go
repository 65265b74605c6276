// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"tiergate/loadtest/rig/gate"
	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor/overdue"
)

// Most observers look often, which keeps the test short. At the default interval, several copies finish between two rounds.
const roundInterval, defaultInterval = 2 * time.Second, 30 * time.Second

// observer is a tiergate that judges the rows. All its claims are kept, and are compared with the files in the end.
type observer struct {
	name string
	user user

	mu     sync.Mutex
	began  time.Time
	claims map[string][]claim // by topic
}

func (tb *table) newObserver(name string, u user) *observer {
	o := &observer{name: fmt.Sprintf("%s, %s", name, u), user: u, began: time.Now(), claims: map[string][]claim{}}
	tb.mu.Lock()
	defer tb.mu.Unlock()
	tb.observers = append(tb.observers, o)
	return o
}

// add notes the result of a round. That round has begun after the last but one was reported, however slow the machine is.
func (o *observer) add(topic string, c claim) {
	o.mu.Lock()
	defer o.mu.Unlock()
	c.basis = span{o.began, time.Now()}
	if earlier := o.claims[topic]; len(earlier) >= 2 {
		c.basis.from = earlier[len(earlier)-2].basis.to
	}
	o.claims[topic] = append(o.claims[topic], c)
}

func (o *observer) all(r *row) []claim {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.claims[r.topic]
}

func (o *observer) latest(r *row) claim {
	all := o.all(r)
	if len(all) == 0 {
		return claim{State: "nothing"}
	}
	return all[len(all)-1]
}

// serve starts a monitor, whose claims are its metrics of the rows.
func (tb *table) serve(name string, u user, interval time.Duration, rows []*row) (*observer, *stand.Gate) {
	o := tb.newObserver(name, u)
	g := stand.Start(tb.T, tb.Ctx, fmt.Sprintf(
		"upstream: {bootstrap_servers: [%q], sasl: {mechanism: PLAIN, username: %s, password_file: %q}}\nmonitor: {interval: %v}\n",
		tb.Node(steady).ListenerAddress(usersListener), u.name, tb.passwordFile(), interval))
	tb.background(func(ctx context.Context) {
		seen := 0.0
		for range every(ctx, roundInterval/2) {
			page, err := g.Get(ctx, "/metrics")
			series := maps.Collect(gate.Series(page))
			rounds := series[`tiergate_monitor_rounds_total{result="ok"}`] + series[`tiergate_monitor_rounds_total{result="failed"}`]
			if err != nil || rounds == seen {
				continue
			}
			seen = rounds
			for _, r := range rows {
				o.add(r.topic, claimIn(series, r.topic))
			}
		}
	})
	return o, g
}

func claimIn(series map[string]float64, topic string) claim {
	seconds, known := series[fmt.Sprintf(`tiergate_monitor_upload_overdue_seconds{partition="0",topic=%q}`, topic)]
	c := claim{State: overdue.Unknown, Seconds: seconds}
	c.PendingBytes = series[fmt.Sprintf(`tiergate_monitor_pending_bytes{partition="0",topic=%q}`, topic)]
	switch {
	case series[fmt.Sprintf(`tiergate_monitor_copy_disabled{topic=%q}`, topic)] == 1 && seconds == 0:
		c.State = overdue.CopyDisabled
	case seconds > overdue.After.Seconds():
		c.State = overdue.Overdue
	case known:
		c.State = notLate
	}
	for _, cause := range overdue.Causes() {
		if series[fmt.Sprintf(`tiergate_monitor_topic_partitions_overdue{cause=%q,topic=%q}`, cause, topic)] == 1 {
			c.Cause = cause
		}
	}
	return c
}

// offsets returns the words of `tiergate offsets` as a user.
func (tb *table) offsets(u user, flags ...string) []string {
	return slices.Concat([]string{"offsets", "-b", tb.Node(steady).ListenerAddress(usersListener), "--command-config", tb.clientFile(u)}, tb.links[u], flags)
}

// read runs `tiergate offsets --json` to its end, and returns its exit code and its standard error.
func (tb *table) read(ctx context.Context, o *observer, flags ...string) (code int, notes string) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, stand.Binary(), tb.offsets(o.user, append(flags, "--json")...)...)
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return -1, err.Error()
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var line struct {
			Topic string `json:"topic"`
			claim
		}
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil && ctx.Err() == nil {
			tb.T.Errorf("%s: %v in %s", o.name, err, lines.Bytes())
		}
		o.add(line.Topic, line.claim)
	}
	cmd.Wait()
	return cmd.ProcessState.ExitCode(), stderr.String()
}

// watch starts `tiergate offsets --watch`.
func (tb *table) watch(name string, u user) *observer {
	o := tb.newObserver(name, u)
	tb.background(func(ctx context.Context) { tb.keepWatching(ctx, o, roundInterval) })
	return o
}

func (tb *table) keepWatching(ctx context.Context, o *observer, interval time.Duration) {
	if code, notes := tb.read(ctx, o, "--watch", "--every", interval.String()); ctx.Err() == nil {
		tb.T.Errorf("%s has ended with exit code %d:\n%s", o.name, code, notes)
	}
}

// every yields at once, and then at an interval until the context ends.
func every(ctx context.Context, interval time.Duration) iter.Seq[int] {
	return func(yield func(int) bool) {
		ticks := time.Tick(interval)
		for i := 0; ctx.Err() == nil && yield(i); i++ {
			select {
			case <-ticks:
			case <-ctx.Done():
			}
		}
	}
}
