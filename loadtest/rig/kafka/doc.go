// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package kafka runs real Kafka brokers for the load test and for tests. It fetches Kafka's own jars with Maven, once
// for each version, and starts them as plain Java processes without containers.
//
// These are the main entry points:
//
//   - Fetch downloads the jars into <repository>/.cache/kafka/<version>. Outside the repository, it uses
//     tiergate/kafka in the user's cache directory. The variable CacheEnv can name another directory. Check reports
//     which programs this machine lacks.
//   - Launch runs one or more brokers with combined KRaft roles, optionally with tiered storage in a local directory.
//     A broker keeps its ports and its logs across Stop, Kill and Start, so restarts add leader epochs.
//   - Jars.Run runs one of Kafka's command line tools, of any version, by its class name.
//   - Conn is a raw client. It can pipeline any request at any version, and gives access to the bytes.
//
// Everything listens on loopback, unless a node has a Host. Every process has its own process group. On Linux, it dies
// with the process that started it.
package kafka
