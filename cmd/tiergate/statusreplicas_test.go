// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"tiergate/rewrite/pendingupload"
)

func TestStatusExplainsEveryDecisionForReplicas(t *testing.T) {
	const name = "tiergate_replica_bootstrap_partitions_total"
	if tables := replicaTables(figures{{name: name, labels: []string{"skipped"}}}); tables != nil {
		t.Errorf("a table without a decision: %v", tables)
	}
	for outcome := range pendingupload.Bootstraps {
		row := replicaTables(figures{{name: name, labels: []string{outcome.String()}, value: 1200}})[0].Rows[0]
		if row[0].Text != outcome.String() || row[1].Text != "1,200" || row[2].Text == "" {
			t.Errorf("%v: row %v", outcome, row)
		}
	}
}
