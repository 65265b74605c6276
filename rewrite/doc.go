// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package rewrite decides what happens to each request and response of a session, and makes the changes. Each API
// that is edited has its own file, and table.go lists every API whose response carries broker addresses.
//
// By default a frame passes unchanged, and so do API keys and versions that the package does not know. The package
// edits the bytes that it received, and does not decode and encode whole messages. So everything except addresses
// and version limits stays as the broker sent it, including unknown tagged fields.
//
// The package does no I/O, reads no clock and starts no goroutine.
//
// # Addresses
//
// A response is parsed only as far as its addresses reach, so the cost of a Metadata response depends on its brokers,
// and not on its partitions. Tests compare the parsers with kmsg. Nearly all Metadata responses begin with the same
// brokers. So a Scratch remembers the last broker list and its rewritten form, and the next response is only compared
// with that list.
//
// Fetch and ShareFetch responses have their endpoints at the end, but their size must be sent first. So a Stream
// announces a longer frame, and fills the unused room with a tagged field that no client knows.
//
// ApiVersions is capped only at the versions in table.go, which says why a lower cap would break transactions. If a
// client uses a higher version all the same, its connection is closed, as a broker without that version would close it.
package rewrite
