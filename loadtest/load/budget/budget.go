// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package budget keeps a load test from filling the disks of a cluster that it did not start.
//
// A budget is the number of bytes that a run may have on the disks at one time. All replicas count against the fullest
// disk, because the controller chooses their places, and because brokers may share a disk.
//
// A broker keeps the files of a deleted topic for log.segment.delete.delay.ms, and no request lists them. So a deleted
// topic counts until that delay has passed and the free space of every broker shows that the room is back. If the free
// space of a broker is unknown, deleted topics count for the whole run.
package budget

import (
	"errors"
	"fmt"
	"sync/atomic"

	"tiergate/internal/output"
	"tiergate/internal/program"
)

const (
	mebibyte = 1 << 20
	// blindLimit applies if the free space of a broker is unknown. It is enough for the scenario quick-cluster.
	blindLimit = 40 * mebibyte
	// By default, a run uses a tenth of the free space. The user may raise that to a half.
	defaultDivisor = 10
	raisedDivisor  = 2
	// A run stops if other writers take a further tenth.
	othersDivisor = 10
)

// Request is what a run wants to write. Its sizes are bytes before replication.
type Request struct {
	// Need is the least with which the run can work.
	Need int64
	// Peak is the most of Need that is on the disks at one time. 0 stands for all of it.
	Peak int64
	// Limit is the value of --write-limit, or 0.
	Limit int64
	// Replicas is the highest replication factor of the run's topics, at least 1.
	Replicas int
}

// Budget is what a run may write to one cluster. It is safe for concurrent use.
type Budget struct {
	room    Room
	request Request
	limit   int64
	// origin says where the limit comes from.
	origin string
	halt   func(error)

	taken  atomic.Int64
	halted atomic.Bool

	// deleted has the deleted topics whose delay has not passed, the oldest first. overdue is what the other deleted
	// topics still count. Only the goroutine that calls Deleted and Await uses these fields.
	deleted []deletion
	overdue int64
}

// New returns the budget for a request, or an error that tells the user why the request does not fit. The budget calls
// halt with the reason if the run must stop, possibly more than once.
func New(room Room, request Request, halt func(error)) (*Budget, error) {
	b := &Budget{room: room, request: request, halt: halt}
	b.limit, b.origin = b.chooseLimit()
	if !b.allows(b.limit) {
		return nil, fmt.Errorf("--write-limit is %s, which is more than half of the free space: %s", b.size(b.limit), room)
	}
	need, what := request.Need, "to write"
	if b.SeesAllDisks() && request.Peak > 0 && request.Peak < need {
		need, what = request.Peak, "room at one time for"
	}
	if need > b.limit {
		return nil, fmt.Errorf("the run needs %s %s, but its limit is %s (%s): %s; %s",
			what, b.size(need), output.Bytes(b.limit), b.origin, room, b.remedy(need))
	}
	return b, nil
}

func (b *Budget) chooseLimit() (limit int64, origin string) {
	if b.request.Limit > 0 {
		return b.request.Limit, "set by --write-limit"
	}
	share, known := b.share(defaultDivisor)
	if known && (b.room.unknown == nil || share < blindLimit) {
		return share, "a tenth of the free space"
	}
	return blindLimit, "the default if the free space is unknown"
}

// share returns how many bytes fit, with their replicas, into a part of the free space of the fullest disk.
func (b *Budget) share(divisor int64) (bytes int64, known bool) {
	if len(b.room.disks) == 0 {
		return 0, false
	}
	return b.room.disks[0].free / divisor / int64(b.request.Replicas), true
}

// allows reports whether the user may set this limit.
func (b *Budget) allows(limit int64) bool {
	most, known := b.share(raisedDivisor)
	return !known || limit <= most
}

// remedy says how a run that does not fit can work.
func (b *Budget) remedy(need int64) string {
	const shorten = "shorten the run with --phase, --rounds or --duration"
	enough := (need + mebibyte - 1) / mebibyte
	if !b.allows(enough * mebibyte) {
		return "free some space, or " + shorten
	}
	return fmt.Sprintf("set --write-limit %dMiB or more, or %s", enough, shorten)
}

// size writes a size, and what its replicas make of it.
func (b *Budget) size(bytes int64) string {
	if b.request.Replicas == 1 {
		return output.Bytes(bytes)
	}
	replicated := output.Bytes(float64(bytes) * float64(b.request.Replicas))
	return fmt.Sprintf("%s, or %s with %s", output.Bytes(bytes), replicated, program.Count(b.request.Replicas, "replica"))
}

// String says how much the run writes at most, and how much room there is.
func (b *Budget) String() string {
	text := fmt.Sprintf("the run writes at most %s (%s); %s", b.size(b.limit), b.origin, b.room)
	if len(b.room.disks) > 0 {
		text += fmt.Sprintf("; the run stops if a disk has less than %s free", output.Bytes(b.floor()))
	}
	return text
}

// Left returns the bytes that are not taken yet.
func (b *Budget) Left() int64 { return max(0, b.limit-b.taken.Load()) }

// ErrHalted says that a budget has halted the run. The reason went to the function that New was given.
var ErrHalted = errors.New("the run may write no more")

// Take must be called before bytes are written. If it returns ErrHalted, they must not be written. A nil budget has no
// limit.
func (b *Budget) Take(bytes int64) error {
	if b == nil {
		return nil
	}
	if b.halted.Load() {
		return ErrHalted
	}
	if b.taken.Add(bytes) > b.limit {
		b.stop(fmt.Errorf("the run has reached its limit of %s (%s), because it took longer than planned: raise --write-limit",
			output.Bytes(b.limit), b.origin))
		return ErrHalted
	}
	return nil
}

// stop reports the reason first, so that the run has it when a writer gets ErrHalted.
func (b *Budget) stop(reason error) {
	b.halt(reason)
	b.halted.Store(true)
}
