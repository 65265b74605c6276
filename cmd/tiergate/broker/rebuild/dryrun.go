// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/proxy/replica"
)

const (
	// dryRunTimeout bounds a dry run, and decisionsAtOnce its lookups at the same time.
	dryRunTimeout   = 5 * time.Minute
	decisionsAtOnce = 8
)

// dryRun prints what would become of each replica.
func (r *run) dryRun(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, dryRunTimeout)
	defer cancel()
	r.closePath(ctx)
	c, v := r.cluster, r.view.Load()
	down := !v.Lists(r.broker.ID)
	if down {
		r.display.note(fmt.Sprintf("node %d is not running, so this is for an empty disk", r.broker.ID))
	}
	r.noteLosses(v, func() bool {
		if len(r.broker.LogDirs) == 0 {
			return down
		}
		pid, err := brokerfile.LockHolder(r.broker.LogDirs) // one that was killed stays listed for some seconds
		return down || pid == 0 && err == nil && runtime.GOOS == "linux"
	})
	all, configs := policy.Gather(limited, c, v, v.Replicas), c.Configs(limited, placement.TopicsOf(v.Replicas))
	predictions := make([]policy.Planned, len(all))
	var decisions errgroup.Group
	decisions.SetLimit(decisionsAtOnce)
	for i := range all {
		f := &all[i]
		f.Config = configs[f.Topic]
		if down {
			f.End, f.InSync = 0, false
		}
		decisions.Go(func() error { predictions[i] = r.predict(limited, f); return nil })
	}
	_ = decisions.Wait() // they return nil
	if ctx.Err() != nil {
		return &program.Exit{Code: program.ExitCutShort}
	}
	var copying []string
	for i, p := range predictions {
		if p.Reason == policy.Copying {
			copying = append(copying, all[i].String())
		}
	}
	r.adviseOnCopies(copying)
	r.display.flush()
	if r.options.JSON {
		for _, p := range predictions {
			r.display.printJSON(p)
		}
	} else {
		fmt.Fprint(r.display.out, dryRunText(r.broker.ID, predictions, r.display.size()))
	}
	if slices.ContainsFunc(predictions, func(p policy.Planned) bool { return p.Copied == nil }) {
		return &program.Exit{Code: program.ExitIncomplete}
	}
	return nil
}

func (r *run) predict(ctx context.Context, f *policy.Facts) policy.Planned {
	p := policy.Planned{Event: "plan", Topic: f.Topic, Partition: f.Index, Reason: against(r.policy, f)}
	switch {
	case f.Offline:
		p.Reason = policy.Offline
		return p
	case r.lost.has(f.Partition), f.Alone && f.Leader < 0:
		p.Reason = policy.OnlyReplica
		return p
	case p.Reason == "", p.Reason == policy.Copying: // The advice to use prepare is useless if the rule refuses that too.
		d := replica.Decide(ctx, replica.Question{
			Leader: r.cluster.Client.Broker(int(f.Leader)), Brokers: r.cluster.Cluster,
			Topic: f.Topic, Partition: f.Index, Replica: r.broker.ID, LeaderEpoch: -1,
			TrustMetadataManager: r.options.TrustMetadataManager,
		})
		if d.Outcome != replica.Skipped {
			p.Reason = policy.Reason(d.Outcome.String())
		}
		p.Skips = p.Reason == ""
	}
	switch {
	case p.Skips:
		p.Amounts = policy.AmountsOf(f.ToGo()-f.Saved(), f.Saved(), 0)
	case f.InSync:
		p.Amounts = policy.AmountsOf(0, 0, 0)
	default:
		p.Amounts = policy.AmountsOf(f.ToGo(), 0, 0)
	}
	return p
}

func dryRunText(node int32, predictions []policy.Planned, size output.Size) string {
	if len(predictions) == 0 {
		return fmt.Sprintf("Node %d has no replicas. A run would wait for a reassignment.\n", node)
	}
	return policy.PlanText(node, predictions, size, policy.Reason.Sentence)
}
