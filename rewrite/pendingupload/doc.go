// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package pendingupload serves ListOffsets with timestamp -6 (the earliest pending upload offset, KIP-1023) in
// front of brokers of Kafka 3.9 to 4.1. It derives the result from lookups, which are requests that those brokers
// do support. The package has no socket, goroutine or clock: the caller passes in the broker's responses, and gets
// back the requests to send.
//
// In this text, a timestamp such as -5 also stands for the lookup with that timestamp and for its result. The
// result "none" is offset -1 without an error. A "native" broker is one that serves -6 itself (Kafka 4.2 and
// later).
//
// # One exchange
//
//	r, err := ParseRequest(frame)
//	m, err := New(r, 10, TwoFirst)
//	for m.State() != Done {
//		send what m.Ready() gives, in order, until it gives nothing
//		AwaitResponses:  m.Step(next response), one per lookup, in the order of the lookups
//		AwaitRemoteStorage: m.SetRemoteStorage(...), once the topics in m.Topics() are known
//		AwaitUploaded: m.Take(...), once the partitions in m.Wanted() are known
//	}
//	m.Response()
//
// Ready may be called at any time, and returns no lookup if there is nothing to send. If Step returns an error, the
// machine is unusable and the session must close, because later responses on that broker connection can no longer
// be matched to their requests.
//
// # Memory and time
//
// A request may name a million partitions, so a machine keeps little for each partition. It holds:
//
//	after New      12 bytes for each partition that requests -6, and a copy of the client's
//	               frame (17 bytes or more for each) until Ready has given it as a lookup
//	after a Step   12 bytes more after two lookups, 24 after four, and a copy of the
//	               response to the client's own request (27 bytes or more for each)
//	when Done      the response
//
// For each topic, the machine also keeps the name and 29 to 35 bytes. A lookup is built only when Ready is called.
// It takes 17 bytes for each partition, or up to 52 in an epoch round of more than 8192 partitions. Size returns
// the current total. Apart from that one copy, the machine keeps nothing of a broker's response, even if the
// response repeats partitions or names some that were not requested. A Request takes 4 bytes for each partition
// that requests -5 or below. Partitions that are not in index order cost 20 bytes each while New sorts them.
//
// If a response names the partitions in the order of the lookup, the machine finds them without a search. A request
// that is already in order is not sorted. On a busy 2 GHz core, with many partitions in each topic, New takes 80 ns
// for each partition, a lookup 30 ns, and a Step 50 to 200 ns (the last Step writes the response). With one
// partition in each topic, the cost is up to five times as high. So a request of 100,000 partitions is worth moving
// to another goroutine, which is safe because machines share nothing. BenchmarkMachine measures these times.
//
// # The lookups
//
// Four requests go out at once, in this order:
//
//	-4  earliest local offset    the partitions that requested -6
//	-2  log start offset         the same
//	-5  highest remote offset    the client's own request, -6 replaced by -5 in place
//	-1  last fetchable offset    the partitions that requested -6
//
// The response to the third request becomes the response to the client. It is patched in place, so all other
// partitions, unknown tags, the order and duplicates stay as the broker sent them. Next, if a result depends on a
// topic's remote.storage.enable, the machine waits for that status. Last, if the leader epoch of a result is still
// unknown, the machine searches for it with rounds of OffsetForLeaderEpoch (see epochs.go).
//
// Each lookup has the client's id, replica id, isolation level and leader epoch, so that the broker applies the
// client's ACLs and quotas. The response has the longest throttle time of the lookups.
//
// # Two lookups first
//
// If -5 returns an offset, then -5 and -1 decide the result without the log start in two cases:
//
//   - The offset is the last one that the client may read. The result is none.
//   - The offset is in the leader's own epoch, which -1 returns. The result is the next offset, in that epoch.
//
// The second case is safe because the log start cannot be above the offset. When the leader was elected, the log
// start was not above the first offset of its epoch. Each time the leader raises the log start, it also truncates
// its leader epoch cache there. So once the log start is above the uploaded offset, -5 returns no epoch.
//
// With the plan TwoFirst, these two lookups go out first, which halves the cost for the broker. The machine then
// waits for the remote storage statuses, and sends all four lookups (-5 again too) for the partitions that are
// still undecided.
//
// The epoch of an earlier leader proves nothing. A replica that is rebuilt from remote storage takes over epochs
// from below its log start, and it may become leader before it has checked how far remote storage reaches
// (TierStateMachine.buildRemoteLogAuxState). The argument does not hold for followers either. Followers serve
// requests with the debugging replica id -2, so such requests always get all four lookups.
//
// One lookup is never enough. The result of -5 is the same whether or not a readable record follows it, and one
// request cannot name a partition twice. An end offset from an earlier request may belong to a topic that has since
// been deleted and created again. OffsetForLeaderEpoch does not help, because it returns the log end, not the end
// of what the client may read.
//
// # The rules
//
//  1. If any lookup returns an error code, that error is the result. A partition that is missing from a response
//     gets UNKNOWN_SERVER_ERROR.
//  2. If nothing is uploaded (-5 is negative), the result is the log start, provided that remote storage is on for
//     the topic, the local log starts at the log start, and there is a record to read. Otherwise the result is
//     none. If only the topic's status is missing to decide that, the result is an error: OFFSET_NOT_AVAILABLE if a
//     retry may help, and otherwise UNKNOWN_SERVER_ERROR.
//  3. If something is uploaded, the result is the offset after the last uploaded one, or the log start if that is
//     higher. If the client may not read that offset, the result is none.
//
// Source: Kafka 4.2 UnifiedLog.fetchEarliestPendingUploadOffset,
// Partition.fetchOffsetForTimestamp, ReplicaManager.fetchOffset; of the older brokers
// UnifiedLog.maybeIncrementLogStartOffset, LogLoader.load and
// LeaderEpochFileCache.truncateFromStart.
//
// # Examples
//
// These are the responses of real brokers to a read_uncommitted consumer, each as offset/epoch:
//
//	State of the log                tiered  -2        -4        -5        -1        -6       rule
//	not tiered, with records        no      0/0       0/0       none      25000/6   none     2
//	empty                           yes     0/0       0/0       none      0/0       none     2
//	only the active segment         yes     0/0       0/0       none      400/4     0/0      2
//	uploaded, and still local       yes     0/0       0/0       9785/0    10000/2   9786/0   3
//	uploaded, local copies deleted  yes     0/0       9786/0    9785/0    10000/2   9786/0   3
//	everything uploaded             yes     0/0       10000/2   9999/0    10000/2   none     3
//	result begins a later epoch     yes     0/0       25000/8   24999/6   25020/8   25000/8  3
//	deleted beyond the uploads      yes     25010/8   25010/8   24919/-1  25020/8   25010/8  3
//	all records deleted             yes     25040/10  25040/10  25019/-1  25040/10  none     3
//	remote storage switched off     no      0/0       0/0       none      10000/0   none     2
//	copying off, leader restarted   yes     0/0       0/0       none      10000/2   0/0      2
//
// The last row does not apply to Kafka 4.4, whose leader still knows its uploads in that state. Rule 3 then applies.
//
// # Races
//
// Offsets move while the lookups run. Below, local is the result of -4, start that of -2, tier that of -5, and last
// that of -1. A leader change shows as an error. Without one, all four offsets only grow, and at every instant
// tier <= last-1, start <= local and start <= last. (If the same leader is elected again between two lookups, and
// the client names no epoch, the result may have the right offset with the previous epoch.)
//
// With two lookups, the log start was not above tier+1 when the broker served -5, so tier+1 was the native result
// at that instant. With four lookups, the order -4, -2, -5, -1 ensures that a native broker could have returned the
// same result at some instant between the first lookup and the last:
//
//   - -4 comes before -2. Since start only grows, local > start means that this already held when the broker served
//     -4: the leader does not yet know what is uploaded. If local < start and local has an epoch, records were
//     deleted between the two lookups, and both logs now begin at start. If local < start and local has no epoch,
//     the records were deleted before remote storage was switched on. The leader moves the local log start only
//     from then on, and the native result is none until it does. (A deletion between the two lookups looks the same
//     if the log has lost its epochs. The result is then none for one request, where the native result is the log
//     start.) In the opposite order, or with the comparison "!=", these cases could not be told apart.
//   - -2 comes before -5. If tier+1 < start, the result is start. That was the native result when the broker served
//     -2, because no more was uploaded then. If tier+1 >= start, the result is tier+1, which was the native result
//     when the broker served -5.
//   - -1 comes last, in both plans. If only a later append made the result readable, it was the native result just
//     after that append, because until then neither start nor tier could pass the end of the log.
//
// The machine asks for a topic's remote storage status after the responses to -5 have arrived, and asks again in
// each stage. So if a topic is deleted, created again or reconfigured between two stages, the result describes the
// topic as it is in the second stage. The status itself can still be out of date. Its provider (package upstream)
// must limit its age.
//
// One race remains: the log start can pass the result while the lookups run. That requires a DeleteRecords of
// records that are not yet uploaded. The result may then be an offset that no longer exists, as a native result
// would be a moment later. The epoch search could then find the epoch of another record, so it returns
// OFFSET_NOT_AVAILABLE instead, and clients retry that error.
//
// The broker has a race of its own. It raises the log start before it truncates its leader epochs, so for a moment -2
// returns the new log start with the old epoch. Rule 2 passes that on, as a native broker does.
//
// # Where the response is not the native one
//
// In three cases, no lookup returns enough to reproduce the native response. In the first two, the client gets an
// error that a native broker might not return. In the third, it gets an offset where a native broker returns none.
//
//   - Just after an election, the high watermark can still be below the start of the new leader's epoch. Until it
//     catches up, a consumer that requests -1 always gets OFFSET_NOT_AVAILABLE, and so the result of -6 is that
//     error too. A native broker returns the error for -6 only if the offset is at the high watermark. Clients
//     retry, and the error ends when the high watermark has caught up.
//   - A follower serves ListOffsets for the debugging replica id -2, but only a leader serves OffsetForLeaderEpoch.
//     If such a request to a follower needs an epoch search, it gets NOT_LEADER_OR_FOLLOWER.
//   - A broker also returns none for -5 if the uploaded offset is beyond what the client may read. That happens
//     only after an unclean election has discarded records that were already uploaded. It then looks as if nothing
//     was uploaded, and the result is the log start.
//
// # Replicas
//
// Package proxy/replica decides where a follower starts.
//
// # Brokers without -5
//
// Brokers of Kafka 3.6 to 3.8 support ListOffsets only up to version 8, which lacks -5. In front of them, a Machine
// runs a second, inner machine that derives -5 from the topic __remote_log_metadata (see older.go). A client's
// request for -5 needs only that second machine. The derived -5 differs from the native one in two ways: it returns
// OFFSET_NOT_AVAILABLE whenever -1 does, and it is not limited to the offsets that the client may read.
//
// A request for -5 then costs 6 lookups in 2 round trips, and one for -6 up to 10 lookups in 4 round trips.
//
// The derived -5 is what a leader has just after RemoteLogManager.findHighestRemoteOffset, which runs with its first
// copy task. In four cases, a broker of Kafka 3.9 or later would return something else:
//
//   - The leader has just started, and its first copy task has not run yet. The broker returns none.
//   - The topic has remote.log.copy.disable=true, and the leader has restarted. Up to Kafka 4.3, the broker returns
//     none.
//   - DeleteRecords has removed all uploaded records and their epochs, and the leader has not restarted since. The
//     broker returns the old offset without an epoch, and the derived -5 is none. The result of -6 is the same.
//   - An unclean election has removed uploaded records, and the previous leader has become leader again without a
//     restart. The broker returns the old offset.
//
// After an unclean election, Kafka 3.6 can count an offset as uploaded although its log lacks that offset, or has
// another record there. Kafka 3.7 and later limit the offset to the end of its epoch in the log, and so does the
// machine.
package pendingupload
