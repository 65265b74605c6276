// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/server/findings"
	"tiergate/codec"
)

// incomplete reports whether an offset is missing.
func (t *offsetTable) incomplete() bool {
	return slices.ContainsFunc(t.rows, func(r *partitionRow) bool {
		return slices.ContainsFunc(r.cells[:], func(c cell) bool { return c.state != cellReturned })
	})
}

// reasons are why offsets are missing.
func (t *offsetTable) reasons() error {
	if text := strings.TrimSpace(strings.Join(append(t.unreachable(), t.olderBrokers()), "\n")); text != "" {
		return errors.New(text)
	}
	return nil
}

// unreachable returns why leaders were not reached, without duplicates.
func (t *offsetTable) unreachable() []string {
	reasons := map[string]bool{}
	var code *kerr.Error
	for _, r := range t.rows {
		for _, c := range r.cells {
			if c.state == cellFailed && !errors.As(c.err, &code) {
				reasons[c.err.Error()] = true
			}
			if errors.Is(c.err, kerr.UnknownServerError) {
				reasons["for the cause of UNKNOWN_SERVER_ERROR, read the log of the broker, or that of a tiergate in front of it: "+
					"tiergate returns this error if it lacks an ACL to compute -5 or -6"] = true
			}
			if c.notLeader() {
				reasons[fmt.Sprintf("%s: the broker says that it is not the leader; if that lasts, this address leads to another node than %d: "+
					"check advertised.listeners, any port forward, and --connect-to, also that of a tiergate in between", r.server.address, r.Leader)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(reasons))
}

// olderBrokers names the leaders for which -6 cannot even be computed, and the remedy. It is empty if there are none.
func (t *offsetTable) olderBrokers() string {
	old := map[int32]*server{}
	for _, r := range t.rows {
		if r.cells[columnPendingUpload].state == cellUnsupported {
			old[r.Leader] = r.server
		}
	}
	var names, hopeless []string
	for _, id := range slices.Sorted(maps.Keys(old)) {
		rd := old[id]
		name := fmt.Sprintf("node %d at %s (Kafka %s, ListOffsets up to %d)",
			id, rd.address, findings.Release(rd.release, rd.listOffsets), rd.listOffsets)
		if rd.listOffsets < codec.ListOffsetsLocal {
			hopeless = append(hopeless, name)
		} else {
			names = append(names, name)
		}
	}
	var texts []string
	if len(names) > 0 {
		texts = append(texts,
			fmt.Sprintf("older brokers do not support EARLIEST_PENDING_UPLOAD (-6), which needs ListOffsets version %d: %s.\n"+
				"Run tiergate in front of them, and use its bootstrap address: tiergate serve --bootstrap-servers HOST:PORT",
				codec.ListOffsetsPendingUpload, strings.Join(names, "; ")))
	}
	if len(hopeless) > 0 {
		texts = append(texts, fmt.Sprintf("brokers without ListOffsets version %d have no offsets of Kafka's tiered storage, and tiergate cannot add them: %s.\n"+
			"Upgrade Apache Kafka to 3.6 or later. For another Kafka-compatible server, use its own tools",
			codec.ListOffsetsLocal, strings.Join(hopeless, "; ")))
	}
	return strings.Join(texts, "\n")
}
