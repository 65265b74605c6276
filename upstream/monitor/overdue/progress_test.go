// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package overdue

import (
	"testing"

	"tiergate/codec"
)

func TestOf(t *testing.T) {
	tiered, local := Topic{RemoteStorage: codec.RemoteStorageEnabled}, Topic{RemoteStorage: codec.RemoteStorageDisabled}
	for name, c := range map[string]struct {
		offsets Offsets
		topic   Topic
		pending int64
		why     Reason
	}{
		"in part":                 {Offsets{0, 99, 100, 150}, Topic{}, 50, ""},
		"nothing yet":             {Offsets{0, -1, 0, 150}, Topic{}, 150, ""},
		"all":                     {Offsets{0, 149, -1, 150}, Topic{}, 0, ""},
		"appended meanwhile":      {Offsets{0, 149, -1, 153}, Topic{}, 3, ""},
		"deleted past the upload": {Offsets{150, 99, -1, 150}, Topic{}, 0, ""},
		"new":                     {Offsets{-1, -1, -1, 0}, Topic{}, 0, ""},
		"emptied":                 {Offsets{150, -1, -1, 150}, tiered, 0, ""},
		"not tiered":              {Offsets{0, -1, -1, 3000}, local, 0, ""},
		"restarted":               {Offsets{0, -1, -1, 3000}, tiered, 0, ReasonLeaderUnaware},
		"restarted, no copying":   {Offsets{0, -1, -1, 3000}, Topic{codec.RemoteStorageEnabled, true}, 0, ReasonCopyDisabled},
		"config denied":           {Offsets{0, -1, -1, 3000}, Topic{RemoteStorage: codec.RemoteStorageUnknown}, 0, ReasonNoConfig},
	} {
		p := ProgressOf(c.offsets, c.topic)
		if pending, known := p.Pending(); pending != c.pending || known != (c.why == "") || p.Unknown() != c.why {
			t.Errorf("%s: %d pending, known %t, reason %q; want %d, %q", name, pending, known, p.Unknown(), c.pending, c.why)
		}
	}
	if why := (Progress{}).Unknown(); why != ReasonNoOffsets {
		t.Errorf("the zero value has the reason %q, want %q", why, ReasonNoOffsets)
	}
}
