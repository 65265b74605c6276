// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package releases tests that today's binaries do what earlier releases did. The brokers are
// simulated, so the tests need only Go.
//
// Each release has a directory in testdata, which does not change afterwards. A line of a .txt file is
// one fact that users may rely on. These files are written from the release's help and manual:
//
//	commands.txt        exit codes of command lines; with --help, the flags are only parsed
//	routes.txt          requests to the admin port, with status and media type
//	tiergate.yaml       a configuration that is served
//	keys.yaml           a configuration with every key and option
//	scenario.yaml       a scenario that is run
//	scenario-keys.yaml  a scenario with every key and option
//	report.json         a report that the release wrote
//	changed.txt         facts that a later release contradicts, each below its reason
//
// These are recorded from its binaries:
//
//	metrics.txt   series, with their types
//	json.txt      keys of JSON output, with their types
//	log.txt       fields of log lines; log-stop.txt has those of the last lines
//	files.txt     what the load test writes
//
// To add a release, copy the directory of the last one, add what is new, and run
//
//	.ci/previous record COMMIT
//
// That runs these tests with the release's own binaries, and writes the recorded files. Then add the
// commit to RELEASES in .ci/previous. That script runs the tests with the tag
// previous: upgrade, and the admin port behind HAProxy and nginx. deploy/test reads the same list, for
// helm upgrade from the chart of each release and for the order of package versions.
package releases
