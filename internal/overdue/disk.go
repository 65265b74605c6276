// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package overdue

// NearlyFull reports whether less than a tenth of a file system is free. The status page, the log, `tiergate offsets` and
// the alerts all call that trouble.
func NearlyFull(usableBytes, totalBytes int64) bool { return usableBytes < totalBytes/10 }
