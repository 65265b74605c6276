// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"strings"
	"testing"

	"tiergate/loadtest/rig/kafka"
)

func TestResultsOfPerfTests(t *testing.T) {
	const (
		window   = "400 records sent, 80.0 records/sec (0.08 MB/sec), 9.1 ms avg latency, 20.0 ms max latency.\n"
		produced = "1000 records sent, 125.5 records/sec (0.12 MB/sec), 8.00 ms avg latency, 20.00 ms max latency, 7 ms 50th, 9 ms 95th, 12 ms 99th, 20 ms 99.9th.\n"
		head     = "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec\n"
		consumed = "2026-01-02 03:04:05:000, 2026-01-02 03:04:15:000, 0.9537, 0.0954, 1000, 100.0000, 2000, 8000, 0.1192, 125.5000\n"
	)
	for _, tt := range []struct {
		tool    perfTool
		result  kafka.Result
		records int
		want    string
	}{
		{producerPerfTest, kafka.Result{Stdout: window + produced}, 1000, ""},
		{producerPerfTest, kafka.Result{Stdout: window + produced}, 1001, "ProducerPerformance counted 1000 records, want 1001"},
		{producerPerfTest, kafka.Result{Stdout: window}, 400, "ProducerPerformance has no result"},
		{producerPerfTest, kafka.Result{Stdout: produced, ExitCode: 1}, 1000, "ProducerPerformance has no result: exit code 1"},
		{consumerPerfTest, kafka.Result{Stdout: head + consumed}, 1000, ""},
		{consumerPerfTest, kafka.Result{Stdout: head + consumed}, 2000, "ConsumerPerformance counted 1000 records, want 2000"},
		{consumerPerfTest, kafka.Result{Stdout: head}, 1000, "ConsumerPerformance has no result"},
	} {
		rate, err := tt.tool.parse(tt.result, tt.records)
		if tt.want == "" && (err != nil || rate != 125.5) || tt.want != "" && (err == nil || !strings.HasPrefix(err.Error(), tt.want)) {
			t.Errorf("%v, %d records: %v, %v; want 125.5 or the error %q", tt.result, tt.records, rate, err, tt.want)
		}
	}
}
