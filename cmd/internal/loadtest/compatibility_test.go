// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package loadtest

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tiergate/loadtest/follower"
)

func TestFollowerJSON(t *testing.T) {
	flags := OldFollowerFlags{JSON: filepath.Join(t.TempDir(), "new", "follower.json")}
	row := follower.Row{
		Case: "empty", Kafka: "4.1.1", Path: follower.Through, Policy: follower.EarliestPendingUpload, BrokerStart: 10, WaitsFor: "an upload",
		Outcome: follower.Outcome{Steps: []string{"a"}, Start: 1, LogStart: 2, End: 3, CopiedBytes: 4, LeaderChanges: 5, Waits: 6, CaughtUp: 17},
	}
	if err := flags.writeJSON(time.Time{}, []follower.Row{row, {Case: follower.Headline().Name}}); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(flags.JSON)
	if err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	if err := json.Compact(&got, text); err != nil {
		t.Fatal(err)
	}
	const want = `{"started":"0001-01-01T00:00:00Z","rows":[{"case":"empty","kafka":"4.1.1","path":"through tiergate","policy":"-6","steps":["a"],` +
		`"start_offset":1,"log_start_offset":2,"end_offset":3,"copied_bytes":4,"leader_changes":5,"waits":6,"caught_up_ns":7,"in_isr_ns":7,` +
		`"waits_for":"an upload"}],"headline":[{"case":"50 partitions`
	if !strings.HasPrefix(got.String(), want) {
		t.Errorf("got  %s\nwant %s", &got, want)
	}
}

// Without Java the command ends before it starts a broker.
func TestFollowerJSONNamesTheNewFlag(t *testing.T) {
	t.Setenv("PATH", "")
	t.Setenv("JAVA_HOME", "")
	for want, args := range [][]string{{"follower"}, {"follower", "--json", "f.json"}} {
		if code, _, errs := command(t, args...); code != 1 || strings.Count(errs, "--json is deprecated: use --out") != want {
			t.Errorf("%q: exit code %d\n%s", args, code, errs)
		}
	}
}
