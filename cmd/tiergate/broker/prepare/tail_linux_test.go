// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"testing"

	"tiergate/upstream/lookup"
)

// The broker has crashed as the leader of epoch 4, with the offsets up to 409. Node 1 has taken over at offset 405.
func TestACrashedLeaderIsHeldOnlyForCommittedRecords(t *testing.T) {
	for name, c := range map[string]struct {
		highWatermark, leaderEnd int64
		// leaderEpoch is the leader's epoch below offset 405.
		leaderEpoch int32
		code        int
	}{
		"an uncommitted tail":    {highWatermark: 405, leaderEnd: 420, leaderEpoch: 4},
		"an unclean election":    {highWatermark: 406, leaderEnd: 420, leaderEpoch: 4, code: 2},
		"an unknown mark":        {leaderEnd: 420, leaderEpoch: 4, code: 2},
		"the tail can be kept":   {highWatermark: 405, leaderEnd: 405, leaderEpoch: 4, code: 2},
		"an epoch that it lacks": {highWatermark: 405, leaderEnd: 420, leaderEpoch: 3, code: 2},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, _ := lostScene(t)
			s.followsLeader()
			s.epochs = []lookup.EpochStart{{Epoch: 1, Offset: 50}, {Epoch: c.leaderEpoch, Offset: 200}, {Epoch: 7, Offset: 405}}
			s.end = c.leaderEnd
			s.write(s.dirs[0]+"/replication-offset-checkpoint", fmt.Appendf(nil, "0\n1\norders 0 %d\n", c.highWatermark))
			s.expect(t.Context(), c.code, fmt.Sprintf(`"latched":%t`, c.code != 0), "400: 1 50, 4 200")
		})
	}
}

// Node 2 has crashed as the leader of epoch 4, and runs again. The broker has taken over at offset 400, and has written.
func TestALastLeaderIsHeldOnlyForCommittedRecords(t *testing.T) {
	for name, c := range map[string]struct {
		highWatermark int64
		// tailEpoch is that of node 2 from offset 400 on.
		tailEpoch int32
		code      int
	}{
		"an uncommitted tail": {highWatermark: 400, tailEpoch: 4},
		"an older mark":       {highWatermark: 150, tailEpoch: 4},
		"a tail of its own":   {highWatermark: 400, tailEpoch: 5},
		"an unclean election": {highWatermark: 401, tailEpoch: 4, code: 2},
		"an unknown mark":     {tailEpoch: 4, code: 2},
		"a newer tail":        {highWatermark: 400, tailEpoch: 9, code: 2},
	} {
		for _, uploads := range []int64{0, 4} {
			t.Run(fmt.Sprint(name, " ", uploads), func(t *testing.T) {
				s, metadata, _ := lostScene(t)
				metadata.end = uploads
				s.hasTakenOver(c.highWatermark)
				if c.tailEpoch > 4 {
					s.epochs = append(s.epochs, lookup.EpochStart{Epoch: c.tailEpoch, Offset: 400})
				}
				s.expect(t.Context(), c.code, fmt.Sprintf(`"latched":%t`, c.code != 0), "400: 1 50, 4 200, 7 400")
			})
		}
	}
}
