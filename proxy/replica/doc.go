// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package replica decides where a follower starts, and keeps a follower without leader epochs out of the ISR.
// It has no socket or goroutine of its own. This comment is the whole argument for its safety.
//
// S is the leader's log start, L its local start, and X the offset after its last upload.
//
// # What a follower does
//
// On OFFSET_MOVED_TO_TIERED_STORAGE it requests -4, or -6 with KIP-1023. It looks for the remote segment with
// the offset before the response, drops its log, and downloads that segment's leader epochs. Then it fetches
// from the segment's end. After any error it fetches at its old offset again, whatever became of its log.
//
// On OFFSET_OUT_OF_RANGE it reads its real log end, requests -1, and truncates if that is lower.
//
// # No ISR without epochs (watch.go, hold.go)
//
// A leader deletes the remote segments that are older than its first epoch. A follower loses its epochs if the
// download fails, and if it truncates below its first segment. Either way its log is empty, and its next Fetch
// has no LastFetchedEpoch and an offset above S. A leader adds a replica to the ISR only for a Fetch, so it is
// enough that the leader never gets this one:
//
//   - The request gets a leader epoch that no leader has. The leader neither counts it nor sends records.
//   - The response gets OFFSET_OUT_OF_RANGE, and the follower's next -1 gets 0. So it is rewound, and starts
//     like a new replica: from remote storage if L is above S, and else with a copy.
//
// That depends on the Fetch alone, so it holds after a restart. If tiergate stops halfway, the follower gets
// UNKNOWN_LEADER_EPOCH and sends the same Fetch again.
//
// A full log whose checkpoint of epochs was emptied sends the same Fetch. So a rewind needs a topic with remote
// storage, a replica that is not in the ISR, and proof that its log is empty: its log start is its offset, tiergate
// has just had it built, or its broker reports a local start at that offset. Without that proof the replica is left
// to Kafka, with a warning: at once if it has records or a lookup is denied, and after a minute if lookups fail.
//
// # Where a replica starts (rule.go, start.go, state.go)
//
// The mode requested serves -6 from a replica at ListOffsets versions 9 to 11, and the mode always also -4 from version 8 on.
//
// A follower gets X if Decide finds no harm in it, and otherwise the leader's own L. Decide checks one offset,
// but the follower starts at the end of whichever segment it finds. So its first Fetch after the build is checked
// too, and it is rewound if it began elsewhere.
//
// No leader epoch may begin at X. After an unclean election, the last remote segment can reach beyond X, with records
// that the partition has lost. A follower would start at the end of that segment, and so miss the new records below it.
//
// The topic's local retention must be shorter than its retention. Otherwise every disk is meant to keep every record, and
// turning remote storage off loses none. A follower that requests -6 itself is exempt, since Kafka gives it X too (config.go).
//
// Uploads must not be disabled. That is the first step in turning tiered storage off, after which a replica has only its
// local records.
//
// Every other replica must be empty, or reach at least to the start. If one that ends below it became leader, the new
// replica would be truncated, and lose its leader epochs.
//
// A condition that cannot be checked has failed.
//
// # The skipped records stay findable (metadata.go)
//
// A replica that has skipped finds its older records only through one partition of __remote_log_metadata. If that
// partition is lost and the replica then leads, it raises the log start to its own local start, and every other replica
// deletes its copy of the older records. With Kafka alone the replica would have had a copy itself. The leader's -5 proves
// nothing here, since the leader keeps it in memory. So that partition must have a leader, and an in-sync replica on
// another broker. It must also have two replicas, or the next disk that is replaced could have the same effect.
//
// If the topic does not exist, the cluster has another metadata manager, for which the operator must vouch.
//
// A follower can start at X only if it has just found the remote segment before it. A prepared replica gives no such
// evidence, and the leader's -5 outlives its segments. So tiergate prepare reads the topic before it writes a directory.
//
// # The next rebuild is safe too (exact.go, exact_aborted.go)
//
// Once a replica that has skipped leads, its start is L, and Kafka builds the next follower at the end of the remote
// segment that holds L-1. That may happen without tiergate, so the first skip has to check that offset too:
//
//   - For a start in the last remote segment, or at its end, that offset is X. So the conditions on X hold for every start:
//     no aborted transaction spans X, and no leader epoch begins there. Moving the start in front of the transaction
//     would protect this replica, but not the next.
//   - For an earlier start, it is the end of an earlier segment. A transaction that spans that end but not X has its
//     abort in remote storage, where the next follower finds it.
//
// One case remains. A replica whose segments end elsewhere may later upload one that covers both L-1 and X, which moves
// the next follower beyond X. tiergate replicas finds that follower if it begins inside an aborted transaction.
//
// # Followers get in sync
//
// A follower may not see the segment before X for a while, or ever. So it gets the same X at each retry, which
// also saves the lookups, and L once whenever its time is up. If it succeeds at L, it is rewound while its log is
// still empty, and tries X for the last time. With KIP-1023 it cannot start at L if that is S;
// it is rewound then, since a follower does not use KIP-1023 with a leader whose log ends at 0.
// The time at X is 10 s, and doubles up to 80 s while the follower fails at L too. The last try has 3 s.
//
// If nothing is uploaded and S is above 0, Kafka lets a follower with KIP-1023 wait for an upload. If the rule applies to
// its request, it starts at S instead.
//
// # Moving (move.go)
//
// A Mover chooses only among the replicas that the leader itself sends to remote storage, and changes only the offset that
// they get for -4. A download that Kafka would not make could lose records: if the machine loses power before the epochs are
// on the disk, the replica joins the ISR without them, and nothing may be watching by then. Until a build succeeds, the
// follower fetches at an offset that the leader refuses. So if tiergate leaves at any time, Kafka builds the replica at L.
//
// # Other partitions go on (pace.go, session.go)
//
// Builds and lookups hold up the whole fetcher thread. A build that would not fit into 1.5 s since the last Fetch is
// put off at its request for the start, when the follower has dropped nothing yet. Slow lookups are followed by a rest.
// After a burst of builds, the thread fetches for half as long. After a slow build that fails, the next one waits three
// times as long, and at most 5 minutes.
//
// The lookup for aborted transactions is a Fetch, which a consumer quota throttles by muting the connection (conn.go).
// If that lasts more than half a second, the connection is closed, since a new one is not muted. No replica then skips
// for ten times as long as the throttle, and at most for 10 minutes.
//
// # Two tiergates on one path
//
// The one that is nearer to the follower decides. Its lookups lack the replica's id, so the other does not serve them,
// and the other passes what is hidden already.
//
// Sources: AbstractFetcherThread, TierStateMachine, Partition.fetchRecords, UnifiedLog.truncateTo,
// RemoteLogManager.cleanupExpiredRemoteLogSegments.
package replica
