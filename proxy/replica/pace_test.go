// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"testing"
	"time"

	"tiergate/rewrite"
)

const off = rewrite.ReplicaBootstrapOff

// localLeader has its whole log locally.
func localLeader() *leader {
	l := usualLeader()
	l.local = 0
	return l
}

// plainLeader has a topic without remote storage.
func plainLeader() *leader {
	l := localLeader()
	l.untiered, l.tiered, l.remote = true, -1, nil
	return l
}

// crowd returns a fetcher with fetch sessions, a replica that is in sync, and n empty ones.
func crowd(mode rewrite.ReplicaBootstrap, mover Mover, n int, of func() *leader) (f *fetcher, bystander *world) {
	f = newFetcher(mode, mover)
	f.sessions, bystander = true, f.add(plainLeader()).holds(450)
	f.step()
	for range n {
		f.add(of())
	}
	return f, bystander
}

func (f *fetcher) count(such func(*world) bool) (n int) {
	for _, w := range f.replicas {
		if such(w) {
			n++
		}
	}
	return n
}

func skipped(w *world) bool { return w.base == 400 }

func TestSlowStorageHoldsNothingUp(t *testing.T) {
	for name, c := range map[string]struct {
		mode     rewrite.ReplicaBootstrap
		mover    Mover
		of       func() *leader
		sessions bool
		// The times are simulated.
		least, most time.Duration
	}{
		"Kafka alone":      {off, nil, usualLeader, true, time.Minute, time.Hour},
		"always":           {everyone, nil, usualLeader, true, 0, 2 * time.Second},
		"moved":            {requested, &always{Move}, usualLeader, true, 0, 2 * time.Second},
		"without sessions": {requested, &always{Move}, usualLeader, false, 0, 2 * time.Second},
		"not chosen":       {requested, &always{Copy}, usualLeader, true, 0, 2 * time.Second},
	} {
		f, bystander := crowd(c.mode, c.mover, 100, c.of)
		f.download, f.sessions = 600*time.Millisecond, c.sessions
		if !f.runFor(4*time.Minute, f.allInSync) || bystander.longestWait < c.least || bystander.longestWait > c.most {
			t.Errorf("%s: all in sync: %t; the longest wait is %v", name, f.allInSync(), bystander.longestWait)
		}
		if n := f.count(skipped); n != 100 && c.mode != off && name != "not chosen" {
			t.Errorf("%s: %d have skipped", name, n)
		}
	}
}

// One Fetch between two bursts would not keep a busy partition in sync. Without a backoff, only tiergate leaves more.
func TestFetcherRestsBetweenBursts(t *testing.T) {
	f, _ := crowd(everyone, nil, 30, usualLeader)
	f.download, f.backoff = 600*time.Millisecond, 0
	began := f.now
	f.runFor(time.Hour, func() bool { return f.count(skipped) == 30 })
	if took, busy := f.now.Sub(began), 30*f.download; took < busy*4/3 || took > 2*busy {
		t.Errorf("%v of downloads within %v", busy, took)
	}
}

func TestFastStorageIsHardlyPaced(t *testing.T) {
	f, _ := crowd(requested, &always{Move}, 100, usualLeader)
	f.download = 5 * time.Millisecond
	if f.fetch(); f.count(skipped) != 1 {
		t.Errorf("the first Fetch moves %d, want 1", f.count(skipped))
	}
	f.fetch()
	if f.step(); f.count(skipped) != 1+maxMoves {
		t.Errorf("two bursts move %d, want %d", f.count(skipped), 1+maxMoves)
	}
}

// The leader itself demands these builds, so they are tried again, but one at a time, and with a rest.
func TestSilentStorageForBuildsThatKafkaDemands(t *testing.T) {
	f, bystander := crowd(everyone, nil, 8, usualLeader)
	f.timeout, f.noStorage = 10*time.Second, true
	if f.runFor(2*time.Minute, nil); f.timeouts != 3 || bystander.longestWait > 11*time.Second {
		t.Errorf("%d timeouts in 2 minutes, and a wait of %v", f.timeouts, bystander.longestWait)
	}
	if f.noStorage = false; !f.runFor(time.Minute, f.allInSync) {
		t.Error("not in sync when storage is back")
	}
}

// Kafka alone would have joined the ISR at the election, and not tried again.
func TestRewoundReplicasArePaced(t *testing.T) {
	f, bystander := crowd(requested, nil, 8, usualLeader)
	for _, w := range f.replicas[1:] {
		w.dropLog(400)
		w.reread()
	}
	f.timeout, f.noStorage = 10*time.Second, true
	if f.runFor(time.Minute, nil); bystander.longestWait > 11*time.Second {
		t.Errorf("a wait of %v", bystander.longestWait)
	}
}

func TestOneSilentSegmentTakesNotEveryTurn(t *testing.T) {
	f, _ := crowd(everyone, nil, 5, usualLeader)
	bad := f.replicas[1]
	f.timeout, f.downloading = 10*time.Second, func() bool {
		f.noStorage = f.follower.pace.building.topic == bad.name
		return false
	}
	if !f.runFor(time.Minute, func() bool { return f.count(skipped) == 5 && f.count((*world).inSync) == 5 }) {
		t.Errorf("%d are in sync, want all but one", f.count((*world).inSync))
	}
}

// A fetcher without a session sleeps when its only partition has failed. That is not the time of a download.
func TestBackoffIsNotTakenForSlowStorage(t *testing.T) {
	w := newWorld(usualLeader(), requested, &always{Move})
	w.backoff, w.blind = 6*time.Second, true
	w.fetch()
	if w.blind = false; !w.runFor(time.Minute, w.inSync) || !skipped(w) {
		t.Errorf("it starts at %d: %q", w.base, w.story())
	}
}

func TestLeavingEndsAllMovesSoon(t *testing.T) {
	for _, noStorage := range []bool{false, true} {
		mover := &always{Move}
		f, _ := crowd(requested, mover, 65, usualLeader)
		f.download, f.timeout = 800*time.Millisecond, 800*time.Millisecond
		f.runFor(time.Minute, func() bool { return f.count(skipped) >= 3 })
		f.noStorage = noStorage
		f.runFor(3*time.Second, nil)
		mover.choice = Copy
		if !f.runFor(5*time.Second, func() bool { return len(f.board.List(f.now)) == 0 }) {
			t.Errorf("still on the board: %v", f.board.List(f.now))
		}
		f.gates, f.noStorage = nil, false
		f.connect()
		if !f.runFor(time.Minute, f.allInSync) || f.count(func(w *world) bool { return w.harm != "" }) > 0 {
			t.Errorf("%d are in sync without tiergate", f.count((*world).inSync))
		}
	}
}

// The Board is all that tells of a replica whose fetcher waits for the plug-in.
func TestMovingOutlastsALongDownload(t *testing.T) {
	w := newWorld(usualLeader(), requested, &always{Move})
	w.noStorage, w.timeout = true, 3*statusTTL
	if w.step(); len(w.board.List(w.now)) != 1 || len(w.board.List(w.now.Add(maxDownload))) != 0 {
		t.Error("it is not on the board after the download, or for ever")
	}
}

// tiergate freezes during the download, and the kernel takes it out of the path. Kafka then builds the replica at L.
func TestBuildThatIsCutOff(t *testing.T) {
	for _, c := range []struct{ start, local int64 }{{0, 100}, {100, 200}} {
		w := newWorld(usualLeader(), requested, &always{Move})
		w.start, w.local = c.start, c.local
		w.downloading = func() bool {
			w.gates, w.downloading = nil, nil
			return true
		}
		if w.run(30) < 0 || w.harm != "" || w.base != c.local {
			t.Errorf("%+v: it starts at %d, harm %q", c, w.base, w.harm)
		}
	}
}

// Without a download of Kafka's own, a Mover changes nothing, also if remote storage is gone.
func TestMoverCausesNoDownload(t *testing.T) {
	for _, c := range []struct{ start, local, end int64 }{{0, 0, 0}, {0, 0, 250}, {100, 100, 0}, {0, 100, 100}, {0, 100, 250}} {
		w := newWorld(usualLeader(), requested, &always{Move})
		w.start, w.local, w.noStorage = c.start, c.local, true
		if c.end > 0 {
			w.holds(c.end)
		}
		if w.run(30) < 0 || w.builds > 0 || w.dropped > 0 || w.harm != "" {
			t.Errorf("%+v: %d downloads, %d records dropped, harm %q", c, w.builds, w.dropped, w.harm)
		}
	}
}

func TestWithoutBackoff(t *testing.T) {
	f, _ := crowd(requested, &always{Move}, 3, usualLeader)
	if f.backoff = 0; !f.runFor(10*time.Second, f.allInSync) || f.count(skipped) != 3 {
		t.Errorf("%d have skipped, and %d are in sync", f.count(skipped), f.count((*world).inSync))
	}

	// The leader's own error does not make the follower name the partition again either.
	f, _ = crowd(everyone, nil, 1, usualLeader)
	f.backoff, f.replicas[1].remote = 0, f.replicas[1].remote[:2]
	if !f.runFor(time.Minute, f.allInSync) {
		t.Errorf("X is in no segment: %q", f.story())
	}
}

func TestSessionStaysWithABackoff(t *testing.T) {
	for _, backoff := range []time.Duration{time.Second, 5 * time.Second} {
		f, _ := crowd(requested, &always{Move}, 10, usualLeader)
		f.backoff, f.download = backoff, 600*time.Millisecond
		if !f.runFor(2*time.Minute, f.allInSync) || f.fullCount != 1 {
			t.Errorf("backoff %v: %d full Fetches, want 1", backoff, f.fullCount)
		}
	}
}
