// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package report stores, compares and shows the results of a run of the load test.
//
//   - Run has all results, with units. WriteJSON and ReadJSON store it. The load test fills it
//     in, and sets Result with Evaluate at the end. A Run that is being filled belongs to one
//     goroutine; functions of this package do not change the Run that is passed.
//   - Text, as Markdown, and HTML, a self-contained page with plots, have the same tables. Their
//     templates are report.md and page.html in the folder page. Summary is the short form for a
//     terminal, and Excerpt the one for a manual.
//   - Compare compares two runs and names the figures that became worse.
//
// # How to read a report
//
// Machines differ, and one machine differs from minute to minute. So absolute figures of two
// runs cannot be compared. Compare the ratio to the baseline within a round, in which the
// targets had their turns right after each other. A report shows the median of these ratios
// and its confidence Interval; below six rounds, the least and the most: the spread. A change
// that is smaller than either is not significant. Max and peak are the most of all rounds.
//
// CPU per GB and CPU per million operations are the CPU time of the target's own processes,
// without brokers and clients, divided by the work of all workloads that ran at the same time,
// because the CPU time of one workload is not known. A GB is 10^9 bytes of keys and values,
// before compression; a MiB of memory is 2^20 bytes.
//
// The percentile plot has the share of operations on a scale on which 90 %, 99 % and 99.9 %
// are equally far apart. A line ends where fewer than ten operations are left, because higher
// percentiles would be random.
//
// # Result
//
// Failed means that a record was lost, duplicated although the scenario does not allow it, out
// of order or corrupt, that an offset was wrong, that an operation failed after retries, or that
// a bound of the scenario does not hold. Incomplete means that no check failed, but something
// was not measured. Only Passed proves anything.
//
// # Plots
//
// uPlot draws them; it is embedded from the folder uplot. The folder page has our own script
// and style. To look at a page with a run of ten minutes:
//
//	go test ./loadtest/report -run TestKeep -keep /tmp
package report
