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
package rewrite
