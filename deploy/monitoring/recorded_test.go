// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build soak

package monitoring

import (
	"flag"
	"slices"
	"strings"
	"testing"
)

var (
	recordedSeries = flag.String("series", "", "a file with a series in each line, and a value for each minute")
	wantedAlert    = flag.String("alert", "", "the alert that must fire to the end without a break; without it, none may fire")
)

// `make suite-scale` runs this test with what it has scraped from monitors of real brokers.
func TestRecordedSeries(t *testing.T) {
	if *recordedSeries == "" {
		t.Skip("needs -series, which `make suite-scale` gives")
	}
	series := strings.Split(strings.TrimSpace(string(read(t, *recordedSeries))), "\n")
	minutes := len(strings.Fields(series[0])) - 1
	fired := play(t, alerts(t), minutes, target{series: series})
	t.Logf("alerts in %d minutes: %v", minutes, fired)

	if *wantedAlert == "" {
		expect(t, "healthy uploads", fired, "")
		return
	}
	first := slices.IndexFunc(fired, func(f *firing) bool { return f.alert == *wantedAlert })
	if first < 0 || fired[first].to != minutes {
		t.Errorf("want %s to the end, without a break", *wantedAlert)
	}
}
