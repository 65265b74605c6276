// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"os"
	"runtime/debug"
)

// Above largeTable rows, the heap may grow by only largeGCPercent between two collections.
const largeTable, largeGCPercent = 10_000, 40

// limitGarbage trades CPU time for memory, unless the user has set GOGC. The command mostly waits for brokers, and each round
// holds the one before, so that Go's default would double two large tables.
func limitGarbage(rows int) {
	if rows > largeTable && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(largeGCPercent)
	}
}
