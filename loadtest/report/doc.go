// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package report stores, compares and shows the results of a run of the load test.
//
//   - Run has all results, with units. WriteJSON and ReadJSON store and load it. The load test fills it in, and at the
//     end sets Result with Evaluate. Only one goroutine may use a Run while it is being filled. The functions of this
//     package do not change a Run that is passed to them.
//   - Text writes Markdown, and HTML writes a self-contained page with plots. Both have the same tables, and their
//     templates are page/report.md and page/page.html. Summary is a short form for a terminal, and Excerpt is a short
//     form for the manual.
//   - Compare compares two runs, and names the figures that became worse by more than chance explains.
//
// # How to read a report
//
// Machines differ, and even one machine differs from minute to minute. So the absolute figures of two runs cannot be
// compared. Use the ratio to the baseline within a round instead, because the targets of a round run right after each
// other. A report shows the median of these ratios with its confidence Interval. With fewer than six rounds, it shows
// the spread instead, from the lowest to the highest ratio. A change within the interval or the spread is not
// significant. "Max" and "peak" are the highest values of all rounds.
//
// "CPU per GB" and "CPU per million operations" count the CPU time of the target's own processes, without brokers and
// clients. That time cannot be attributed to single workloads, so it is divided by the work of all workloads that ran
// at the same time. A GB is 10^9 bytes of keys and values, before compression. A MiB of memory is 2^20 bytes.
//
// On the axis of the percentile plot, 90 %, 99 % and 99.9 % are equally far apart. A line ends where fewer than ten
// operations are left, because higher percentiles would be random.
//
// # Result
//
// Failed means that a record was lost, duplicated although the scenario does not allow it, out
// of order or corrupt, that an offset was wrong, that an operation failed after retries, or that
// a bound of the scenario does not hold. Incomplete means that no check failed, but something
// was not measured, or was cut short. Only Passed proves anything.
//
// Turns that were too short, incomplete or slowed down cannot tell most figures. A bound on longest_pause or peak_rss can
// still be missed, and producers that were slowed down can still meet one on longest_pause. Short turns of frames-stalled
// do show its memory, because the clients stall during the warm-up.
//
// # Statistics
//
// The confidence interval of a ratio is that of the sign test. A difference is significant if its interval excludes "no
// difference". Compare uses the Mann-Whitney test with the Bonferroni correction, so that it has 95 % confidence for all
// figures together. A machine's speed varies, so Compare divides the proxy's CPU time by that of the clients, except in
// Kafka's perf tests. If the load test's own machine was the bottleneck, the margin for the CPU time of workloads that
// send records at full speed is 25 %.
//
// # Plots
//
// uPlot draws the plots, and is embedded from the directory uplot. The directory page has the report's own script and
// style. This command writes a sample page with a run of ten minutes:
//
//	go test ./loadtest/report -run TestKeep -keep /tmp
package report
