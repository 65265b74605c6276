// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"os"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

// descriptors counts the open descriptors of this process.
func descriptors(t *testing.T) int {
	t.Helper()
	names, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(names)
}

// Pipes that cannot be opened, or that the user may not have large, are done without; none
// is left open.
func TestPipesThatCannotBeHad(t *testing.T) {
	for name, change := range map[string]func(*System){
		"no descriptor": func(s *System) { s.Pipe = func([]int, int) error { return unix.EMFILE } },
		"soft limit":    func(s *System) { s.Resize = func(int, int) (int, error) { return 0, unix.EPERM } },
		"small":         func(s *System) { s.Resize = func(int, int) (int, error) { return 4096, nil } },
	} {
		sys := Kernel()
		change(&sys)
		p := pipes{sys: &sys, limit: 1, all: new(atomic.Int64)}
		before := descriptors(t)
		if got := p.take(); got != nil || p.none != 1 || p.open != 0 || p.all.Load() != 0 || descriptors(t) != before {
			t.Errorf("%s: got %v, %d are open, %d descriptors, before %d", name, got, p.open, descriptors(t), before)
		}
	}
}

// Under a low limit, only the first pipe is large, where the system allows that. Loops that share pipes share their limit.
func TestSizesAndLimitOfPipes(t *testing.T) {
	for most, first := range map[int]int{largePipeSize: largePipeSize, pipeSize: pipeSize} {
		sys := Kernel()
		sys.Resize = func(_, size int) (int, error) {
			if size > most {
				return 0, unix.EPERM
			}
			return size, nil
		}
		one, other := NewLoop(nil, &sys, 2), NewLoop(nil, &sys, 2)
		other.SharePipes(one)
		a, b := one.pipes.take(), one.pipes.take()
		if a.size != first || b.size != pipeSize || other.pipes.take() != nil {
			t.Errorf("at most %d bytes: pipes of %d and %d, and %d on the other loop", most, a.size, b.size, other.pipes.open)
		}
		one.pipes.drop(a)
		one.pipes.drop(b)
		other.pipes.drop(other.pipes.take())
	}
}

// Large pipes take half of the limit, and all pipes together no more memory than small ones and one large one would.
func TestLargePipesCountTwice(t *testing.T) {
	const limit = 128
	sys := Kernel()
	sys.Resize = func(_, size int) (int, error) { return size, nil }
	p := pipes{sys: &sys, limit: limit, all: new(atomic.Int64)}

	var open []*pipe
	sizes := map[int]int{}
	for taken := p.take(); taken != nil; taken = p.take() {
		open = append(open, taken)
		sizes[taken.size]++
	}
	if large, small := sizes[largePipeSize], sizes[pipeSize]; large != 32 || 2*large+small != limit+1 {
		t.Errorf("got %d large pipes and %d small ones", large, small)
	}
	for _, taken := range open {
		p.drop(taken)
	}
	if left := p.all.Load(); left != 0 {
		t.Errorf("%d shares are left without a pipe", left)
	}
}

// The smaller pipes that were opened for lagging readers do not replace the large one.
func TestLargePipeIsUsedFirstAndClosedLast(t *testing.T) {
	sys := Kernel()
	sys.Resize = func(_, size int) (int, error) { return size, nil }
	p := pipes{sys: &sys, limit: 3, all: new(atomic.Int64)}
	defer p.close()

	for _, taken := range []*pipe{p.take(), p.take(), p.take()} {
		p.give(taken)
	}
	for ticks := range 3 {
		taken := p.take()
		if taken.size != largePipeSize || p.open != 3-ticks {
			t.Errorf("after %d ticks: got a pipe of %d bytes, and %d are open", ticks, taken.size, p.open)
		}
		p.give(taken)
		p.trim()
	}
}
