// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package codec reads and writes the bytes of the Kafka protocol. It has frame sizes, request headers,
// bounds-checked cursors over message bodies, and edits that replace a few bytes of a frame and keep all others.
//
// The package has no socket, goroutine or clock. Before a length from the wire sizes an allocation, it is checked
// against the bytes that remain.
//
// Unless its comment says otherwise, a function returns slices that point into its input. The caller must clone a
// slice to keep it.
package codec
