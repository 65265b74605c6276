// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/shell"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

// namesListed bounds the topics that one line names.
const namesListed = 10

// advice returns the problems and what to do about them, or "".
func (r report) advice(size output.Size) string {
	lines := slices.Concat(r.problemsOfCluster(), r.lostUploads(), r.deletedSegments(), r.findings(), r.problemsOfNodes(), r.notices())
	if len(lines) == 0 {
		return ""
	}
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(size.Wrap(program.Printable(line)))
	}
	return text.String() + "\n" + stepsText(shell.WithLogin(r.login, r.steps()), size)
}

// findings returns a line for each replica that has a problem of its own.
func (r report) findings() (lines []string) {
	for _, one := range r.rows {
		if one.isProblem() && !one.sharesCause() && !one.isAboutRemoteLog() {
			lines = append(lines, fmt.Sprintf("PROBLEM: %s on node %d %s", name(one.of), one.Node, one.finding()))
		}
	}
	if skipped := r.countReads()[survey.ReadSkipped]; skipped > 0 && slices.ContainsFunc(r.rows, row.lacksMetadata) {
		flags := fmt.Sprint("--sample ", len(r.rows))
		if !r.read {
			flags = "--read " + flags
		}
		lines = append(lines, fmt.Sprintf("WARNING: %s outside the sample may lack metadata too. To read them all, add %s.",
			program.Count(skipped, "replica"), flags))
	}
	return lines
}

// isAboutRemoteLog reports whether the problem is that of the partition's remote log, which has a line of its own.
func (r row) isAboutRemoteLog() bool {
	return r.Reason == survey.SegmentsDeleted || r.Reason == survey.RemoteGap || r.Reason == survey.RemoteLogUnread
}

// sharesCause reports whether the problem is one of the broker, which its other replicas are likely to have too.
func (r row) sharesCause() bool {
	ofPartition := r.lacksMetadata() || r.isAboutRemoteLog()
	return (r.State == survey.Unknown || r.State == survey.Unreadable) && !ofPartition
}

// storageMayBeDown reports whether a read has failed at the storage on every broker that was read. Single reads can succeed
// during an outage, from a plug-in's cache.
func (r report) storageMayBeDown() bool {
	failed := map[int32]bool{}
	for _, one := range r.rows {
		if one.Read == survey.ReadOK || one.FailedAtStorage() {
			failed[one.Node] = failed[one.Node] || one.FailedAtStorage()
		}
	}
	return len(failed) > 0 && !slices.Contains(slices.Collect(maps.Values(failed)), false)
}

// problemsOfNodes returns a line for each node and cause.
func (r report) problemsOfNodes() (lines []string) {
	type group struct {
		node  int32
		state survey.State
		why   string
	}
	outage := r.storageMayBeDown()
	if outage {
		lines = append(lines, "PROBLEM: remote storage may be down or too slow, since reads have failed through every broker that was tried. "+
			"Check the object store first. If it works, check the bucket, credentials and keys of the plug-in.")
	}
	var groups []group
	members := map[group][]row{}
	for _, one := range r.rows {
		if !one.sharesCause() {
			continue
		}
		g := group{one.Node, one.State, one.why()}
		if outage && one.Reason == survey.RemoteReadFails {
			g.why = "The broker's log has the cause."
		}
		if members[g] == nil {
			groups = append(groups, g)
		}
		members[g] = append(members[g], one)
	}
	slices.SortStableFunc(groups, func(a, b group) int { return cmp.Compare(a.node, b.node) })
	for _, g := range groups {
		count := program.Count(len(members[g]), "replica")
		if g.state == survey.Unknown {
			lines = append(lines, fmt.Sprintf("PROBLEM: unknown state of %s on node %d: %s", count, g.node, g.why))
			continue
		}
		first := members[g][0]
		lines = append(lines, fmt.Sprintf("PROBLEM: node %d cannot read remote storage for %s, such as %s at %s. %s",
			g.node, count, name(first.of), sentence(first.Err), g.why))
	}
	return lines
}

func name(p *survey.Partition) string {
	return lookup.Partition{Topic: p.Topic, Index: p.Partition}.String()
}

// uncheckedTransactions returns a warning if the transactions of some replicas could not be compared.
func (r report) uncheckedTransactions() []string {
	unchecked := slices.DeleteFunc(slices.Clone(r.rows), func(one row) bool { return one.TransactionsErr == nil })
	if len(unchecked) == 0 {
		return nil
	}
	first := unchecked[0]
	cause := sentence(first.TransactionsErr)
	if errors.Is(first.TransactionsErr, kerr.TopicAuthorizationFailed) {
		cause = "that needs READ on the topic"
	}
	return []string{fmt.Sprintf("WARNING: the transactions of %s could not be checked, such as %s on node %d: %s.",
		program.Count(len(unchecked), "replica"), name(first.of), first.Node, cause)}
}

// notices are the problems and warnings that are not about one replica.
func (r report) notices() []string {
	lines := slices.Concat(r.leaderless(), r.unverified(), r.uncheckedTransactions(), r.uncheckedRemoteLogs(), r.inconclusiveProbes())
	if topics := r.hidden.Topics; len(topics) > 0 {
		names := strings.Join(topics[:min(len(topics), namesListed)], ", ")
		if len(topics) > namesListed {
			names += fmt.Sprintf(" and %d more", len(topics)-namesListed)
		}
		lines = append(lines, fmt.Sprintf("PROBLEM: this user may not describe %s: %s. Grant DESCRIBE and DESCRIBE_CONFIGS on them, or choose topics with --topic.",
			program.Count(len(topics), "topic"), names))
	}
	if err := r.hidden.Unlisted; err != nil {
		lines = append(lines, fmt.Sprintf("PROBLEM: this user may not describe all topics, and could not list the others (%s). "+
			"To find them, grant DESCRIBE on the cluster, or choose topics with --topic.", sentence(err)))
	}
	for _, warning := range r.warnings {
		lines = append(lines, "WARNING: "+warning)
	}
	return lines
}

// sentence returns an error without the full stop of Kafka's texts.
func sentence(err error) string { return strings.TrimSuffix(err.Error(), ".") }

// why explains an unknown or unreadable replica. It is the same for all with one cause.
func (r row) why() string {
	switch {
	case r.Reason == survey.MetadataOffline:
		return "The partition of " + codec.RemoteLogMetadata + " that describes the remote segments has no leader. " +
			"Start a broker that still has that partition on its disk."
	case r.State == survey.Unreadable:
		return "As leader, that broker would not deliver those records. The broker's log has the cause. " +
			"Compare the bucket, credentials and keys of its plug-in with those of the other brokers."
	case r.Reason == survey.Offline:
		return "offline, although the broker runs: a log directory has failed. Replace that disk, and restart the broker."
	case r.Reason == survey.NoConfig:
		return "leader epochs are missing, which is damage only with remote storage, " +
			"and the topic's config could not be read (" + sentence(r.Err) + "). That needs DESCRIBE_CONFIGS."
	case r.Reason == survey.NotRead && errors.Is(r.Err, kerr.TopicAuthorizationFailed):
		return "--read needs READ on the topic."
	case r.Reason == survey.NotRead && errors.Is(r.Err, kerr.ReplicaNotAvailable):
		return "remote storage was not read: " + sentence(errors.Unwrap(r.Err)) + ". " +
			"After its start, a broker can need five minutes before it reads remote storage. Wait, and run this command again."
	case r.Reason == survey.NotRead && errors.Is(r.Err, kerr.UnknownServerError):
		return "remote storage was not read: " + sentence(errors.Unwrap(r.Err)) + ". " +
			"The broker may still be loading the metadata of its remote segments. Wait, and run this command again. " +
			"If the broker has been running for five minutes, its log has the cause."
	case r.Reason == survey.NotRead:
		return "remote storage was not read: " + sentence(errors.Unwrap(r.Err)) + ". " +
			"Run this command again, with a longer --timeout if necessary."
	case r.Err != nil:
		return sentence(r.Err) + ". Check that broker, and run this command again."
	case r.Reason == survey.NoLeader:
		return "no leader returned a log start to compare with. Run this command again when the leader responds."
	case r.mayHaveLeftover():
		return "a finding could not be confirmed. Run this command again, with a longer --timeout if necessary. " +
			"If that changes nothing, do the restarts below."
	}
	return "a finding could not be confirmed. Run this command again, with a longer --timeout if necessary."
}

// finding describes a replica that has a problem of its own.
func (r row) finding() string {
	switch {
	case r.lacksMetadata():
		return r.missingMetadata()
	case r.isStale():
		return r.staleRemoteEnd()
	case r.Reason == survey.OlderHistory:
		return r.olderHistory()
	case r.Reason == survey.StuckTransaction:
		return r.stuckTransaction()
	case r.Reason == survey.HangingTransaction:
		return fmt.Sprintf("is inconsistent: a transaction is open from offset %d on, although its coordinator has completed it. "+
			"No replica has its marker, so read_committed consumers stop at that offset, and so do uploads.", r.Transaction)
	case r.Reason == survey.UnendedTransaction:
		return fmt.Sprintf("is inconsistent: these transactions have no marker, as after a restore: %v. "+
			"read_committed consumers get their records, also if they were aborted. Kafka no longer knows how they ended. "+
			"Find that out from the application, and see \"A transaction without an end\" in docs/after-recovery.md.", r.Err)
	case r.Reason == survey.DeliversAborted:
		return r.abortedRecords()
	}
	return r.damage()
}

func (r row) missingMetadata() string {
	text := fmt.Sprintf("is unreadable: its local log starts at %d, and its broker finds no metadata for the remote segments below. "+
		"The bucket is not the cause: %s has lost records, as it does when the disk with its only replica is replaced. "+
		"If this replica leads, the older records can be deleted on every replica.", r.LocalStart, codec.RemoteLogMetadata)
	if _, ok := r.of.Repair(); !ok {
		text += " It cannot be rebuilt, since the other replicas are not in sync or do not have all records on disk. " +
			"If the leader still delivers the records, copy them to another topic now, before any restart or election."
	}
	return text
}

func (r row) stuckTransaction() string {
	text := fmt.Sprintf("is inconsistent: its last stable offset is stuck at %d, at a transaction that is not open on another replica. "+
		"A truncation has probably removed the marker of that transaction. "+
		"While this replica leads, read_committed consumers stop at that offset, and so do uploads.", r.Transaction)
	if _, ok := r.of.Repair(); !ok {
		text += " No intact replica is in sync, so do not remove it yet. Run this command again when one is."
	}
	return text
}

func (r row) abortedRecords() string {
	text := fmt.Sprintf("is inconsistent: it was built at offset %d, inside a transaction that began at %d and was aborted. "+
		"While this replica leads, read_committed consumers get the aborted records.", r.LocalStart, r.Transaction)
	if _, ok := r.of.Demotion(); !ok {
		text += " No intact replica is in sync. Run this command again when one is."
	}
	return text
}

// damage describes a damaged or suspect replica.
func (r row) damage() string {
	what := fmt.Sprintf("it lacks the leader epochs from its log start %d on", r.LogStart)
	if r.Reason == survey.StartAboveLeader {
		what = fmt.Sprintf("its log start %d is above the leader's %d", r.LogStart, r.of.Replica(r.of.Leader).LogStart)
	}
	if r.State == survey.Suspect {
		if r.Err != nil {
			what += ", and a lookup of the cause failed (" + sentence(r.Err) + ")"
		}
		return "is suspect: " + what + ". If it leads, the log start rises to its own, and the records below are deleted. " +
			"That is normal for a minute after a leader change, and if retention had deleted them there before remote storage was enabled. " +
			"To keep those records, remove the replica by a reassignment, and add it again. To give them up, run kafka-delete-records.sh."
	}
	harm := "As leader it would delete remote data."
	if r.Node == r.of.Leader {
		harm = "It is the leader, and may have deleted remote data already."
	}
	if r.lacksSegments() {
		harm += " Its repair is printed once the log start has moved past the lost offsets."
	} else if _, ok := r.of.Repair(); !ok {
		harm += " No intact replica is in sync, so do not remove it yet. Copy the partition's objects in remote storage, " +
			"start or add another replica, and run this command again when that one is in sync."
	}
	return "is damaged: " + what + ". " + harm
}
