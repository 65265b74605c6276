// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/stand"
	"tiergate/upstream/login"
	"tiergate/upstream/lookup"
)

// Each turn of a bootstrap server that is silent would cost init the time of a request.
func TestLaterRequestsGoToOneBroker(t *testing.T) {
	cluster, err := sim.New(sim.Options{})
	stand.Must(t, err)
	bounded.Cleanup(t, cluster.Close)
	client, err := Open(t.Context(), cluster.Addresses(), login.Flags{}, Options{Software: "test", Timeout: time.Minute})
	stand.Must(t, err)
	bounded.Cleanup(t, client.Close)
	resp, err := lookup.BrokersRequest().RequestWith(t.Context(), client)
	stand.Must(t, err)
	brokers := lookup.Brokers(resp)
	responding := client.toResponding(t.Context(), brokers)

	var elsewhere atomic.Int32
	fake := cluster.Kfake()
	fake.ControlKey(kmsg.DescribeACLs.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		if fake.CurrentNode() != brokers[0].NodeID {
			elsewhere.Add(1)
		}
		return nil, nil, false
	})
	for range 3 * len(brokers) {
		_, err := kmsg.NewPtrDescribeACLsRequest().RequestWith(t.Context(), responding)
		stand.Must(t, err)
	}
	if len(brokers) < 2 || elsewhere.Load() > 0 {
		t.Errorf("%d requests went to another of the %d brokers", elsewhere.Load(), len(brokers))
	}
}
