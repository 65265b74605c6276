// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitoring

import (
	"fmt"
	"strings"
	"testing"

	"tiergate/upstream/monitor/overdue"
)

const filling, nearlyFull = "TiergateDiskFilling", "TiergateDiskNearlyFull"

// disk returns a tiergate that sees a disk of 1,000 bytes, with these numbers of free bytes.
func disk(free string) target {
	return target{series: []string{
		`tiergate_monitor_log_dir_usable_bytes{node="1",dir="/logs"} ` + free,
		`tiergate_monitor_log_dir_total_bytes{node="1",dir="/logs"} 1000x600`,
	}}
}

// rolling returns the free bytes of a disk whose partitions are evenly loaded, and so roll their segments together. The
// disk fills by 16 % for 40 minutes, and then the local retention deletes one segment of each partition.
func rolling(most, times int) string { return strings.Repeat(fmt.Sprintf("%d-4x39 ", most), times) }

func TestPartitionsThatRollTogether(t *testing.T) {
	rule := only(alerts(t), filling, nearlyFull)
	half := disk(rolling(660, 6))
	if len(play(t, parse(t, "testdata/linear-forecast.yaml"), 240, half)) == 0 {
		t.Error("a plain forecast does not fire, so these values do not show its false alarm")
	}
	expect(t, "34 to 50 % full", play(t, rule, 240, half), "")
	// Until Prometheus has seen the disk for over an hour, a disk that is so full may as well be filling.
	expect(t, "64 to 80 % full", play(t, rule, 480, disk(rolling(360, 12))), filling+" 16-43 "+filling+" 82-83")
	expect(t, "an outage", play(t, rule, 340, disk(rolling(660, 3)+"660-4x149 "+rolling(660, 2))), filling+" 185-270")
}

func TestDisks(t *testing.T) {
	rule := only(alerts(t), filling, nearlyFull)
	for name, c := range map[string]struct{ free, want string }{
		"it lasts a day":                     {"390-0.25x240", ""},
		"it is nearly full for 5 minutes":    {"110x99 90x4 110x135", ""},
		"it stays 99 % full":                 {"10x119 500x120", nearlyFull + " 10-120"},
		"its broker is frozen":               {"10x59 _x5 10x54 500x120", nearlyFull + " 10-120"},
		"it fills within an hour":            {"900x59 900-15x50 900x130", filling + " 97-113"},
		"it fills, and its broker is frozen": {"500x59 500-3x59 _x5 305-3x54 900x60", filling + " 97-180"},
		"it fills again":                     {"400x239 400-5x69 400x59 400-5x69 400x39", filling + " 266-312 " + filling + " 396-442"},
	} {
		_, values, err := promQL.ParseSeriesDesc("free " + c.free)
		must(t, err)
		expect(t, name, play(t, rule, len(values), disk(c.free)), c.want)
	}
}

func TestNearlyFullThreshold(t *testing.T) {
	for free := int64(99); free <= 101; free++ {
		fired := play(t, only(alerts(t), nearlyFull), 20, disk(fmt.Sprint(free, "x20")))
		if want := overdue.NearlyFull(free, 1000); (len(fired) > 0) != want {
			t.Errorf("with %d free bytes, %s fire, and NearlyFull is %t", free, fired, want)
		}
	}
}
