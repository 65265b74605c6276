// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"testing"

	"tiergate/upstream/oracle"
)

func TestThroughNamesStoppedNodes(t *testing.T) {
	running := map[int32]*gatewayNode{0: {}, 1: {}}
	var healthy, degraded verification
	healthy.noteStoppedNodes([]oracle.Result{{Replicas: []int32{1, 0}}}, running)
	wantLine(t, "all nodes run", healthy.report.notes, "")
	degraded.noteStoppedNodes([]oracle.Result{{Replicas: []int32{0, 2}}, {Replicas: []int32{2, 1}}}, running)
	wantLine(t, "node 2 is stopped", degraded.report.notes, "not running were not checked: node 2")
}
