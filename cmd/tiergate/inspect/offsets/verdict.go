// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor"
	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/survey"
)

// sideTime bounds each request that only adds to a verdict, so that a silent broker does not hold up a round.
const sideTime = 3 * time.Second

// round is a table with its verdicts.
type round struct {
	*offsetTable
	disks disks
	// hidden are the selected topics that the table lacks because of ACLs.
	hidden survey.Hidden
	// withoutRead is true if the user has chosen to do without READ.
	withoutRead bool
}

// judge gives successive tables of one cluster their verdicts.
type judge struct {
	client   *bootstrap.Client
	patterns []string
	opts     monitor.Options
	prober   *monitor.Prober
	// decided are the partitions that have had a verdict.
	decided map[lookup.Partition]bool
	// clusterID is the cluster of the prober's history.
	clusterID string
	// hidden is the result of the last search, and searched the time of the last one that has succeeded.
	hidden   survey.Hidden
	searched time.Time
}

func (c *Options) newJudge(client *bootstrap.Client) *judge {
	return &judge{client: client, patterns: c.Topic, opts: monitor.Options{
		Client: client, OverdueAfter: cmp.Or(c.OverdueAfter, overdue.After), FetchBudget: int64(c.FetchBudget),
		NoAges:      !c.Watch && !c.JSON, // Only --watch and JSON show the ages.
		WithoutRead: c.WithoutRead,
	}}
}

// addVerdicts completes a round. What takes longer than wait stays unknown.
func (j *judge) addVerdicts(ctx context.Context, t *offsetTable, wait time.Duration) *round {
	if id := j.client.ClusterID(); j.prober == nil || id != j.clusterID {
		j.prober = monitor.NewProber(j.opts)
		j.clusterID = id
		j.hidden, j.searched = survey.Hidden{}, time.Time{}
	}
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	rd := &round{offsetTable: t, withoutRead: j.opts.WithoutRead}
	var others sync.WaitGroup
	others.Go(func() { j.findHidden(limited, t) })

	probed := j.prober.RoundOf(limited, t.samples())
	decided := make(map[lookup.Partition]bool, len(t.rows))
	for i, r := range t.rows {
		r.show(probed.Partitions[i])
		r.seemsHealthy = j.decided[r.Partition] && r.verdict.Due < j.opts.OverdueAfter/2
		decided[r.Partition] = j.decided[r.Partition] || r.verdict.State != overdue.Unknown
	}
	j.decided = decided
	findSuccessors(ctx, j.client, rowsWith(t.rows, func(r *partitionRow) bool { return r.verdict.Cause == overdue.CopyHangs }))
	others.Wait()
	rd.disks = disks{probed.Disks, t.downNodes()}
	rd.hidden = j.hidden
	return rd
}

func (j *judge) findHidden(ctx context.Context, t *offsetTable) {
	if time.Since(j.searched) < monitor.HiddenEvery {
		return
	}
	opts := survey.Options{Timeout: overdue.TimeFor(overdue.LookupRequests, t.latency(), sideTime)}
	found, err := survey.FindHidden(ctx, j.client, j.patterns, topicsOf(t.rows), opts)
	switch err = cmp.Or(err, ctx.Err()); {
	case err == nil:
		j.hidden, j.searched = found, time.Now()
	case j.searched.IsZero():
		j.hidden = survey.Hidden{Unlisted: errNotSearched}
	}
}

var errNotSearched = errors.New("the search for them has not finished")

// samples returns what the prober needs of a table.
func (t *offsetTable) samples() monitor.Samples {
	samples := monitor.Samples{Partitions: make([]monitor.Sample, len(t.rows)), Nodes: t.nodes, Began: t.began, Ended: t.ended}
	for i, r := range t.rows {
		samples.Partitions[i] = r.sample()
	}
	return samples
}

func (r *partitionRow) sample() monitor.Sample {
	s := monitor.Sample{Placement: r.Placement, Config: r.config, Latency: r.latency}
	s.Responds = r.cells[columnEnd].state == cellReturned
	start := r.cells[columnLocalLogStart]
	if offsets, ok := r.offsets(); ok && start.state == cellReturned {
		s.Offsets, s.LocalLogStart = &offsets, start.offset
	}
	return s
}

// show sets the fields that come with the verdict.
func (r *partitionRow) show(p *monitor.Partition) {
	r.verdict = p.Verdict()
	r.config = p.Config()
	r.oldest = p.Oldest
	r.logEnd = p.FrozenLogEnd()
	local, sized := p.LocalBytes()
	if !sized {
		return
	}
	r.localBytes = &local
	if pending, known := p.PendingBytes(); known {
		r.pendingBytes = &pending
	}
}

func (r *partitionRow) untiered() bool { return r.config.RemoteStorage == codec.RemoteStorageDisabled }

// tiered reports whether the partition is known to have remote storage. Without the config, only offsets can show that.
func (r *partitionRow) tiered() bool {
	hasOffset := r.cells[columnLatestTiered].nullable() != nil || r.cells[columnPendingUpload].nullable() != nil
	return r.config.RemoteStorage == codec.RemoteStorageEnabled || hasOffset && !r.untiered()
}

// is reports whether a partition that may be tiered is in a state.
func (r *partitionRow) is(state overdue.State) bool {
	return !r.untiered() && r.verdict.State == state
}

// needsAction reports whether the partition is overdue, or has the cause for that already.
func (r *partitionRow) needsAction() bool { return r.is(overdue.Overdue) || r.verdict.Cause != "" }

// awaitsVerdict reports whether a later round can give the partition the verdict that it lacks.
func (r *partitionRow) awaitsVerdict() bool {
	return r.is(overdue.Unknown) && r.verdict.Gap.Closes() && !r.lacksConfig() && !slices.ContainsFunc(r.cells[:], cell.hopeless)
}

// awaitsCause reports whether a later round can name a cause that is still missing. It leaves out the gaps that last until
// the cluster changes. On a large leader, some healthy partition is always unknown for a moment, so one that has had a verdict
// counts only if it is on its way to being overdue.
func (r *partitionRow) awaitsCause() bool {
	v := r.verdict
	soon := []overdue.Gap{overdue.NotProbed, overdue.NoBytes, overdue.NoTime, overdue.NoAge, overdue.BehindTransaction, overdue.NotWatched}
	return v.Sought || r.awaitsVerdict() && v.Cause == "" && slices.Contains(soon, v.Gap) && !r.seemsHealthy
}

// lacksConfig reports whether the pending records stay unknown because the topic's config may not be read.
func (r *partitionRow) lacksConfig() bool {
	return r.unknown() == overdue.ReasonNoConfig && r.config.RemoteStorage == codec.RemoteStorageUnknown
}

// finding is that of the verdict, with the reason for missing offsets.
func (r *partitionRow) finding() string {
	text := r.verdict.Finding()
	if !r.is(overdue.Unknown) || r.verdict.Cause != "" || r.verdict.Gap != overdue.NoOffsets {
		return text
	}
	if why := r.unknown(); why != "" {
		return why.Error()
	}
	for _, c := range r.cells {
		if problem := c.problem(); problem != "" {
			return text + " (" + problem + ")"
		}
	}
	return text
}

// latency returns how long the slowest leader has taken to return the ends of its partitions.
func (t *offsetTable) latency() (slowest time.Duration) {
	for _, r := range t.rows {
		slowest = max(slowest, r.latency)
	}
	return slowest
}

// tally counts the verdicts of the partitions that may be tiered, and returns their number too.
func (t *offsetTable) tally() (uploads overdue.Tally, partitions int) {
	for _, r := range t.rows {
		if !r.untiered() {
			uploads.Add(r.verdict)
			partitions++
		}
	}
	return uploads, partitions
}
