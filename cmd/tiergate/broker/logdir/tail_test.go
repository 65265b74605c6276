// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
)

// countedBatch has ten offsets, and that many records.
func countedBatch(first int64, records uint32, attributes uint16) string {
	b := validBatch(first, 1)
	binary.BigEndian.PutUint16(b[attributesPosition:], attributes)
	binary.BigEndian.PutUint32(b[countPosition:], records)
	return string(b)
}

func TestTail(t *testing.T) {
	const transactional = 1 << 4
	whole := countedBatch(40, 10, 0) + countedBatch(50, 10, 0)
	for name, c := range map[string]struct {
		// newer is the second segment. The first one has the records 20 to 39.
		newer     string
		from, end int64
		// want has the records or the error, and the base offsets of the segments.
		want string
	}{
		"one batch":               {whole, 50, 60, "10 [40]"},
		"a whole segment":         {whole, 40, 60, "20 [40]"},
		"two segments":            {whole, 30, 60, "30 [20 40]"},
		"a truncated log":         {whole, 30, 40, "10 [20]"},
		"a torn batch at the end": {whole[:130], 30, 50, "20 [20 40]"},
		"a marker":                {countedBatch(40, 10, transactional) + countedBatch(50, 1, transactional|controlAttribute), 40, 60, "10 [40]"},
		"compaction":              {countedBatch(40, 0, 0) + countedBatch(70, 3, 0), 40, 80, "3 [40]"},
		"damage":                  {whole[:100] + strings.Repeat("x", 100), 40, 60, "no valid batch at offset 50 [40]"},
		"too many records":        {countedBatch(40, 11, 0), 40, 50, "no valid batch at offset 40 [40]"},
		"within a batch":          {whole, 45, 60, "offset 45 is in the middle of a batch [40]"},
	} {
		f := killedLog()
		f[older+".log"] = countedBatch(20, 10, 0) + countedBatch(30, 10, 0)
		f[newer+".log"] = c.newer
		set := f.open(t)
		tail, err := set.Loader().Tail(t.Context(), set.PartitionDir(loaded), c.from, c.end)

		var bases []int64
		for _, segment := range tail.Segments {
			base, _ := baseOf(segment)
			bases = append(bases, base)
		}
		got := fmt.Sprint(tail.Records, bases)
		if err != nil {
			_, cause, _ := strings.Cut(err.Error(), ": ")
			got = fmt.Sprint(cause, " ", bases)
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestATailThatIsNotCountedStillHasItsFiles(t *testing.T) {
	set := killedLog().open(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if tail, err := set.Loader().Tail(ctx, set.PartitionDir(loaded), 30, 60); err == nil || len(tail.Segments) != 2 {
		t.Errorf("got %+v, %v", tail, err)
	}
}
