// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// starting is how node 3 responds to reads after its start.
type starting struct {
	// The manager is initialized after the first time, and has loaded the partition after the second. -5 is set after the third.
	initialized, loaded, tiered time.Duration
	// ready is the response of the storage from then on.
	ready fetched
	// lacksTiered is a broker before Kafka 3.9.
	lacksTiered bool
	// throttle is in every response to a Fetch, and remoteQuota in the broker's config.
	throttle    int32
	remoteQuota string
}

// cluster returns the brokers, and the number of reads through node 3.
func (b starting) cluster() (c *cluster, reads *int) {
	c, reads = newCluster(), new(0)
	began := time.Now()
	c.fetch = func(node int32, _ int64) fetched {
		if node != 3 {
			return batch()
		}
		*reads++
		switch age := time.Since(began); {
		case age < b.initialized:
			return failure(kerr.UnknownServerError)
		case age < b.loaded:
			return failure(kerr.ReplicaNotAvailable)
		}
		return b.ready
	}
	c.edit = func(node int32, req kmsg.Request, resp kmsg.Response) {
		if node != 3 {
			return
		}
		switch resp := resp.(type) {
		case *kmsg.FetchResponse:
			resp.ThrottleMillis = b.throttle
		case *kmsg.DescribeConfigsResponse:
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{
				ResourceName: "3", Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: remoteFetchQuota, Value: &b.remoteQuota}},
			}}
		case *kmsg.ListOffsetsResponse:
			got := &resp.Topics[0].Partitions[0]
			switch {
			case req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp != codec.LatestTieredTimestamp:
			case b.lacksTiered:
				got.ErrorCode = kerr.UnsupportedVersion.Code
			case time.Since(began) < b.tiered:
				got.Offset = -1
			}
		}
	}
	return c, reads
}

func TestPatience(t *testing.T) {
	const s, never = time.Second, time.Hour
	wrongBucket, empty := failure(kerr.UnknownServerError), fetched{PreferredReadReplica: -1}
	const ok, unreadable, notRead = "intact ok", "unreadable read_fails failed", "unknown not_read unknown"
	for name, c := range map[string]struct {
		broker starting
		want   string
		reads  int
	}{
		"a manager that is 5 s late":                 {starting{initialized: 5 * s, tiered: 30 * s, ready: batch()}, ok, 6},
		"a partition that takes 8 s to load":         {starting{loaded: 8 * s, tiered: 30 * s, ready: batch()}, ok, 8},
		"a manager that outlasts the wait":           {starting{initialized: never, tiered: never}, notRead, 14},
		"a partition that outlasts the wait":         {starting{loaded: never, tiered: never}, notRead, 14},
		"ready between a read and the lookup":        {starting{initialized: 5 * s, tiered: 4 * s, ready: batch()}, ok, 6},
		"a wrong bucket":                             {starting{ready: wrongBucket}, unreadable, 3},
		"a wrong bucket after a start":               {starting{loaded: 3 * s, tiered: 4 * s, ready: wrongBucket}, unreadable, 7},
		"a wrong bucket, and no sign of the manager": {starting{loaded: 3 * s, tiered: never, ready: wrongBucket}, notRead, 14},
		"an old broker that starts":                  {starting{initialized: 5 * s, lacksTiered: true, ready: batch()}, ok, 6},
		"an old broker with a wrong bucket":          {starting{lacksTiered: true, ready: wrongBucket}, unreadable, 14},
		"lost metadata":                              {starting{tiered: never, ready: failure(kerr.OffsetOutOfRange)}, "unreadable no_metadata failed", 3},
		"slow storage":                               {starting{ready: empty, remoteQuota: "9223372036854775807"}, notRead, 14},
		"a timeout":                                  {starting{ready: failure(kerr.RequestTimedOut)}, notRead, 14},
		"a client's quota":                           {starting{ready: empty, throttle: 500}, "intact unknown", 3},
		"a quota for downloads":                      {starting{ready: empty, remoteQuota: "1000000"}, "intact unknown", 3},
		"a quota excuses no start":                   {starting{loaded: never, throttle: 500}, notRead, 14},
		"a denial":                                   {starting{ready: failure(kerr.TopicAuthorizationFailed)}, "intact unknown", 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			of, reads := c.broker.cluster()
			got := of.statesWith(t, t.Context(), Options{Probe: true, Patience: 20 * s})
			if want := "intact ok, intact ok, " + c.want; got != want || *reads != c.reads {
				t.Errorf("%s: got %s after %d reads, want %s after %d", name, got, *reads, want, c.reads)
			}
		})
	}
}

func TestReadOutlastsAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		of, _ := starting{initialized: 5 * time.Second, loaded: 15 * time.Second, tiered: time.Hour, ready: batch()}.cluster()
		if got, want := of.statesWith(t, t.Context(), Options{Read: true, Patience: 20 * time.Second}), "intact ok, intact ok, intact ok"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestReadWithoutAResultIsNotKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		of, _ := starting{loaded: 30 * time.Second, ready: batch()}.cluster()
		var earlier []*Partition
		for _, want := range []string{"unknown not_read unknown", "intact ok"} {
			options := Options{Probe: true, Patience: 20 * time.Second, Earlier: earlier}
			earlier, _ = newSurvey(of.broker(1), of.broker, options).take(t.Context(), []string{"t"})
			if got := statesOf(earlier[0]); got != "intact ok, intact ok, "+want {
				t.Errorf("got %s, want %s for node 3", got, want)
			}
		}
	})
}
