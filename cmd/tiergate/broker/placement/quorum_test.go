// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"slices"
	"testing"
)

func TestOnlyTheNeededVotersStartFirst(t *testing.T) {
	for _, c := range []struct {
		quorum Quorum
		want   []int32
	}{
		{quorum: Quorum{Responding: 1, Silent: []int32{2, 1}, Followed: -1}, want: []int32{1}},
		{quorum: Quorum{Responding: 1, Silent: []int32{1, 2}, Followed: 1}, want: []int32{2}},
		{quorum: Quorum{Responding: 2, Silent: []int32{1}, Followed: 1}},
		{quorum: Quorum{Responding: 1, Silent: []int32{1, 2, 3, 4}, Followed: 2}, want: []int32{1, 3}},
		{quorum: Quorum{Responding: 1, Silent: []int32{-1, -1}, Followed: -1}},
	} {
		got := slices.DeleteFunc([]int32{1, 2, 3, 4}, func(node int32) bool { return !c.quorum.NeedsFirst(node) })
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
