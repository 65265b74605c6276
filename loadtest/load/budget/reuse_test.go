// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package budget

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestPeakCountsOnlyIfAllDisksAreSeen(t *testing.T) {
	f := func(peak int64, room Room, want string) {
		t.Helper()
		_, err := New(room, Request{Need: 5000 * mebibyte, Peak: peak * mebibyte, Replicas: 1}, nil)
		if got := fmt.Sprint(err); !strings.HasPrefix(got, want) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	f(100, roomOf(t, withFree(1000)), "<nil>")
	f(101, roomOf(t, withFree(1000)), "the run needs room at one time for 101 MiB, but its limit is 100 MiB")
	f(1, roomOf(t, denying), "the run needs to write 4.9 GiB")
	f(1, roomOf(t, withFree(1000), down), "the run needs to write 4.9 GiB")
}

// The limit is 100 MiB with 2 replicas, and a deleted topic has taken 80 MiB of it. The next turn needs 50 MiB.
func TestAwait(t *testing.T) {
	rest := int64(21 * mebibyte)
	f := func(then broker, after, wantWait time.Duration, wantLeft int64, wantReason string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			large := &changing{now: withFree(9000)}
			var reason error
			b, err := New(roomOf(t, withFree(2000), large.respond), Request{Replicas: 2}, func(err error) { reason = err })
			if err != nil {
				t.Fatal(err)
			}
			if err := b.Take(80 * mebibyte); err != nil {
				t.Fatal(err)
			}
			large.become(withFree(9000 - 160))
			b.Deleted(80*mebibyte, time.Minute)
			time.AfterFunc(after-time.Millisecond, func() { large.become(then) })

			began := time.Now()
			err = b.Await(t.Context(), 50*mebibyte, rest)
			if waited := time.Since(began); waited != wantWait || b.Left() != wantLeft*mebibyte {
				t.Errorf("%d MiB are left after %v, want %d after %v", b.Left()/mebibyte, waited, wantLeft, wantWait)
			}
			if errors.Is(err, ErrHalted) != (wantReason != "") || !strings.Contains(fmt.Sprint(reason), wantReason) {
				t.Errorf("error %v with the reason %v, want %q", err, reason, wantReason)
			}
		})
	}
	const giveUp = time.Minute + removalTimeout + watchEvery
	f(withFree(9000), time.Minute, time.Minute, 100, "")
	f(withFree(9000), 150*time.Second, 150*time.Second, 100, "")
	f(withFree(9000-60), time.Minute, time.Minute, 70, "")
	// Room that others have freed does not shorten the delay, or raise the limit.
	f(withFree(20000), time.Second, time.Minute, 100, "")
	f(withFree(9000-160), time.Minute, giveUp, 20, "has not come back within 2m0s: a disk has 8.6 GiB free (/d0 of broker 1), and had 8.8 GiB")
	f(down, time.Second, giveUp, 20, "the free space is unknown, because DescribeLogDirs failed at broker 1")

	// Other clients have taken the room, but what is left is enough for all further turns.
	rest = 20 * mebibyte
	f(withFree(9000-160), time.Minute, giveUp, 20, "")
}
