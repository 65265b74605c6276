// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package kafka runs real Kafka brokers for the load test and for tests: Kafka's own jars, fetched
// once per version with Maven, started as plain Java processes, without containers.
//
// What it offers, from the bottom up:
//
//   - Fetch fills <repository>/.cache/kafka/<version>, and outside the repository tiergate/kafka in
//     the user's cache (CacheEnv names another folder). Check returns an error that names what the
//     machine lacks for that.
//   - Launch runs one broker or several (combined KRaft roles), with tiered
//     storage in a local folder or without. A broker keeps its ports and its logs over
//     Stop, Kill and Start, so that restarts add leader epochs.
//   - Jars.Run runs a Java command line tool of any version by class name.
//   - Conn is a raw client: any request at any version, pipelined, bytes in and out.
//
// Everything listens on loopback, unless a node has a Host. Every process belongs to its own process group and,
// on Linux, dies with the process that started it.
package kafka
