// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package cache has two in-memory stores of limited size. Loading holds values that expire, and runs at most one
// load at a time for each key. Nodes maps node ids to broker addresses, and can be read without a lock.
//
// The package does not know Kafka's protocol and does no I/O. The caller gives a Loading the function that loads
// its values.
package cache
