// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"reflect"
	"testing"

	"tiergate/cache/tiered"
	"tiergate/upstream/lookup"
)

// The leader has epoch 5, and its log ends at 100. The follower returns no offset for -5.
func TestLoss(t *testing.T) {
	live := func(epoch int32, first, end int64) tiered.Upload {
		var u tiered.Upload
		u.Epochs = []tiered.EpochOffset{{Epoch: epoch, Offset: first}}
		u.End = end
		return u
	}
	deleted := live(1, 100, 300)
	deleted.Deleted = true

	for name, c := range map[string]struct {
		uploads []tiered.Upload
		want    *Loss
	}{
		"no upload":                    {nil, nil},
		"all is uploaded":              {[]tiered.Upload{live(1, 0, 100)}, nil},
		"an upload during the check":   {[]tiered.Upload{live(5, 90, 200)}, nil},
		"an election during the check": {[]tiered.Upload{live(6, 90, 200)}, nil},
		"a short leader":               {[]tiered.Upload{live(0, 0, 150), live(1, 150, 300)}, &Loss{100, 300, true, []int32{2}}},
		"deleted segments":             {[]tiered.Upload{deleted}, &Loss{100, 300, false, []int32{2}}},
		"a newer history is uploaded":  {[]tiered.Upload{live(1, 0, 300), live(4, 50, 80)}, &Loss{100, 300, false, []int32{2}}},
	} {
		p := &Partition{Leader: 1, LeaderEpoch: 5, Replicas: []*Replica{{Node: 1, End: 100}}}
		p.Replicas = append(p.Replicas, &Replica{Node: 2, End: 100, tiered: lookup.Offset{Offset: -1}})
		if got := p.lossIn(c.uploads); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
