// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import "tiergate/cmd/tiergate/status"

// replicaMeanings explain the outcomes of tiergate_replica_bootstrap_partitions_total.
var replicaMeanings = map[string]string{
	"skipped":             "The replica copies only what is not uploaded yet.",
	"nothing_to_skip":     "The leader knows of no uploaded record that is still local, or no record is pending.",
	"aborted_transaction": "The replica would forget an aborted transaction, so it copies all local records.",
	"epoch_boundary":      "The pending records begin with a new leader epoch, so the replica copies all local records.",
	"segment_overlap":     "A new leader's next upload may overlap the last one, so the replica copies all local records.",
	"denied":              "The brokers' principal needs READ on the topic.",
	"failed":              "A lookup failed, so the replica copies all local records.",
	"timeout":             "The leader was too slow, so the replica copies all local records.",
	"broker_error":        "The leader refused the request itself; the replica repeats it.",
}

// replicaTables returns the table of the decisions for replicas, once there is one.
func replicaTables(all figures) []status.Table {
	t := status.Table{
		ID: "replicas", Title: "Replicas", Caption: "Decisions on where a rebuilt replica starts, by outcome. The log has each of them.",
		Columns: []status.Column{{Title: "Outcome"}, {Title: "Decisions", Kind: status.Number}, {Title: "Meaning", Kind: status.Long}},
	}
	for _, f := range all {
		if f.name == "tiergate_replica_bootstrap_partitions_total" && f.value > 0 {
			t.Rows = append(t.Rows, status.Texts(f.labels[0], grouped(int64(f.value)), replicaMeanings[f.labels[0]]))
		}
	}
	if len(t.Rows) == 0 {
		return nil
	}
	return []status.Table{t}
}
