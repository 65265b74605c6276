// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package budget

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

const (
	// readTimeout bounds one DescribeLogDirs request, with its connection and login.
	readTimeout = 15 * time.Second
	// watchEvery is the time between two requests to a broker while a run goes on.
	watchEvery = time.Second
)

// Room is the free space of a cluster before a run.
type Room struct {
	// disks has the fullest log directory of each broker that has told its free space, the fullest of all first.
	disks []disk
	// unknown says why a broker is missing from disks, or is nil.
	unknown error
}

// disk is the file system of a log directory.
type disk struct {
	broker kmsg.Requestor
	nodeID int32
	dir    string
	free   int64
}

// ReadRoom requests the free space from brokers, which are given by their node ids.
func ReadRoom(ctx context.Context, brokers map[int32]kmsg.Requestor) Room {
	var room Room
	var mu sync.Mutex
	var wg sync.WaitGroup
	for nodeID, broker := range brokers {
		wg.Go(func() {
			d, err := fullestDisk(ctx, nodeID, broker)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				room.unknown = err
				return
			}
			room.disks = append(room.disks, d)
		})
	}
	wg.Wait()
	if len(brokers) == 0 {
		room.unknown = errors.New("the cluster lists no broker")
	}
	slices.SortFunc(room.disks, func(a, b disk) int {
		return cmp.Or(cmp.Compare(a.free, b.free), cmp.Compare(a.nodeID, b.nodeID))
	})
	return room
}

// fullestDisk returns the log directory of a broker that has the least free space. Its error completes the sentence "the
// free space is unknown, because".
func fullestDisk(ctx context.Context, nodeID int32, broker kmsg.Requestor) (disk, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	dirs, err := lookup.LogDirs(ctx, broker, []lookup.Partition{})
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return disk{}, errors.New("the user lacks the ACL DESCRIBE on the cluster")
	}
	if err != nil {
		return disk{}, fmt.Errorf("DescribeLogDirs failed at broker %d: %w", nodeID, err)
	}

	// An offline directory gets no partitions.
	dirs = slices.DeleteFunc(dirs, func(d kmsg.DescribeLogDirsResponseDir) bool { return d.ErrorCode == kerr.KafkaStorageError.Code })
	// Brokers tell the free space from Kafka 3.3 on (KIP-827).
	silent := func(d kmsg.DescribeLogDirsResponseDir) bool { return d.ErrorCode != 0 || d.UsableBytes < 0 }
	if len(dirs) == 0 || slices.ContainsFunc(dirs, silent) {
		return disk{}, fmt.Errorf("broker %d does not report it", nodeID)
	}
	fullest := slices.MinFunc(dirs, func(a, b kmsg.DescribeLogDirsResponseDir) int { return cmp.Compare(a.UsableBytes, b.UsableBytes) })
	return disk{broker: broker, nodeID: nodeID, dir: fullest.Dir, free: fullest.UsableBytes}, nil
}

func (d disk) String() string {
	return fmt.Sprintf("%s free (%s of broker %d)", output.Bytes(d.free), d.dir, d.nodeID)
}

// String says how much space the fullest disk has, or why that is unknown.
func (r Room) String() string {
	switch {
	case r.unknown == nil:
		return fmt.Sprintf("the fullest disk has %s", r.disks[0])
	case len(r.disks) == 0:
		return fmt.Sprintf("the free space is unknown, because %v", r.unknown)
	}
	return fmt.Sprintf("the fullest known disk has %s, and some free space is unknown, because %v", r.disks[0], r.unknown)
}

// floor returns the free space below which the run stops. The run's own records cannot bring a disk down to it.
func (b *Budget) floor() int64 {
	free := b.room.disks[0].free
	return free - b.limit*int64(b.request.Replicas) - free/othersDivisor
}

// Watch halts the run if a disk falls below the floor. It returns when ctx ends, or at once if no free space is known.
// Each broker has its own goroutine, so that one that hangs does not hide the others. say gets lines for the user.
func (b *Budget) Watch(ctx context.Context, say func(format string, args ...any)) {
	var all []*watched
	for _, d := range b.room.disks {
		all = append(all, &watched{disk: d})
	}
	var wg sync.WaitGroup
	for _, w := range all {
		wg.Go(func() { b.watchBroker(ctx, w, all, say) })
	}
	wg.Wait()
}

// watched is a broker's disk before the run, and whether the last request to that broker has failed.
type watched struct {
	disk
	failing atomic.Bool
}

// isStopped reports whether a broker is missing from the broker list. Only a broker that responds is asked for that list.
func isStopped(ctx context.Context, nodeID int32, all []*watched) bool {
	i := slices.IndexFunc(all, func(w *watched) bool { return !w.failing.Load() })
	if i < 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	list, err := lookup.Metadata(ctx, all[i].broker, []string{})
	return err == nil && !slices.ContainsFunc(list.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == nodeID })
}

// watchBroker goes on after a failed request, because the broker may be restarting, and the limit holds anyway. It does not
// dial a stopped broker, since a proxy in between would take each attempt for a client that cannot reach its broker.
func (b *Budget) watchBroker(ctx context.Context, before *watched, all []*watched, say func(format string, args ...any)) {
	for range program.Ticks(ctx, watchEvery) {
		failing := before.failing.Load()
		if failing && isStopped(ctx, before.nodeID, all) {
			continue
		}
		now, err := fullestDisk(ctx, before.nodeID, before.broker)
		if err != nil && !failing && ctx.Err() == nil {
			say("the free space of broker %d is unknown for now, because %v", before.nodeID, err)
		}
		before.failing.Store(err != nil)
		if err == nil && now.free < b.floor() {
			b.stop(fmt.Errorf("the run stopped writing, because a disk has only %s; before the run, that broker had %s",
				now, output.Bytes(before.free)))
			return
		}
	}
}
