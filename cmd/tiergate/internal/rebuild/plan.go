// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/number"
	"tiergate/internal/program"
	"tiergate/internal/replica"
)

const (
	// planTimeout bounds a dry run, and decisionsAtOnce its lookups at the same time.
	planTimeout     = 5 * time.Minute
	decisionsAtOnce = 8
)

// planned is what would become of one replica, and a line of --json. A nil number is unknown.
type planned struct {
	Event     string `json:"event"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Skips     bool   `json:"skips"`
	Reason    reason `json:"reason,omitempty"`
	amounts
}

// amounts are estimates.
type amounts struct {
	Copied  *int64 `json:"estimated_copied_bytes"`
	Skipped *int64 `json:"estimated_skipped_bytes"`
	Dropped *int64 `json:"estimated_dropped_bytes"`
}

func amountsOf(copied, skipped, dropped int64) amounts {
	return amounts{plus(new(int64), copied), plus(new(int64), skipped), plus(new(int64), dropped)}
}

// plan is --dry-run.
func (r *run) plan(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	c, down := r.cluster, !r.view.lists(r.broker.id)
	if down {
		r.display.note(fmt.Sprintf("node %d is not running, so this is for an empty disk", r.broker.id))
	}
	r.checkCertificates()
	all, configs := c.logs(limited, r.view, r.view.replicas), c.configs(limited, topicsOf(r.view.replicas))
	plan := make([]planned, len(all))
	var decisions errgroup.Group
	decisions.SetLimit(decisionsAtOnce)
	for i := range all {
		f := &all[i]
		if f.config = configs[f.topic]; down {
			f.End, f.inSync = 0, false
		}
		decisions.Go(func() error { plan[i] = r.planFor(limited, f); return nil })
	}
	_ = decisions.Wait() // they return nil
	if ctx.Err() != nil {
		return &program.Exit{Code: program.ExitCutShort}
	}
	if r.display.flush(); r.options.JSON {
		for _, p := range plan {
			r.display.printJSON(p)
		}
	} else {
		fmt.Fprint(r.display.out, planText(r.broker.id, plan, r.display.size()))
	}
	if slices.ContainsFunc(plan, func(p planned) bool { return p.Copied == nil }) {
		return &program.Exit{Code: program.ExitIncomplete}
	}
	return nil
}

// checkCertificates notes the first leader for which a run would lack one.
func (r *run) checkCertificates() {
	for _, n := range r.view.brokers {
		if r.broker.tls == nil || n.NodeID == r.broker.id {
			continue
		}
		if _, err := r.certificates.forHost(r.broker.tls, n.Host); err != nil {
			r.display.note("a run would not start: " + strings.ReplaceAll(err.Error(), "\n", ". "))
			return
		}
	}
}

func (r *run) planFor(ctx context.Context, f *facts) planned {
	p := planned{Event: "plan", Topic: f.topic, Partition: f.index, Reason: r.policy.against(f)}
	if p.Reason == "" {
		d := replica.Decide(ctx, replica.Question{
			Leader: r.cluster.client.Broker(int(f.leader)), Brokers: r.cluster.Cluster, Topic: f.topic, Partition: f.index, Replica: r.broker.id, LeaderEpoch: -1,
		})
		if p.Skips = d.Outcome == replica.Skipped; !p.Skips {
			p.Reason = reason(d.Outcome.String())
		}
	}
	switch {
	case p.Skips:
		p.amounts = amountsOf(f.toGo()-f.saved(), f.saved(), f.dropped())
	case f.inSync:
		p.amounts = amountsOf(0, 0, 0)
	default:
		p.amounts = amountsOf(f.toGo(), 0, 0)
	}
	return p
}

func planText(node int32, plan []planned, size terminal.Size) string {
	if len(plan) == 0 {
		return fmt.Sprintf("Node %d has no replicas. A run would wait for a reassignment.\n", node)
	}
	table := terminal.Table{Lines: [][]string{{"TOPIC", "REPLICAS", "SKIP", "COPIED", "SKIPPED", "DROPPED"}}, Numbers: 1, Spare: []int{1, 2}}
	var why strings.Builder
	for rest := plan; len(rest) > 0; {
		topic := rest[0].Topic
		n := slices.IndexFunc(rest, func(p planned) bool { return p.Topic != topic })
		if n < 0 {
			n = len(rest)
		}
		table.Lines = append(table.Lines, planLine(topic, rest[:n]))
		var reasons groups
		for _, p := range rest[:n] {
			if !p.Skips {
				reasons.add(p.Reason.sentence(), partitionID{topic, p.Partition}.String())
			}
		}
		why.WriteString(reasons.String())
		rest = rest[n:]
	}
	table.Lines = append(table.Lines, planLine("(all)", plan))
	text, _ := size.Fit(table)
	if why.Len() > 0 {
		text += size.Wrap("\nThese would not skip:\n" + why.String())
	}
	return text + size.Wrap(fmt.Sprintf("\nBytes are estimates. DROPPED is what node %d would delete locally; remote storage has it. Nothing was changed.\n", node))
}

func planLine(name string, plan []planned) []string {
	skips := 0
	for _, p := range plan {
		if p.Skips {
			skips++
		}
	}
	total := func(of func(planned) *int64) string {
		var sum int64
		for _, p := range plan {
			if of(p) == nil {
				return "unknown"
			}
			sum += *of(p)
		}
		return number.Bytes(sum)
	}
	return []string{
		name, strconv.Itoa(len(plan)), strconv.Itoa(skips),
		total(func(p planned) *int64 { return p.Copied }), total(func(p planned) *int64 { return p.Skipped }), total(func(p planned) *int64 { return p.Dropped }),
	}
}
