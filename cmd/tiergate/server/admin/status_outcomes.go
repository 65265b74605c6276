// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiergate/cmd/tiergate/server/status"
	"tiergate/internal/output"
	"tiergate/proxy"
	"tiergate/proxy/replica"
)

// pendingUploadMeanings explain the outcomes of tiergate_pending_upload_partitions_total.
var pendingUploadMeanings = map[string]status.Cell{
	"offset":            {Text: "The client got the first offset that is not in remote storage yet."},
	"none_all_uploaded": {Text: "No offset (-1): all records are uploaded or deleted."},
	"none_not_tiered":   {Text: "No offset (-1): remote storage is off for the topic."},
	"none_no_records":   {Text: "No offset (-1): the partition is empty, or its leader knows of no upload although local records were deleted."},
	"none_unknown_remote_storage": {
		Text: "UNKNOWN_SERVER_ERROR: tiergate cannot read whether the topic is tiered. Its user needs DESCRIBE_CONFIGS on the topic.",
		Mark: status.Warn,
	},
	"none_unknown_uploads": {
		Text: "UNKNOWN_SERVER_ERROR: __remote_log_metadata cannot be read, or does not show what is uploaded.",
		Mark: status.Warn,
	},
	"error": {Text: "The client got this error instead of an offset."},
}

// pendingUploadTable shows the outcomes that -6 requests have had, the most frequent first.
func pendingUploadTable(totals proxy.Totals) status.Table {
	t := status.Table{
		ID: "pending-upload", Title: "-6 requests",
		Caption: "Outcomes of the requests for the pending upload offset (-6) that tiergate served itself.",
		Empty:   "tiergate has served no such request since it started.",
		Columns: []status.Column{{Title: "Outcome"}, {Title: "Partitions", Kind: status.Number}, {Title: "Meaning", Kind: status.Long}},
	}
	frequent := func(a, b proxy.Outcome) int { return cmp.Compare(b.Count, a.Count) }
	for _, o := range slices.SortedStableFunc(slices.Values(totals.PendingUpload), frequent) {
		if o.Count > 0 {
			row := status.Texts(strings.TrimSpace(o.Name+" "+o.Error), output.Grouped(int64(o.Count))) //nolint:gosec // a count
			t.Rows = append(t.Rows, append(row, pendingUploadMeanings[o.Name]))
		}
	}
	if n := totals.PendingUploadRequests; n > 0 {
		mean := totals.PendingUploadTime / time.Duration(n) //nolint:gosec // a count
		t.Caption += fmt.Sprintf(" Requests: %d. Mean response time: %v.", n, mean.Round(10*time.Microsecond))
	}
	return t
}

// replicaMeanings explain the outcomes of tiergate_replica_bootstrap_partitions_total.
var replicaMeanings = map[string]string{
	"skipped":                "The replica copies only the records that are not uploaded yet.",
	"nothing_to_skip":        "The leader knows of no uploaded record that is still local, or no record is pending.",
	"aborted_transaction":    "The replica would forget an aborted transaction, so it copies all local records.",
	"epoch_boundary":         "The pending records begin with a new leader epoch, so the replica copies all local records.",
	"segment_overlap":        "The replica twice started above the offset that was checked, so it copies all local records.",
	"denied":                 "The brokers' principal needs READ on the topic.",
	"failed":                 "A lookup failed or was throttled, so the replica copies all local records.",
	"timeout":                "The leader was too slow, so the replica copies all local records.",
	"broker_error":           "The leader refused the request itself; the replica repeats it.",
	"copy_disabled":          "The topic has remote.log.copy.disable, so the replica copies all local records.",
	"lagging_replica":        "Another replica ends below the pending records, or its end is unknown, so the replica copies all local records.",
	"no_safe_start":          "An aborted transaction also spans the leader's local start. As leader, the replica can deliver aborted records, as with Kafka alone.",
	"metadata_at_risk":       "__remote_log_metadata has a single replica, or none in sync on another broker, so the replica copies all local records.",
	"full_local_retention":   "The topic's local retention equals its retention, so the replica copies all local records.",
	"config_denied":          "The brokers' principal or tiergate needs DESCRIBE_CONFIGS on the topic.",
	"metadata_denied":        "The brokers' principal or tiergate needs DESCRIBE on __remote_log_metadata.",
	"other_metadata_manager": "The cluster has no __remote_log_metadata, and trust_metadata_manager is not set.",
	"not_built":              "The replica did not manage to start at the pending records in time, so it copies all local records.",
}

// replicaTables returns the table of the decisions about replicas. There is no table before the first decision.
func replicaTables(all []proxy.Outcome) []status.Table {
	t := status.Table{
		ID: "replicas", Title: "Replicas", Caption: "Decisions on where a rebuilt replica starts, by outcome. The log has each of them.",
		Columns: []status.Column{{Title: "Outcome"}, {Title: "Decisions", Kind: status.Number}, {Title: "Meaning", Kind: status.Long}},
	}
	for _, o := range all {
		if o.Count > 0 {
			t.Rows = append(t.Rows, status.Texts(o.Name, output.Grouped(int64(o.Count)), replicaMeanings[o.Name])) //nolint:gosec // a count
		}
	}
	if len(t.Rows) == 0 {
		return nil
	}
	return []status.Table{t}
}

// heldBackMeanings explain the reasons of tiergate_replicas_held_back.
var heldBackMeanings = map[replica.Reason]string{
	replica.NoEpochs:       "The replica has no leader epochs, and must build them. Check that its broker can read remote storage.",
	replica.UncheckedStart: "The replica did not start at the offset that tiergate had checked, so it is built again.",
	replica.Unknown:        "The replica may lack its leader epochs, and the lookups at the leader fail. The log has the error.",
}

// heldBackTables returns the table of the replicas that are kept out of the ISR, the longest held first. There is no
// table without such a replica.
func heldBackTables(all []replica.Status, now time.Time) []status.Table {
	t := status.Table{
		ID: "held-back", Title: "Replicas held back",
		Caption: "Replicas that tiergate keeps out of the ISR, because they could delete remote data as leaders.",
		Columns: []status.Column{
			{Title: "Partition"},
			{Title: "Replica", Kind: status.Number},
			{Title: "Listener"},
			{Title: "For", Kind: status.Number},
			{Title: "Reason"},
			{Title: "Meaning", Kind: status.Long},
		},
	}
	for _, r := range slices.SortedStableFunc(slices.Values(all), func(a, b replica.Status) int { return a.Since.Compare(b.Since) }) {
		if r.Reason.HeldBack() {
			which := status.Texts(fmt.Sprintf("%s-%d", r.Topic, r.Partition),
				strconv.Itoa(int(r.Replica)), r.Listener, output.Duration(now.Sub(r.Since)))
			reason, meaning := status.Cell{Text: r.Reason.String(), Mark: status.Warn}, status.Cell{Text: heldBackMeanings[r.Reason]}
			t.Rows = append(t.Rows, append(which, reason, meaning))
		}
	}
	if len(t.Rows) == 0 {
		return nil
	}
	return []status.Table{t}
}
