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

type fetched = kmsg.FetchResponseTopicPartition

func batch() fetched { return fetched{RecordBatches: []byte{1}, PreferredReadReplica: -1} }

func failure(err *kerr.Error) fetched { return fetched{ErrorCode: err.Code, PreferredReadReplica: -1} }

// Each case says how node 3 responds. The offsets 0 to 1199 are only remote.
func TestRead(t *testing.T) {
	empty := fetched{PreferredReadReplica: -1}
	always := func(got fetched) func(*cluster, int64, int) fetched {
		return func(*cluster, int64, int) fetched { return got }
	}
	when := func(is bool, got fetched) fetched {
		if is {
			return got
		}
		return batch()
	}
	deleteUpTo := func(c *cluster, start, offset int64) fetched {
		c.logs[1].DeleteRecords(start)
		return when(offset < start, failure(kerr.OffsetOutOfRange))
	}
	for name, c := range map[string]struct {
		respond func(c *cluster, offset int64, try int) fetched
		want    string
		offsets []int64
	}{
		"readable": {always(batch()), "intact ok", []int64{0, 1199}},
		"the oldest fails": {
			func(_ *cluster, at int64, _ int) fetched { return when(at == 0, failure(kerr.UnknownServerError)) },
			"unreadable read_fails failed",
			[]int64{0, 0, 0},
		},
		"the newest fails": {
			func(_ *cluster, at int64, _ int) fetched { return when(at > 0, failure(kerr.OffsetOutOfRange)) },
			"unreadable no_metadata failed",
			[]int64{0, 1199, 1199, 1199},
		},
		"each needs three tries": {
			func(_ *cluster, _ int64, try int) fetched { return when(try%3 != 0, empty) }, "intact ok", []int64{0, 0, 0, 1199, 1199, 1199},
		},
		"no records": {always(empty), "unknown not_read failed", []int64{0, 0, 0}},
		"denied":     {always(failure(kerr.TopicAuthorizationFailed)), "unknown not_read failed", []int64{0, 0, 0}},
		"the oldest is deleted": {
			func(c *cluster, at int64, _ int) fetched { return deleteUpTo(c, 400, at) }, "intact ok", []int64{0, 400, 1199},
		},
		"all are deleted": {func(c *cluster, at int64, _ int) fetched { return deleteUpTo(c, 1200, at) }, "intact", []int64{0}},
		"each is deleted": {
			func(c *cluster, at int64, _ int) fetched { return deleteUpTo(c, at+1, at) }, "unknown not_read failed", []int64{0, 1, 2, 3, 4, 5},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				of := newCluster()
				var offsets []int64
				of.fetch = func(node int32, offset int64) fetched {
					if node != 3 {
						t.Errorf("node %d was read", node)
					}
					offsets = append(offsets, offset)
					return c.respond(of, offset, len(offsets))
				}
				got := of.statesWith(t, t.Context(), Options{Read: true, Node: new(int32(3))})
				if want := "intact, intact, " + c.want; got != want || !slices.Equal(offsets, c.offsets) {
					t.Errorf("got %s after reads of %v, want %s after %v", got, offsets, want, c.offsets)
				}
			})
		})
	}
}

func TestReadLeavesFindingsAndOneFailureProvesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.logs[3] = withoutEpochs(200)
		c.fetch = func(int32, int64) fetched { return failure(kerr.UnknownServerError) }
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond) // one pause, and one try
		defer cancel()
		if got, want := c.statesWith(t, ctx, Options{Read: true}), "unknown not_read failed, unknown not_read failed, damaged no_epochs"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestSampleCoversTopicsFirst(t *testing.T) {
	var all []*Partition
	for _, topic := range []string{"a", "b", "c"} {
		for i := range int32(3) {
			all = append(all, &Partition{Topic: topic, Partition: i, Replicas: []*Replica{{Node: 1, State: Intact, LocalStart: 5}}})
		}
	}
	var got []string
	for _, one := range newSurvey(nil, nil, Options{Sample: 4}).sample(all)[1] {
		got = append(got, one.partition.id().String())
	}
	if want := "[a-0 b-0 c-0 a-1]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestOtherPartitionsAreLeftOut(t *testing.T) {
	c := newCluster()
	for _, opts := range []Options{{Node: new(int32(4))}, {Only: func(string, int32) bool { return false }}} {
		if all, err := newSurvey(c.broker(1), c.broker, opts).take(t.Context(), []string{"t"}); len(all) > 0 || err != nil {
			t.Errorf("got %v, %v, want no partition", all, err)
		}
	}
}
