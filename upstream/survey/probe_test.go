// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each case says how node 3 responds. The offsets 0 to 1199 are only remote.
func TestProbe(t *testing.T) {
	always := func(got fetched) func(*cluster, int) fetched { return func(*cluster, int) fetched { return got } }
	first := func(change func(*cluster), got fetched) func(*cluster, int) fetched {
		return func(c *cluster, try int) fetched {
			if try > 1 {
				return batch()
			}
			change(c)
			return got
		}
	}
	for name, c := range map[string]struct {
		respond func(c *cluster, try int) fetched
		want    string
		offsets []int64
	}{
		"readable":            {always(batch()), "intact ok", []int64{0}},
		"a wrong bucket":      {always(failure(kerr.UnknownServerError)), "unreadable read_fails failed", []int64{0, 0, 0}},
		"no metadata":         {always(failure(kerr.OffsetOutOfRange)), "unreadable no_metadata failed", []int64{0, 0, 0}},
		"one failure":         {first(func(*cluster) {}, failure(kerr.UnknownServerError)), "intact ok", []int64{0, 0}},
		"slow storage":        {always(fetched{PreferredReadReplica: -1}), "unknown not_read unknown", []int64{0, 0, 0}},
		"denied":              {always(failure(kerr.TopicAuthorizationFailed)), "intact unknown", []int64{0}},
		"it has just started": {always(failure(kerr.ReplicaNotAvailable)), "unknown not_read unknown", []int64{0}},
		"an election":         {first(func(c *cluster) { c.epoch++ }, failure(kerr.FencedLeaderEpoch)), "intact ok", []int64{0, 0}},
		"endless elections":   {always(failure(kerr.FencedLeaderEpoch)), "unknown not_read unknown", []int64{0, 0, 0, 0}},
		"retention":           {first(func(c *cluster) { c.logs[1].DeleteRecords(400) }, failure(kerr.OffsetOutOfRange)), "intact ok", []int64{0, 400}},
	} {
		synctest.Test(t, func(t *testing.T) {
			of := newCluster()
			var offsets []int64
			of.fetch = func(node int32, offset int64) fetched {
				if node != 3 {
					return batch()
				}
				offsets = append(offsets, offset)
				return c.respond(of, len(offsets))
			}
			got := of.statesWith(t, t.Context(), Options{Probe: true})
			if want := "intact ok, intact ok, " + c.want; got != want || !slices.Equal(offsets, c.offsets) {
				t.Errorf("%s: got %s after reads of %v, want %s after %v", name, got, offsets, want, c.offsets)
			}
		})
	}
}

func TestProbeThatGetsNoResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		broker := func(id int32) kmsg.Requestor {
			return requestor(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
				if req.Key() == kmsg.Fetch.Int16() {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return c.broker(id).Request(ctx, req)
			})
		}
		all, _ := newSurvey(c.broker(1), broker, Options{Probe: true}).take(t.Context(), []string{"t"})
		if got, want := statesOf(all[0]), "unknown not_read unknown, unknown not_read unknown, unknown not_read unknown"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestProbeIsKeptFromAnEarlierSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		reads := 0
		c.fetch = func(node int32, _ int64) fetched {
			reads++
			return map[int32]fetched{1: batch(), 2: failure(kerr.TopicAuthorizationFailed), 3: failure(kerr.UnknownServerError)}[node]
		}
		var earlier []*Partition
		round := func(want string, wantReads int) {
			t.Helper()
			reads = 0
			earlier, _ = newSurvey(c.broker(1), c.broker, Options{Probe: true, Earlier: earlier}).take(t.Context(), []string{"t"})
			if got := statesOf(earlier[0]); got != want || reads != wantReads {
				t.Errorf("got %s after %d reads, want %s after %d", got, reads, want, wantReads)
			}
		}
		const found = "intact ok, intact unknown, unreadable read_fails failed"
		round(found, 5)
		round(found, 0)
		c.epoch++
		round(found, 0)

		c.down = 3
		round("intact ok, intact unknown, unknown no_offsets", 0)
		c.down = 0
		round(found, 3)
	})
}

func TestProbePrefersAFollower(t *testing.T) {
	var all []*Partition
	for i, leader := range []int32{1, 1, 2} {
		all = append(all, &Partition{Topic: "t", Partition: int32(i), Leader: leader, Replicas: []*Replica{{Node: 1, State: Intact, LocalStart: 5}}})
	}
	got := chooseProbe(newSurvey(nil, nil, Options{}).trials(all)[1])
	if text := fmt.Sprint(got.partition.id(), got.offsets); text != "t-2 [0]" {
		t.Errorf("got %s, want the first offset of t-2", text)
	}
}

func TestProbeOutlastsABrokerThatLearnsOfAnElectionLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		learned := time.Now().Add(2 * time.Second)
		c.fetch = func(node int32, _ int64) fetched {
			if node == 3 && time.Now().Before(learned) {
				return failure(kerr.UnknownLeaderEpoch)
			}
			return batch()
		}
		if got, want := c.statesWith(t, t.Context(), Options{Probe: true}), "intact ok, intact ok, intact ok"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
