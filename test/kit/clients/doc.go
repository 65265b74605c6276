// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package clients has other people's Kafka clients as programs, one for each in
// testdata/LANGUAGE, and installs them from the package registries into .cache of the
// repository. Versions are pinned in one file for each language.
//
// Every program is called with the arguments MODE BOOTSTRAP TOPIC. The mode "calls" does what
// the client can do, with topics and groups whose names begin with TOPIC: create, produce,
// consume in groups, administer, delete. Everything else comes from the environment, which
// Environment describes. For each call the program prints one line to standard output:
//
//	{"call": "produce", "result": "300"}
//	{"call": "latest tiered", "error": "UnsupportedVersionException"}
//
// A result does not depend on the address of the broker, so runs can be compared. Exit code 0
// means that all calls succeeded. Standard error is for people.
//
// The mode "traffic" runs until the process is killed. TOPIC has 3 partitions. The program sends
// the numbers from 0 on to it, one after the other and about 20 a second, with acks=all and the
// client's own retries, and consumes them in a group from the start. It prints a line for each
// number that was acknowledged (call "produce"), for each that came back (call "consume"), and for
// each error that the application sees; after one it goes on with the same client.
//
// The mode "once" is for kafka-clients, confluent-kafka and kcat. It takes further arguments of the form ROLE=NAME, and starts one client
// with default settings for each of them. A client that has a group or a transactional id uses NAME for it. These are the roles:
//
//   - "classic" and "consumer" consume the three records of TOPIC, in a group of that protocol. kcat has only "classic".
//   - "assigned" consumes them without a group. Only kcat has this role.
//   - "producer" sends 70 kB to each of the three partitions of TOPIC-out, and "transactional" does so in a transaction.
//   - "offset" requests -6 of partition 0 of the topic NAME, and expects the offset 0. Only kafka-clients has this role.
//
// The call is named ROLE=NAME. It prints the result "started", and then "done" or an error. A client is never replaced: it repeats
// what has failed, until its library reports that it cannot continue.
package clients
