// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package protect tests `tiergate prepare --protect` before every start of real brokers.
//
// The pods are simulated: each broker runs tiergate with the chart's command line until the exit code is 0, and then
// formats its volume and starts. An operator runs the commands that a held pod prints, and cannot stop a pod.
//
// With intact volumes, no pod may be held. In every case the printed steps must end each hold, and the cluster must
// deliver the records and take the writes that it does in the control, which is the same run without tiergate.
// The control runs only if the cluster has a defect that the scene may have.
//
// TestDynamicQuorum has no pods. It replaces the disks of voters on machines, and does the steps that tiergate prints.
// It is in the suite tier, and TestNewDiskOfAVoter is its shortest case.
//
// TestVotersFormattedAsStandalone and TestWipedSeparateController let nodes with new disks form an empty cluster.
// TestOrdinaryOutages loses no disk. It has 6 random outages, 100 at night, or as many as -outages says.
//
// TestScenes has the cases in which a wrong decision holds a pod for ever, or loses records. TestTable has the combinations of
// layout, stop, new volumes and start, and its first rows cover all pairs of their values. Only the night goes beyond those rows,
// unless it has -pairs.
// The release check has only two scenes.
// `make suite-protect` runs everything. With `RUN=TestTable/0-new ARGS=-timed`, it times the rows with intact volumes.
// This runs one scene, and then a table that can be interrupted and resumed:
//
//	TEST_TIER=night go test ./test/e2e/protect -timeout 1h -v -run TestScenes/3.9.1/all-volumes-lost
//	TEST_TIER=night go test ./test/e2e/protect -timeout 5h -v -run TestTable -args -passed /tmp/passed
package protect
