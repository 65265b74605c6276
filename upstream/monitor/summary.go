// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiergate/internal/number"
	"tiergate/internal/overdue"
)

// keptAfter is how long uploaded segments may outlive the local retention, as in the alert
// TiergateLocalRetentionOverdue.
const keptAfter = 30 * time.Minute

// Summary says in words what a monitor has found out.
type Summary struct {
	// At is when the last round began. It is zero before the first round has ended.
	At time.Time
	// Uploads counts the monitored partitions.
	Uploads overdue.Tally
	// Problems are what is wrong besides overdue uploads. Doubts are what is unknown without being a fault.
	Problems, Doubts []string
	// SizesDenied is true if a broker has denied DescribeLogDirs.
	SizesDenied bool
}

// findings are what a round has learned about the monitor's own work.
type findings struct {
	at time.Time
	// nothing is why there is no partition, or nil.
	nothing error
	// unmatched are the entries of monitor.topics that select no topic.
	unmatched   []string
	overLimit   int
	readDenied  bool
	sizesDenied bool
}

// Summary returns the summary of the last round.
func (m *Monitor) Summary() Summary {
	if m == nil {
		return Summary{}
	}
	m.mu.Lock()
	partitions, configs, found := m.partitions, m.configs, m.findings
	m.mu.Unlock()

	s := Summary{At: found.at, SizesDenied: found.sizesDenied}
	var unread, undecided, kept []*Partition
	for _, p := range partitions {
		verdict := p.Verdict()
		s.Uploads.Add(verdict)
		switch {
		case p.faulty():
			unread = append(unread, p)
		case verdict.State() == overdue.Unknown:
			undecided = append(undecided, p)
		}
		if p.Err == nil && p.retentionOverdue(configs[p.Topic]).number > keptAfter.Seconds() {
			kept = append(kept, p)
		}
	}
	if len(unread) > 0 {
		s.Problems = append(s.Problems, fmt.Sprintf("%s: %s: %v", overdue.Doubt(len(unread)), unread[0].name(), unread[0].Err))
	}
	s.Problems = append(s.Problems, found.problems()...)
	if len(kept) > 0 {
		s.Problems = append(s.Problems, fmt.Sprintf("uploaded segments of %s stay on the disk beyond local.retention.ms: "+
			"look for timestamps in the future", some(kept)))
	}
	if len(undecided) > 0 {
		s.Doubts = append(s.Doubts, overdue.Doubt(len(undecided))+": "+found.whyUndecided(configs[undecided[0].Topic]))
	}
	longestRound := max(m.opts.Interval, minRoundTime) + surveyTime
	age := m.opts.Now().Sub(s.At)
	if s.At.IsZero() {
		s.Doubts = append(s.Doubts, "the upload monitor has not finished its first round")
	} else if age > 3*longestRound {
		s.Doubts = append(s.Doubts, "the upload monitor has not finished a round for "+number.Duration(age))
	}
	return s
}

// some names the first of the partitions, and counts the others.
func some(partitions []*Partition) string {
	if len(partitions) == 1 {
		return partitions[0].name()
	}
	return fmt.Sprintf("%s and %s more", partitions[0].name(), number.Grouped(len(partitions)-1))
}

func (f findings) problems() (list []string) {
	switch {
	case f.nothing != nil:
		list = append(list, "the upload monitor watches nothing: "+f.nothing.Error())
	case len(f.unmatched) > 0:
		list = append(list, selectsNothing(f.unmatched).Error())
	}
	if f.overLimit > 0 {
		list = append(list, fmt.Sprintf("the upload monitor leaves out %s of the partitions: "+
			"raise monitor.max_partitions, or set monitor.series: topic", number.Grouped(f.overLimit)))
	}
	return list
}

// whyUndecided explains a partition that has offsets, but no verdict. config is that of its topic.
func (f findings) whyUndecided(config topicConfig) string {
	switch {
	case config.segmentMs == 0:
		return "a topic's config could not be read, which needs DESCRIBE_CONFIGS"
	case f.readDenied:
		return "grant READ on the topics to the service client"
	}
	return "the monitor has not probed all leaders' segments yet"
}

func selectsNothing(entries []string) error {
	quoted := make([]string, len(entries))
	for i, entry := range entries {
		quoted[i] = fmt.Sprintf("%q", entry)
	}
	return fmt.Errorf("no topic with remote storage matches %s of monitor.topics", strings.Join(quoted, ", "))
}

// whyNothing explains a round without partitions. fault is why the round could not list them, or nil.
func (m *Monitor) whyNothing(fault error) error {
	switch {
	case fault != nil:
		return fault
	case len(m.unselected) > 0:
		return selectsNothing(m.unselected)
	case len(m.topics) > 0:
		return errors.New("its topics were deleted, or cannot be described")
	case len(m.opts.ExcludeTopics) > 0:
		return errors.New("it sees no topic with remote.storage.enable=true besides those of monitor.exclude_topics")
	}
	return errors.New("it sees no topic with remote.storage.enable=true")
}

// troubles are the troubles whose beginning is in the log, and whose end is not. Their values are replaced, never
// changed, because the monitor of the next configuration inherits them.
type troubles struct {
	// late are the partitions that were overdue when their state was last known.
	late map[identity]bool
	// nothing is true while the monitor has no partition.
	nothing bool
	// undecidedSince is the first of the successive rounds in which a partition had offsets but no overdue time.
	// undecided is true once that has lasted for overdue.After.
	undecidedSince time.Time
	undecided      bool
}

// logTroubles logs one line when a trouble begins, and one when it ends. It is called after a round that has listed
// the partitions: without that list, nothing is known to have begun or ended.
func (m *Monitor) logTroubles(all []*Partition, found findings) {
	t := m.troubles // only this goroutine writes it
	t.late = m.logOverdue(all, t.late)

	nothing := found.nothing != nil
	switch {
	case nothing && !t.nothing:
		m.opts.Logger.Warn("the upload monitor watches nothing", "error", found.nothing)
	case !nothing && t.nothing:
		m.opts.Logger.Info("the upload monitor watches partitions now", "partitions", len(all))
	}
	t.nothing = nothing

	m.logUndecided(all, found, &t)
	m.mu.Lock()
	m.troubles = t
	m.mu.Unlock()
}

// logOverdue returns the partitions that are late now. A late partition stays late while its state is unknown, so the
// restart of a leader during an outage does not look like the end of the outage.
func (m *Monitor) logOverdue(all []*Partition, before map[identity]bool) (late map[identity]bool) {
	late = map[identity]bool{}
	stillMonitored := false
	for _, p := range all {
		stillMonitored = stillMonitored || before[p.identity()]
		state := p.Verdict().State()
		stillLate := state == overdue.Unknown && before[p.identity()]
		if state == overdue.Overdue || stillLate {
			late[p.identity()] = true
		}
	}
	switch {
	case len(late) > 0 && len(before) == 0:
		worst := slices.MaxFunc(all, func(a, b *Partition) int { return cmp.Compare(a.Verdict().By(), b.Verdict().By()) })
		m.opts.Logger.Warn("uploads are overdue: look for errors of RemoteLogManager in the leader's log",
			"partitions", len(late), "longest", worst.Verdict().By().Round(time.Second).String(), "first", worst.name(), "leader", worst.Leader)
	case len(late) == 0 && stillMonitored:
		m.opts.Logger.Info("uploads are no longer overdue")
	case len(late) == 0 && len(before) > 0:
		m.opts.Logger.Info("the partitions that were overdue are no longer monitored")
	}
	return late
}

// logUndecided logs partitions for which the alerts on overdue uploads cannot fire although they have offsets.
func (m *Monitor) logUndecided(all []*Partition, found findings, t *troubles) {
	first := slices.IndexFunc(all, func(p *Partition) bool { return p.Err == nil && !p.overdue.known })
	switch {
	case first >= 0 && t.undecidedSince.IsZero():
		t.undecidedSince = found.at
	case first >= 0 && !t.undecided && found.at.Sub(t.undecidedSince) > overdue.After:
		t.undecided = true
		m.opts.Logger.Warn("the upload monitor cannot tell whether some partitions are overdue",
			"first", all[first].name(), "cause", found.whyUndecided(m.configs[all[first].Topic]))
	case first < 0 && !t.undecided:
		t.undecidedSince = time.Time{}
	case first < 0 && !slices.ContainsFunc(all, (*Partition).faulty):
		t.undecidedSince, t.undecided = time.Time{}, false
		m.opts.Logger.Info("the upload monitor can tell again whether partitions are overdue")
	}
}
