// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
)

// TestRandomHistories draws a log, and a fault that begins at any request. A directory may be missing, but never wrong.
func TestRandomHistories(t *testing.T) {
	const sequences = 200
	prepared := 0
	for seed := range uint64(sequences) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, random := newScene(t), rand.New(rand.NewPCG(seed, 0))
			batch := func(from, to int64) int64 { return from + 10*random.Int64N((to-from)/10) }
			s.start = batch(0, 100)
			s.local, s.epochs = batch(s.start, 200), []lookup.EpochStart{{Epoch: random.Int32N(2), Offset: s.start}}
			for e := s.epochs[0]; ; s.epochs = append(s.epochs, e) {
				if e.Epoch, e.Offset = e.Epoch+1+random.Int32N(2), e.Offset+batch(10, 200); e.Offset >= s.end {
					break
				}
			}
			for range random.IntN(4) {
				first := batch(s.start, 480)
				s.aborted = append(s.aborted, [2]int64{first, first + batch(10, 150)})
			}
			s.KeepLocal.bytes = max(random.Int64N(600)-300, 0) << 20
			history := *s.simLog
			fault, at := []func(kmsg.Response){
				func(kmsg.Response) {},
				func(kmsg.Response) { s.leaderEpoch++ },
				func(kmsg.Response) { s.epochs = s.epochs[len(s.epochs)-1:] }, // an emptied epoch file
				func(kmsg.Response) { s.configs["remote.storage.enable"] = "false" },
				func(r kmsg.Response) {
					if fetch, ok := r.(*kmsg.FetchResponse); ok {
						fetch.Topics[0].Partitions[0].ErrorCode = kerr.TopicAuthorizationFailed.Code
					}
				},
				func(r kmsg.Response) {
					if fetch, ok := r.(*kmsg.FetchResponse); ok {
						fetch.Topics = nil // a quota
					}
				},
			}[random.IntN(6)], random.IntN(40)
			s.change = func(_ int32, _ kmsg.Request, resp kmsg.Response) {
				if at--; at < 0 {
					fault(resp)
				}
			}
			if code, out := s.run(t.Context()); code != 0 {
				t.Fatalf("exit code %d:\n%s", code, out)
			}
			if got := s.directory(); got != "" {
				prepared++
				history.check(t, got)
			}
		})
	}
	if t.Logf("%d of %d were prepared", prepared, sequences); prepared < sequences/8 {
		t.Error("the faults leave too few to check")
	}
}

func (l *simLog) check(t *testing.T, directory string) {
	var start int64
	var epochs []string
	fmt.Sscanf(directory, "%d:", &start)
	for _, e := range l.epochs {
		if e.Offset < start {
			epochs = append(epochs, fmt.Sprint(e.Epoch, " ", e.Offset))
		}
	}
	inAbort := slices.ContainsFunc(l.aborted, func(a [2]int64) bool { return a[0] < start && a[1] >= start })
	if inAbort || start <= l.local || start > l.pending || start%10 != 0 || directory != fmt.Sprint(start, ": ", strings.Join(epochs, ", ")) {
		t.Errorf("the directory is %q for %+v", directory, *l)
	}
}
