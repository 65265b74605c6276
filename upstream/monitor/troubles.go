// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"tiergate/internal/output"
	"tiergate/upstream/monitor/overdue"
)

// troubles are the troubles whose beginning is in the log, and whose end is not. Their values are replaced, never
// changed, because the monitor of the next configuration inherits them.
type troubles struct {
	// late are the partitions that were overdue when their state was last known.
	late map[identity]bool
	// recovered has the topics whose last late partition has recovered lately, with that time.
	recovered map[string]time.Time
	// logged is the number of overdue partitions in the last line that counted all of them.
	logged int
	// causes are those that were logged since a partition became late.
	causes map[overdue.Cause]bool
	// full are the log directories that were nearly full when their space was last known.
	full map[dirID]bool
	// nothing is true while the monitor has no partition.
	nothing bool
	// undecidedSince is the first of the successive rounds in which a partition had offsets but no verdict.
	// undecided is true once that has lasted for as long as a segment may be due.
	undecidedSince time.Time
	undecided      bool
}

type dirID struct {
	node int32
	path string
}

// logChanges logs one line when a trouble begins, and one when it ends. It is called after a round that has listed
// the partitions: without that list, nothing is known to have begun or ended.
func (t *troubles) logChanges(opts *Options, r, last *Round) {
	logger := opts.Logger
	before := t.late
	t.logOverdue(logger, r)
	t.noteRecoveries(r, before)
	t.logDisks(logger, r.LogDirs)

	nothing := r.nothing != nil
	switch {
	case errors.Is(r.nothing, errNoTieredTopic) && !t.nothing && len(last.Partitions) == 0:
		// If the last round had partitions, their loss is worth a warning.
		logger.Info(watchesNothing, "error", r.nothing)
	case nothing && !t.nothing:
		logger.Warn(watchesNothing, "error", r.nothing)
	case !nothing && t.nothing:
		logger.Info("the upload monitor watches partitions now", "partitions", len(r.Partitions))
	}
	t.nothing = nothing

	t.logUndecided(logger, r, opts.OverdueAfter)
}

// logOverdue logs the first and the last late partition, each doubling of their number, and each cause once.
// A late partition stays late while its state is unknown, so
// the restart of a leader during an outage does not look like the end of the outage.
func (t *troubles) logOverdue(logger *slog.Logger, r *Round) {
	before := t.late
	t.late = map[identity]bool{}
	var late []*Partition
	stillMonitored, catchingUp := false, 0
	for _, p := range r.Partitions {
		was := before[p.identity()]
		stillMonitored = stillMonitored || was
		switch state := p.verdict.State; {
		case state == overdue.Overdue:
			late = append(late, p)
			t.late[p.identity()] = true
		case state == overdue.Unknown && was && !p.lacksOnlyRead(r.configs[p.Topic]):
			t.late[p.identity()] = true
		case state == overdue.CatchingUp:
			catchingUp++
		}
	}
	slices.SortStableFunc(late, func(a, b *Partition) int { return cmp.Compare(b.verdict.Due, a.verdict.Due) })

	t.causes = maps.Clone(t.causes)
	switch {
	case len(late) > 0 && len(before) == 0:
		logger.Warn("uploads are overdue: run tiergate offsets --check for the causes and their repairs", lateFields(late)...)
		t.causes = map[overdue.Cause]bool{late[0].verdict.Cause: true}
		t.logged = len(late)
	case len(late) > 0 && len(late) >= 2*t.logged:
		logger.Warn("more partitions are overdue", "partitions", len(late))
		t.logged = len(late)
	case len(t.late) == 0 && stillMonitored:
		logger.Info("uploads are no longer overdue", "catching_up", catchingUp)
	case len(t.late) == 0 && len(before) > 0:
		logger.Info("the partitions that were overdue are no longer monitored")
	}
	for _, cause := range overdue.Causes() {
		if with := where(late, func(p *Partition) bool { return p.verdict.Cause == cause }); len(with) > 0 && !t.causes[cause] {
			logger.Warn("overdue uploads have a cause", lateFields(with)...)
			t.causes[cause] = true
		}
	}
}

// lacksOnlyRead reports whether an unknown partition shows no sign of trouble. It may stay unknown for good.
func (p *Partition) lacksOnlyRead(c topicConfig) bool {
	return p.verdict.Gap == overdue.NoRead && p.verdict.Evidence == overdue.Evidence{} && !p.mayHaveWaited(c)
}

// noteRecoveries finds the topics that are no longer late. The alerts carry the last overdue time on while a topic's series is
// absent, so the series must show a recovery for some scrapes, even if a partition is unknown.
func (t *troubles) noteRecoveries(r *Round, lateBefore map[identity]bool) {
	recovered := map[string]time.Time{}
	for topic, at := range t.recovered {
		if r.at.Sub(at) <= overdue.After {
			recovered[topic] = at
		}
	}
	for id := range lateBefore {
		recovered[id.topic] = r.at
	}
	for id := range t.late {
		delete(recovered, id.topic)
	}
	t.recovered = recovered
}

// lateFields describes overdue partitions by the first one.
func lateFields(late []*Partition) []any {
	first, v := late[0], late[0].verdict
	fields := []any{"partitions", len(late), "longest", v.Due.Round(time.Second).String(), "first", first.name(), "leader", first.Leader}
	if v.Cause != "" {
		fields = append(fields, "cause", string(v.Cause))
	}
	return append(fields, "finding", v.Finding(), "next_step", v.Cause.NextStep())
}

// logDisks logs each log directory that becomes nearly full. It takes some more free space to end that, or each rolled and
// deleted segment would be logged.
func (t *troubles) logDisks(logger *slog.Logger, dirs []LogDir) {
	full := map[dirID]bool{}
	maps.Copy(full, t.full)
	for _, d := range dirs {
		id := dirID{d.Node, d.Path}
		switch {
		case !full[id] && overdue.NearlyFull(d.UsableBytes, d.TotalBytes):
			logger.Warn("a broker's disk is nearly full", "node", d.Node, "dir", d.Path, "percent", int(overdue.Disk(d).Percent()), "left", output.Bytes(d.UsableBytes))
			full[id] = true
		case full[id] && !overdue.NearlyFull(d.UsableBytes/5*4, d.TotalBytes):
			logger.Info("a broker's disk is no longer nearly full", "node", d.Node, "dir", d.Path)
			delete(full, id)
		}
	}
	t.full = full
}

// logUndecided logs partitions for which the alerts on overdue uploads cannot fire although they have offsets.
func (t *troubles) logUndecided(logger *slog.Logger, r *Round, overdueAfter time.Duration) {
	unknown := where(r.Partitions, func(p *Partition) bool {
		// Some partition of a large cluster always waits for its next upload, and that doubt ends by itself.
		gap := p.verdict.Gap
		return p.Err == nil && p.verdict.State == overdue.Unknown && gap != overdue.NoAge && gap != overdue.BehindTransaction
	})
	switch {
	case len(unknown) > 0 && t.undecidedSince.IsZero():
		t.undecidedSince = r.at
	case len(unknown) > 0 && !t.undecided && r.at.Sub(t.undecidedSince) > overdueAfter:
		t.undecided = true
		first := mostTelling(unknown)
		logger.Warn("the upload monitor cannot tell whether some partitions are overdue",
			"first", first.name(), "cause", first.verdict.Finding())
	case len(unknown) == 0 && !t.undecided:
		t.undecidedSince = time.Time{}
	case len(unknown) == 0 && !slices.ContainsFunc(r.Partitions, (*Partition).faulty):
		t.undecidedSince, t.undecided = time.Time{}, false
		logger.Info("the upload monitor can tell again whether partitions are overdue")
	}
}
