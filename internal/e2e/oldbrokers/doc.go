// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package oldbrokers compares the highest tiered offsets that are derived from
// __remote_log_metadata with what real brokers of Kafka 3.6 to 3.8 have in memory. Those
// have no request for that, so their memory is read over the Java debug interface
// (logstates.Peek).
//
//	go test ./internal/e2e/oldbrokers -v -versions 3.6.2,3.7.2,3.8.1 -live 3.9.1,4.1.1,4.3.0 -rounds 10 -timeout 2h
//
// That command compares, at rest:
//
//	Kafka  with                    comparisons  different
//	3.6.2  the copy task's offset  1,282        426: 424 not limited to the epoch's end, 2 records deleted
//	3.7.2  the leader's offset     1,366        16: 4 records deleted, 12 previous leader again
//	3.8.1  the leader's offset     1,366        18: 6 records deleted, 12 previous leader again
//	3.9.1  -5                      66           5: 3 copy.disable, 2 records deleted
//	4.1.1  -5                      66           5: the same
//	4.3.0  -5                      66           5: the same
//	4.3.0  -6                      63           0
//
// Up to 3.8 these are 1,050 random upload histories, 60 around an unclean election, and logs in all
// states. From 3.9 on they are logs in all states, also after two restarts; for -6 without copy.disable.
package oldbrokers
