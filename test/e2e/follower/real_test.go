// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"tiergate/loadtest/follower"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

func TestMain(m *testing.M) {
	os.Exit(stand.Main(m, []string{kafka.Kafka39, kafka.Kafka40, kafka.Kafka41, kafka.Kafka43, kafka.Kafka44}))
}

// caseStarts are the first offsets that the replica of a case copies, by replica_bootstrap; under
// requested the follower sends -6 itself. A segment has 100 records, and a batch 10.
type caseStarts struct{ off, always, requested, end int64 }

func expectedStarts() map[string]caseStarts {
	return map[string]caseStarts{
		"nothing uploaded": {0, 0, 0, 50},
		// After -6 a follower always reads the remote segment before the result. There is none, so it is rewound.
		"nothing uploaded, log start above 0": {20, 20, 20, 50},
		"uploaded, all still local":           {0, 0, 0, 550},
		// The log start is local, so the follower does not request -4.
		"uploaded, all still local, log start above 0":                   {150, 150, 500, 550},
		"uploaded, part gone locally":                                    {200, 500, 500, 550},
		"uploaded, part gone locally, log start above 0":                 {200, 500, 500, 550},
		"everything uploaded and gone locally":                           {500, 500, 500, 500},
		"remote storage off":                                             {0, 0, 0, 550},
		"remote storage off, log start above 0":                          {150, 150, 150, 550},
		"leader change while copying":                                    {200, 500, 500, 550},
		"a leader epoch starts at the first offset that is not uploaded": {200, 200, 200, 550},
		// Only an empty replica requests -6.
		"replica ends below the log start":          {200, 500, 200, 550},
		"replica ends above the end, epoch unknown": {550, 550, 550, 550},
		"replica ends above the end, epoch known":   {550, 550, 550, 550},
	}
}

// caseBatchBytes is the size of a batch: a header of 61 bytes, and ten records of 1009 bytes.
const caseBatchBytes = 61 + 10*1009

// TestFollowers rebuilds a real broker with the topics of all cases. Run itself checks that every
// replica joins the ISR, and that as leader it delivers what the old leader did.
func TestFollowers(t *testing.T) {
	stand.Tier(t, stand.Release)
	stand.NeedBrokers(t)
	withRule := []follower.Policy{follower.EarliestPendingUpload}
	for i, c := range []struct {
		name, version string
		policies      []follower.Policy
		followers     []string
	}{
		{"3.9 always", kafka.Kafka39, withRule, nil},
		{"4.0 always", kafka.Kafka40, withRule, nil},
		{"4.1 off and always", kafka.Kafka41, []follower.Policy{follower.EarliestLocal, follower.EarliestPendingUpload}, nil},
		{"4.3 and 4.4 behind 4.1 requested", kafka.Kafka41, withRule, []string{kafka.Kafka43, kafka.Kafka44}},
		{"4.4 always", kafka.Kafka44, withRule, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			if i > 0 {
				stand.Tier(t, stand.Suite)
			}
			rows, err := follower.Run(t.Context(), follower.Options{
				Versions: []string{c.version}, Followers: c.followers, Policies: c.policies, Cases: follower.Cases(),
				Binary: stand.Binary(), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
			})
			t.Log("\n" + report.Text(&report.Run{Tables: follower.Tables(rows)}))
			stand.Must(t, err)
			if want := len(expectedStarts()) * len(c.policies) * max(1, len(c.followers)); len(rows) != want {
				t.Errorf("%d rows, want %d", len(rows), want)
			}
			for _, row := range rows {
				checkRebuild(t, row)
			}
		})
	}
}

func checkRebuild(t *testing.T, r follower.Row) {
	t.Helper()
	want, ok := expectedStarts()[r.Case]
	if !ok {
		t.Errorf("case %q has no expected offsets", r.Case)
		return
	}
	start, end := want.always, want.end
	switch {
	case r.Policy == follower.EarliestLocal:
		start = want.off
	case r.Follower != "":
		start = want.requested
	}
	if bytes := (end - start) / 10 * caseBatchBytes; r.Start != start || r.End != end || r.CopiedBytes != bytes || r.WaitsFor != "" {
		t.Errorf("%q, policy %s, follower %q: copied [%d, %d), %d bytes, waited for %q; want [%d, %d), %d bytes; decisions: %q",
			r.Case, r.Policy, r.Follower, r.Start, r.End, r.CopiedBytes, r.WaitsFor, start, end, bytes, r.Steps)
	}
	skipped := slices.ContainsFunc(r.Steps, func(step string) bool { return strings.Contains(step, "outcome=skipped") })
	if skipped != (start > want.off) {
		t.Errorf("%q, policy %s, follower %q: starts at %d, and at %d without the rule, but tiergate logged %q",
			r.Case, r.Policy, r.Follower, start, want.off, r.Steps)
	}
}

// TestCostComparesBothPaths checks that one path has tiergate in it and the other does not.
func TestCostComparesBothPaths(t *testing.T) {
	stand.Tier(t, stand.Suite)
	stand.NeedBrokers(t)
	costs, err := follower.MeasureCost(t.Context(), follower.CostOptions{
		Version: kafka.Kafka41, Binary: stand.Binary(), Rounds: 1, Records: 5000, PacedRecords: 200,
	})
	stand.Must(t, err)
	t.Log("\n" + report.Text(&report.Run{Tables: []report.Table{follower.CostTable(costs)}}))
	if len(costs) != 2 || costs[0].Proxied || !costs[1].Proxied || len(costs[0].Rounds) != 1 || len(costs[1].Rounds) != 1 {
		t.Fatalf("got %+v, want one round of the direct path and one through tiergate", costs)
	}
	if direct := costs[0]; direct.ProxiedBytes != 0 {
		t.Errorf("tiergate received %d bytes of the direct path, want 0", direct.ProxiedBytes)
	}
	if proxied := costs[1]; proxied.ProxiedBytes < proxied.Bytes {
		t.Errorf("tiergate received %d bytes, want at least the %d that were acknowledged", proxied.ProxiedBytes, proxied.Bytes)
	}
}
