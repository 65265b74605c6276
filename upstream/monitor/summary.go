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

	"tiergate/internal/output"
	"tiergate/upstream/monitor/overdue"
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

// Summary returns the summary of the last round, with a doubt if that round is missing or too old.
func (m *Monitor) Summary() Summary {
	if m == nil {
		return Summary{}
	}
	s := m.Last().digest.summary
	s.Doubts = slices.Clone(s.Doubts) // Other callers share the digest.
	longestRound := max(m.opts.Interval, minRoundTime) + attemptsTime + transactionsTime + 2*agesTime + surveyTime
	age := m.opts.Now().Sub(s.At)
	if s.At.IsZero() {
		s.Doubts = append(s.Doubts, "the upload monitor has not finished its first round")
	} else if age > 3*longestRound {
		s.Doubts = append(s.Doubts, "the upload monitor has not finished a round for "+output.Duration(age))
	}
	return s
}

func (r *Round) summary() Summary {
	s := Summary{At: r.at, SizesDenied: r.sizesDenied}
	var unread, uninformed, undecided, kept []*Partition
	for _, p := range r.Partitions {
		verdict := p.Verdict()
		s.Uploads.Add(verdict)
		switch {
		case errors.Is(p.Err, errNoConfig), errors.Is(p.Err, overdue.ReasonNoConfig), errors.Is(p.Err, errUploadsNotRead):
			uninformed = append(uninformed, p) // tiergate lacks something, and the cluster may be healthy.
		case p.faulty():
			unread = append(unread, p)
		case verdict.State == overdue.Unknown:
			undecided = append(undecided, p)
		}
		if p.Err == nil && p.retentionOverdue(r.configs[p.Topic]).number > keptAfter.Seconds() {
			kept = append(kept, p)
		}
	}
	if len(unread) > 0 {
		s.Problems = append(s.Problems, withoutProgress(unread))
	}
	if len(uninformed) > 0 {
		s.Doubts = append(s.Doubts, withoutProgress(uninformed))
	}
	if errors.Is(r.nothing, errNoTieredTopic) {
		s.Doubts = append(s.Doubts, watchesNothing+": "+r.nothing.Error())
	}
	full := slices.DeleteFunc(slices.Clone(r.Disks.Known), func(d overdue.Disk) bool { return !overdue.NearlyFull(d.UsableBytes, d.TotalBytes) })
	if len(full) > 0 {
		s.Problems = append(s.Problems, fullDisks(full))
	}
	s.Problems = append(s.Problems, r.problems()...)
	if len(kept) > 0 {
		s.Problems = append(s.Problems, fmt.Sprintf("uploaded segments of %s stay on the disk beyond local.retention.ms: "+
			"look for timestamps in the future", some(kept)))
	}
	if len(undecided) > 0 {
		first := mostTelling(undecided)
		s.Doubts = append(s.Doubts, fmt.Sprintf("%s: %s: %s", overdue.Doubt(len(undecided)), first.name(), first.verdict.Finding()))
	}
	if r.singleReplica {
		s.Doubts = append(s.Doubts, "the topic __remote_log_metadata has a single replica: if that disk is lost, brokers cannot find the uploaded segments")
	}
	return s
}

// mostTelling returns an unknown partition that has a cause, or else one that names a budget, or else the first.
func mostTelling(unknown []*Partition) *Partition {
	withCause := where(unknown, func(p *Partition) bool { return p.verdict.Cause != "" })
	overBudget := where(unknown, func(p *Partition) bool { return p.verdict.Gap.IsBudget() })
	return slices.Concat(withCause, overBudget, unknown[:1])[0]
}

// withoutProgress explains partitions by the error of the first one.
func withoutProgress(partitions []*Partition) string {
	return fmt.Sprintf("%s: %s: %v", overdue.Doubt(len(partitions)), partitions[0].name(), partitions[0].Err)
}

// some names the first of the partitions, and counts the others.
func some(partitions []*Partition) string {
	if len(partitions) == 1 {
		return partitions[0].name()
	}
	return fmt.Sprintf("%s and %s more", partitions[0].name(), output.Grouped(len(partitions)-1))
}

func (f findings) problems() (list []string) {
	switch {
	case f.nothing != nil && !errors.Is(f.nothing, errNoTieredTopic):
		list = append(list, watchesNothing+": "+f.nothing.Error())
	case len(f.unmatched) > 0:
		list = append(list, selectsNothing(f.unmatched).Error())
	}
	if f.overLimit > 0 {
		list = append(list, fmt.Sprintf("the upload monitor leaves out %s of the partitions: "+
			"raise monitor.max_partitions, or set monitor.series: topic", output.Grouped(f.overLimit)))
	}
	return list
}

// fullestFirst returns the disks that have a size.
func fullestFirst(dirs []LogDir) (disks []overdue.Disk) {
	for _, d := range dirs {
		if d.TotalBytes > 0 {
			disks = append(disks, overdue.Disk(d))
		}
	}
	slices.SortStableFunc(disks, func(a, b overdue.Disk) int { return cmp.Compare(b.Percent(), a.Percent()) })
	return disks
}

func fullDisks(full []overdue.Disk) string {
	text := fmt.Sprintf("a disk of node %d is %d %% full, with %s left", full[0].Node, int(full[0].Percent()), output.Bytes(full[0].UsableBytes))
	if len(full) > 1 {
		text += fmt.Sprintf("; %d log directories are nearly full", len(full))
	}
	return text
}

func selectsNothing(entries []string) error {
	quoted := make([]string, len(entries))
	for i, entry := range entries {
		quoted[i] = fmt.Sprintf("%q", entry)
	}
	return fmt.Errorf("no topic with remote storage matches %s of monitor.topics", strings.Join(quoted, ", "))
}

const watchesNothing = "the upload monitor watches nothing"

// errNoTieredTopic is no fault: a cluster need not have tiered topics, and the monitor may be on by default.
var errNoTieredTopic = errors.New("it sees no topic with remote.storage.enable=true; either there is none, or the service client lacks DESCRIBE on them")
