// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command tiergate-loadtest puts load on Kafka through tiergate and other proxies, verifies
// every record, and reports what each proxy costs. docs/loadtest.md is its manual.
package main

import "tiergate/cmd/internal/loadtest"

// version is set by -ldflags "-X main.version=..." and never changed.
var version string

func main() { loadtest.Main(version) }
