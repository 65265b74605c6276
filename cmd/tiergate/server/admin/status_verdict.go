// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/gateway"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/proxy/replica"
	"tiergate/upstream/monitor/overdue"
)

// expiresWithin is how long before its expiry a certificate appears at the top of the page, as in the alert
// TiergateCertificateExpires.
const expiresWithin = 14 * 24 * time.Hour

// monitors is what the upload monitors of all clusters say. Each line begins with its cluster's name, if it has one.
type monitors struct {
	overdue, problems, doubts []string
	// notes are about uploads that are neither in trouble nor verified to be on time.
	notes       []string
	onTime      int
	sizesDenied bool
	// oldest is the earliest time of the monitors' last rounds, without those that could read nothing. It may be zero.
	oldest time.Time
}

func monitorsOf(all []*clusters.Cluster) (m monitors) {
	for _, one := range all {
		if one.Monitor == nil {
			m.notes = append(m.notes, ofCluster(one, "uploads are not checked, because the upload monitor is off")...)
			continue
		}
		s := one.Monitor.Summary()
		if line := s.Uploads.Trouble(); line != "" {
			m.overdue = append(m.overdue, ofCluster(one, line)...)
		}
		m.problems = append(m.problems, ofCluster(one, s.Problems...)...)
		m.doubts = append(m.doubts, ofCluster(one, s.Doubts...)...)
		m.notes = append(m.notes, ofCluster(one, unverified(&s.Uploads)...)...)
		m.onTime += s.Uploads.Count(overdue.OnTime)
		m.sizesDenied = m.sizesDenied || s.SizesDenied
		measured := slices.ContainsFunc(overdue.States(), func(state overdue.State) bool {
			return state != overdue.Unknown && s.Uploads.Count(state) > 0
		})
		if measured && (m.oldest.IsZero() || s.At.Before(m.oldest)) {
			m.oldest = s.At
		}
	}
	return m
}

// unverified returns a line for each state that is no trouble, but is not on time either.
func unverified(of *overdue.Tally) (lines []string) {
	if n := of.Count(overdue.CatchingUp); n > 0 {
		lines = append(lines, fmt.Sprintf("the uploads of %s are catching up: %s", partitionsText(n), overdue.Verdict{State: overdue.CatchingUp}.Finding()))
	}
	if n := of.Count(overdue.Delayed); n > 0 {
		lines = append(lines, fmt.Sprintf("the uploads of %s are delayed by remote.copy.lag.ms or remote.copy.lag.bytes", partitionsText(n)))
	}
	if n := of.Count(overdue.Unverified); n > 0 {
		lines = append(lines, fmt.Sprintf("the uploads of %s are unverified: %s", partitionsText(n), overdue.Unnoticed))
	}
	return lines
}

func ofCluster(of *clusters.Cluster, lines ...string) []string {
	if of.Name == "" {
		return lines
	}
	named := make([]string, len(lines))
	for i, line := range lines {
		named[i] = fmt.Sprintf("cluster %q: %s", of.Name, line)
	}
	return named
}

// calm says what a page without problems has checked of the uploads.
func (m monitors) calm() string {
	switch {
	case m.onTime > 0:
		return fmt.Sprintf("The uploads of %s are on time.", partitionsText(m.onTime))
	case len(m.notes) > 0:
		return ""
	}
	return "Uploads are disabled for all monitored partitions."
}

// noDisks says why no disk is known.
func (m monitors) noDisks() string {
	if m.sizesDenied {
		return "The upload monitor needs DESCRIBE on the cluster to read the disks."
	}
	return "No broker has reported its space."
}

func missingBrokers(all []*clusters.Cluster) (list []string) {
	for _, one := range all {
		for _, m := range one.Brokers.Missing() {
			list = append(list, fmt.Sprintf("node %d (%s) is missing from the broker list since %s: it is down or was removed",
				m.NodeID, m.Address(), m.Since.UTC().Format(time.DateTime)))
		}
	}
	return list
}

func lentACLs(all []*clusters.Cluster) (list []string) {
	for _, one := range all {
		if problem := one.Guard.Problem(); problem != "" {
			list = append(list, ofCluster(one, problem)...)
		}
	}
	return list
}

func heldBack(all []replica.Status) []string {
	held := slices.DeleteFunc(slices.Clone(all), func(r replica.Status) bool { return !r.Reason.HeldBack() })
	if len(held) == 0 {
		return nil
	}
	return []string{program.Count(len(held), "replica") + " held back from the ISR: the first table has the reason"}
}

// ownProblems are those of the process itself.
func ownProblems(of gateway.Snapshot, process gateway.Process) (list []string) {
	if gap := of.LogGap; gap.Lines > 0 {
		lines := program.Count(int(gap.Lines), "line") //nolint:gosec // a count
		list = append(list, fmt.Sprintf("the log lacks %s since %s: %s",
			lines, gap.Since.UTC().Format(time.DateTime), cmp.Or(errorText(of.LogErr), "its reader is too slow")))
	}
	if process.Error != "" {
		list = append(list, "the last reload or upgrade failed, and the previous state stays in use: "+process.Error)
	}
	return list
}

// unprobed returns a caution if there is no current probe of the brokers. at is the time of that probe, or zero.
func unprobed(at time.Time) []string {
	if !at.IsZero() {
		return nil
	}
	return []string{"the state of the brokers is unknown, because not all of them have responded yet"}
}

// expiring leaves out short-lived certificates until their renewal is late. cert-manager renews them with a third of
// their life left.
func expiring(lives []certs.Life, now time.Time) (list []string) {
	for _, l := range lives {
		if left := l.NotAfter.Sub(now); left > 0 && left < min(expiresWithin, l.NotAfter.Sub(l.NotBefore)/4) {
			list = append(list, fmt.Sprintf("the certificate in %s of %s expires in %s", l.Key, l.For, output.Duration(left)))
		}
	}
	return list
}
