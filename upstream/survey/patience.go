// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// This file is about Options.Patience: which failed reads of remote storage are worth a wait, and which prove a fault.
//
// A broker that has just started serves requests before its metadata manager is ready. Until the manager is initialized, a
// read fails with UNKNOWN_SERVER_ERROR, exactly as with a wrong bucket. While the manager loads the partition, it fails with
// REPLICA_NOT_AVAILABLE. The broker's own -5 tells a fault from that, since only a response of the manager sets it.
// Sources: TopicBasedRemoteLogMetadataManager.ensureInitializedAndNotClosed, RemotePartitionMetadataStore, and the callers of
// UnifiedLog.updateHighestOffsetInRemoteStorage.

// remoteFetchQuota limits a broker's downloads for all consumers together. Its default is the largest long.
const remoteFetchQuota = "remote.log.manager.fetch.max.bytes.per.second"

// managerState is what a broker has shown of its metadata manager, for one partition.
type managerState uint8

const (
	// managerUnasked is the state before an UNKNOWN_SERVER_ERROR, and without Options.Patience.
	managerUnasked managerState = iota
	// managerMayLoad means that the broker has no -5 for the partition yet.
	managerMayLoad
	// managerReady means that it has one.
	managerReady
	// managerHidden is a broker before Kafka 3.9, which does not show its -5. A failure that outlasts the wait counts.
	managerHidden
)

// askManagers finds out whether the errors that look like the plug-in's can still be those of a start.
func (s *survey) askManagers(ctx context.Context, byNode map[int32][]*trial) {
	if s.opts.Patience == 0 {
		return
	}
	var queries []*query
	var asked []*trial
	for _, trials := range byNode {
		for _, t := range trials {
			if errors.Is(t.err, kerr.UnknownServerError) && (t.manager == managerUnasked || t.manager == managerMayLoad) {
				queries = append(queries, &query{partition: t.partition, replica: t.replica, timestamp: codec.LatestTieredTimestamp})
				asked = append(asked, t)
			}
		}
	}
	s.lookUp(ctx, queries)
	for i, t := range asked {
		switch got := queries[i].got; {
		case errors.Is(got.Err, errTooOld), errors.Is(got.Err, kerr.UnsupportedVersion):
			t.manager = managerHidden
		case got.Err == nil && got.Offset >= 0:
			t.manager = managerReady
			t.tries = 1 // The manager may have become ready after the last try, so further ones must confirm the error.
		default:
			t.manager = managerMayLoad
		}
	}
}

// waitsFor reports whether a read is repeated beyond its usual tries.
func (s *survey) waitsFor(t *trial) bool {
	switch {
	case !time.Now().Before(s.patientUntil):
		return false
	case errors.Is(t.err, kerr.UnknownServerError):
		return t.manager != managerReady
	case errors.Is(t.err, errNoRecords), errors.Is(t.err, kerr.RequestTimedOut):
		return !s.isLimited(t)
	}
	return errors.Is(t.err, kerr.ReplicaNotAvailable)
}

// isLimited reports whether a quota can explain that a read has got no records, or no response.
func (s *survey) isLimited(t *trial) bool {
	_, isThrottled := s.throttled.Load(t.replica.Node)
	isEmpty := errors.Is(t.err, errNoRecords)
	isLate := errors.Is(t.err, context.DeadlineExceeded) || errors.Is(t.err, errNoTime)
	return isThrottled && (isEmpty || isLate) || isEmpty && s.hasRemoteQuota[t.replica.Node]
}

// notingThrottles returns a broker whose responses fill s.throttled. A client's quota mutes the connection, which the reads of
// the metadata topic share with those of remote storage.
func (s *survey) notingThrottles(id int32, broker kmsg.Requestor) kmsg.Requestor {
	return requestor(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		resp, err := broker.Request(ctx, req)
		if throttled, ok := resp.(kmsg.ThrottleResponse); ok && err == nil {
			if millis, _ := throttled.Throttle(); millis > 0 {
				s.throttled.Store(id, true)
			}
		}
		return resp, err
	})
}

// askForRemoteQuotas reads the config of each broker that has returned no records, once. No response shows that quota.
func (s *survey) askForRemoteQuotas(ctx context.Context, byNode map[int32][]*trial) {
	for id, trials := range byNode {
		for _, t := range trials {
			if _, isKnown := s.hasRemoteQuota[id]; isKnown || s.opts.Patience == 0 || !errors.Is(t.err, errNoRecords) || s.isLimited(t) {
				continue
			}
			value := lookup.BrokerConfigs(ctx, s.nodes[id], id, remoteFetchQuota).Values[remoteFetchQuota] // It is empty if unknown.
			limit, err := strconv.ParseInt(value, 10, 64)
			s.hasRemoteQuota[id] = err == nil && limit < math.MaxInt64
		}
	}
}
