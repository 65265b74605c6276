// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
)

func TestALaterCopyGetsAdviceToo(t *testing.T) {
	w := newWorld(t)
	w.options.File = write(t, "server.properties", "remote.log.storage.system.enable=true\nprocess.roles=broker\n")
	w.options.KeepWaiting = true
	copies := func() {
		w.replica(1, short(100), 0, 1)
		w.fetch(100)
	}
	ends := func() { w.join(nil) }
	w.script = at(map[int]func(){1: copies, 2: copies, 4: ends, 6: copies, 7: copies, 9: ends, 11: func() { w.ctrlC() }})
	if _, out := w.run(); strings.Count(out, " --replace ") != 2 {
		t.Errorf("want advice once for each of two copies, got:\n%s", out)
	}
}

// A replica that had little to skip may fall behind later. One that was refused a skip gets no advice to skip.
func TestAdviceAfterAnEarlierReason(t *testing.T) {
	for before, want := range map[policy.Reason]int{policy.SmallSaving: 1, policy.InSync: 1, policy.NoProgress: 0, "lagging_replica": 0} {
		m := newMoves(t)
		m.history(lookup.Partition{Topic: "orders"}).why = before
		m.Choose(t.Context(), []replica.Candidate{{Topic: "orders", Replica: 3, Pending: 1000, LeaderEnd: 1100}})
		if got := m.copying([]placement.Assigned{{Topic: "orders"}}); len(got) != want {
			t.Errorf("after %q: got advice for %q, want it for %d", before, got, want)
		}
		if why := m.history(lookup.Partition{Topic: "orders"}).why; want > 0 && why != policy.Copying {
			t.Errorf("after %q: the reason %q contradicts the advice", before, why)
		}
	}
}

// On a slow link, the facts come late for every Fetch, and are too old for the next.
func TestALongCopyGetsAdviceFromLateLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		facts := &factSource{patience: factsPatience, known: map[lookup.Partition]*knownFacts{}, lookUp: func(_ context.Context, all []*policy.Facts) {
			synctest.Sleep(2 * factsPatience)
			all[0].Config = placement.TopicConfig{Tiered: true}
			all[0].LeaderBytes = 1000 * mib
		}}
		m := newMover(policy.Policy{}, 3, facts, func(string) {}, time.Now)
		for range 2 { // What was known of one copy says nothing about the next.
			for fetch, want := range []int{0, 1} {
				m.Choose(t.Context(), []replica.Candidate{{Topic: "orders", Replica: 3, Pending: 1000, LeaderEnd: 1100}})
				synctest.Sleep(2 * factsTTL)
				if got := m.copying([]placement.Assigned{{Topic: "orders"}}); len(got) != want {
					t.Errorf("after Fetch %d: got advice for %q, want it for %d", fetch, got, want)
				}
			}
			m.copying([]placement.Assigned{{Topic: "orders", InSync: true}})
		}
	})
}
