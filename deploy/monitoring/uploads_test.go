// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitoring

import (
	"fmt"
	"strings"
	"testing"

	"tiergate/upstream/monitor/overdue"
)

const (
	stuck, behind = "TiergateUploadsStuck", "TiergateUploadsBehind"

	due     = `tiergate_monitor_topic_upload_overdue_seconds{topic="t"} `
	kept    = `tiergate_monitor_topic_local_retention_overdue_seconds{topic="t"} `
	unread  = `tiergate_monitor_topic_partitions_unknown{topic="t"} `
	without = `tiergate_monitor_partitions_without_offsets `
	unaware = `tiergate_monitor_partitions_unknown{reason="leader_unaware"} `
	silent  = `tiergate_monitor_partitions_unknown{reason="no_offsets"} `

	catching = `tiergate_monitor_partition_states{state="catching_up"} `
)

// Each state of uploads has its own alert, or none.
func TestUploadAlerts(t *testing.T) {
	const overLimit, started = "tiergate_monitor_partitions_over_limit ", "process_start_time_seconds "
	all := alerts(t)
	for name, c := range map[string]struct {
		series []string
		want   string
	}{
		"on time":                 {series: []string{"tiergate_monitor_partitions 0 3x90", unread + "0x90", due + "_x5 0x85"}},
		"a busy topic":            {series: []string{due + strings.Repeat(" 0 30 60 _", 23), unread + "0x90"}},
		"quiet, or a backfill":    {series: []string{`tiergate_monitor_topic_oldest_pending_age_seconds{topic="t"} 259200+60x90`, due + "0x90"}},
		"an upload of 10 minutes": {series: []string{due + "0x20 0+60x10 0x60"}},
		"copying disabled":        {series: []string{without + "0x90", `tiergate_monitor_partitions_unknown{reason="copy_disabled"} 3x90`}},
		"delayed":                 {series: []string{due + "0x90", unread + "0x90", `tiergate_monitor_partition_states{state="delayed"} 3x90`}},
		"unverified":              {series: []string{due + "0x90", unread + "0x90", `tiergate_monitor_partition_states{state="unverified"} 3x90`}},
		// The first copies of a large backlog take some minutes, in which the partitions are overdue.
		"catching up": {series: []string{
			due + "_x2 121+60x4 0x83", unread + "0x90", `tiergate_monitor_topic_oldest_pending_age_seconds{topic="t"} 34128000-300000x90`,
		}},
		"a broker restarts": {series: []string{
			without + "0x20 3x3 0x65", silent + "0x20 3 3 0x67", unaware + "0x22 3 3 0x65", unread + "0x20 3x3 0x65", due + "0x20 _x6 0x63",
		}},
		"a lowered retention":                {series: []string{kept + "0x20 86400x5 0x65", started + "-86400x90"}},
		"a lowered retention, and a restart": {series: []string{kept + "0x20 86400x4 0x3" + strings.Repeat(" 0+60x4", 13), started + "-86400x29 1800x60"}},

		"stuck":            {[]string{due + "0+60x60 0x30"}, behind + " 13-61 " + stuck + " 18-61"},
		"a tenth too slow": {[]string{due + "0+6x60 0x30"}, behind + " 31-61"},
		"stuck, and then catching up": {
			[]string{due + "0+60x29 0x60", catching + "0x29 1x60"}, behind + " 13-30 " + stuck + " 18-30",
		},
		"catching up for 50 minutes":      {series: []string{due + "0x90", catching + "0x9 3x49 0x30"}},
		"catching up for long":            {[]string{due + "0x90", catching + "0x9 3x69 0x10"}, "TiergateUploadsCatchingUp 70-84"},
		"and unknown in between":          {[]string{due + "0x90", catching + "0x9 3x29 0 0 3x37 0x10"}, "TiergateUploadsCatchingUp 70-84"},
		"stuck, and then one slow upload": {[]string{due + "0+60x29 0+60x6 0x53"}, behind + " 13-30 " + stuck + " 18-30"},
		"stuck, and the brokers freeze": {
			[]string{due + "0+60x19 _x3 1380+60x37 0x30", unread + "0x19 1x2 0x67", without + "0x19 1x2 0x67"}, behind + " 13-61 " + stuck + " 18-61",
		},
		"stuck, and tiergate restarts":    {[]string{due + "0+60x19 _x5 121+60x35 0x30", unread + "0x19 _x2 0x68"}, behind + " 13-61 " + stuck + " 18-61"},
		"stuck, and it restarts twice":    {[]string{due + "0+60x19 _x4 121+60x14 _x4 121+60x17 0x30"}, behind + " 13-61 " + stuck + " 18-61"},
		"stuck, and the topic is deleted": {[]string{due + "0+60x29", unread + "0x29"}, behind + " 13-39 " + stuck + " 18-39"},

		"no remote log metadata": {[]string{without + "3x60 0x30", unaware + "3x60 0x30", silent + "0x90"}, "TiergateUploadsUnknown 10-61"},
		"and the brokers freeze": {
			[]string{without + "0x9 3x50 0x30", unaware + "0x9 3x11 0x2 3x35 0x30", silent + "0x21 3x2 0x65"}, "TiergateUploadsUnknown 20-61",
		},
		"and a leader is down":    {[]string{without + "5x90", unaware + "3x90", silent + "2x90"}, "TiergateUploadsUnread 10-90 TiergateUploadsUnknown 10-90"},
		"a topic without offsets": {[]string{unread + "1x90", without + "1x90"}, "TiergateUploadsUnread 10-90"},
		"no tiered topic":         {[]string{"tiergate_monitor_partitions 0x90"}, "TiergateMonitorWatchesNothing 10-90"},
		"no topic config":         {[]string{unread + "0x90", overLimit + "0x90"}, "TiergateOverdueUnknown 15-90"},
		"no READ, and a short outage": {
			[]string{unread + "0x90", overLimit + "0x90", due + "_x3 121+60x3 0x2"}, "TiergateOverdueUnknown 29-90",
		},
		"and frozen brokers":     {[]string{unread + "0x29 1x2 0x57", overLimit + "0x90"}, "TiergateOverdueUnknown 15-90"},
		"a topic over the limit": {[]string{unread + "0x90", overLimit + "2x90"}, "TiergateUploadsOverLimit 10-90"},
		"future timestamps":      {[]string{kept + "0+60x60 0x30", started + "-86400x90"}, "TiergateLocalRetentionOverdue 41-61"},
		"and tiergate restarts": {
			[]string{kept + "0+60x44 _x2 0 0+60x35 0x9", started + "-86400x44 _x2 2800x50"}, "TiergateLocalRetentionOverdue 41-85",
		},
	} {
		expect(t, name, play(t, all, 90, target{series: c.series}), c.want)
	}
}

// The alerts of a pod have its labels, so they must end with it. The new pod's alert begins before they do.
func TestStuckWhileThePodIsReplaced(t *testing.T) {
	old := target{series: []string{due + "0+60x29"}, removed: 30}
	successor := target{instance: "b", series: []string{due + "_x34 121+60x26 0x30"}, added: 31}
	healthy := target{instance: "c", series: []string{due + "0x90"}}
	expect(t, "replaced", play(t, only(alerts(t), stuck), 90, old, successor, healthy), stuck+" 18-39 "+stuck+" 36-61")
}

// A topic that is overdue for tiergate's own rule is overdue for the alerts.
func TestOverdueThreshold(t *testing.T) {
	after := overdue.After.Seconds()
	values := fmt.Sprintf("%vx19 %vx19", after, after+1)
	expect(t, values, play(t, alerts(t), 40, target{series: []string{due + values}}), behind+" 30-40")
}
