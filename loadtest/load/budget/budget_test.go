// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package budget

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// broker is a simulated broker that responds to DescribeLogDirs.
type broker func(ctx context.Context) (*kmsg.DescribeLogDirsResponse, error)

func (b broker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() != kmsg.DescribeLogDirs.Int16() {
		return nil, errors.ErrUnsupported
	}
	return b(ctx)
}

// offline stands for the free space of a log directory that has failed.
const offline = -2

// withFree returns a broker with one log directory for each number of MiB. Before Kafka 3.3, the number is -1.
func withFree(mebibytes ...int64) broker {
	return func(context.Context) (*kmsg.DescribeLogDirsResponse, error) {
		resp := &kmsg.DescribeLogDirsResponse{}
		for i, n := range mebibytes {
			dir := kmsg.DescribeLogDirsResponseDir{Dir: fmt.Sprint("/d", i), UsableBytes: max(-1, n*mebibyte)}
			if n == offline {
				dir.ErrorCode = kerr.KafkaStorageError.Code
			}
			resp.Dirs = append(resp.Dirs, dir)
		}
		return resp, nil
	}
}

func denying(context.Context) (*kmsg.DescribeLogDirsResponse, error) {
	return &kmsg.DescribeLogDirsResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}, nil
}

func down(context.Context) (*kmsg.DescribeLogDirsResponse, error) { return nil, errors.New("refused") }

func roomOf(t *testing.T, brokers ...broker) Room {
	byID := make(map[int32]kmsg.Requestor)
	for i, b := range brokers {
		byID[int32(i)] = b
	}
	return ReadRoom(t.Context(), byID)
}

func TestLimit(t *testing.T) {
	f := func(need, limit int64, replicas int, room Room, want string) {
		t.Helper()
		b, err := New(room, Request{Need: need * mebibyte, Limit: limit * mebibyte, Replicas: replicas}, nil)
		got := fmt.Sprint("refused: ", err)
		if err == nil {
			got = b.String()
		}
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	const fullest = "the fullest disk has 900 MiB free (/d1 of broker 1)"
	const shorten = "shorten the run with --phase, --rounds or --duration"
	const stops = "; the run stops if a disk has less than "
	healthy := roomOf(t, withFree(5000), withFree(2000, 900, offline))

	f(90, 0, 1, healthy, "the run writes at most 90.0 MiB (a tenth of the free space); "+fullest+stops+"720 MiB free")
	f(30, 0, 3, healthy, "the run writes at most 30.0 MiB, or 90.0 MiB with 3 replicas (a tenth of the free space); "+
		fullest+stops+"720 MiB free")
	f(150, 0, 3, healthy, "refused: the run needs to write 150 MiB, or 450 MiB with 3 replicas, but its limit is 30.0 MiB "+
		"(a tenth of the free space): "+fullest+"; set --write-limit 150MiB or more, or "+shorten)
	f(150, 150, 3, healthy, "the run writes at most 150 MiB, or 450 MiB with 3 replicas (set by --write-limit); "+
		fullest+stops+"360 MiB free")
	f(150, 151, 3, healthy, "refused: --write-limit is 151 MiB, or 453 MiB with 3 replicas, which is more than half of "+
		"the free space: "+fullest)
	f(1, 0, 1, roomOf(t, withFree(0)), "refused: the run needs to write 1.0 MiB, but its limit is 0 B (a tenth of the free "+
		"space): the fullest disk has 0 B free (/d0 of broker 0); free some space, or "+shorten)

	const blind = "the run writes at most 40.0 MiB (the default if the free space is unknown); "
	const denied = "the free space is unknown, because the user lacks the ACL DESCRIBE on the cluster"
	f(1, 0, 1, roomOf(t, denying), blind+denied)
	f(1, 2048, 1, roomOf(t, denying), "the run writes at most 2.0 GiB (set by --write-limit); "+denied)
	f(1, 0, 1, roomOf(t, withFree(-1)), blind+"the free space is unknown, because broker 0 does not report it")
	f(1, 0, 1, roomOf(t), blind+"the free space is unknown, because the cluster lists no broker")

	const partly = " free (/d0 of broker 0), and some free space is unknown, because DescribeLogDirs failed at broker 1: refused"
	f(1, 0, 1, roomOf(t, withFree(900), down), blind+"the fullest known disk has 900 MiB"+partly+stops+"770 MiB free")
	f(1, 0, 1, roomOf(t, withFree(100), down), "the run writes at most 10.0 MiB (a tenth of the free space); "+
		"the fullest known disk has 100 MiB"+partly+stops+"80.0 MiB free")
}

func TestTakeEndsAtTheLimit(t *testing.T) {
	var reason error
	b, err := New(roomOf(t, denying), Request{Limit: 100, Replicas: 1}, func(err error) { reason = err })
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(b.Take(60), b.Take(40), reason); err != nil {
		t.Fatal(err)
	}
	if err := b.Take(1); !errors.Is(err, ErrHalted) || !strings.Contains(fmt.Sprint(reason), "reached its limit of 100 B") {
		t.Errorf("beyond the limit: %v, with the reason %v", err, reason)
	}
}

// changing is a broker that a test can replace.
type changing struct {
	mu  sync.Mutex
	now broker
}

func (c *changing) respond(ctx context.Context) (*kmsg.DescribeLogDirsResponse, error) {
	c.mu.Lock()
	now := c.now
	c.mu.Unlock()
	return now(ctx)
}

func (c *changing) become(b broker) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = b
}

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		small, large := &changing{now: withFree(1000)}, &changing{now: withFree(5000)}
		events := make(chan string, 100)
		b, err := New(roomOf(t, small.respond, large.respond), Request{Replicas: 1}, func(err error) { events <- err.Error() })
		if err != nil {
			t.Fatal(err)
		}
		go b.Watch(t.Context(), func(format string, args ...any) { events <- fmt.Sprintf(format, args...) })
		step := func(c *changing, to broker, wantTake error, want ...string) {
			t.Helper()
			c.become(to)
			<-time.After(3 * watchEvery)
			synctest.Wait()
			var got []string
			for len(events) > 0 {
				got = append(got, <-events)
			}
			if err := b.Take(1); !slices.Equal(got, want) || !errors.Is(err, wantTake) {
				t.Errorf("events %q and Take: %v; want %q and %v", got, err, want, wantTake)
			}
		}
		hanging := func(ctx context.Context) (*kmsg.DescribeLogDirsResponse, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}

		step(small, withFree(800), nil)
		step(large, down, nil, "the free space of broker 1 is unknown for now, because DescribeLogDirs failed at broker 1: refused")
		step(large, withFree(900), nil)
		step(small, hanging, nil)
		step(large, withFree(799), ErrHalted,
			"the run stopped writing, because a disk has only 799 MiB free (/d0 of broker 1); before the run, that broker had 4.9 GiB")
	})
}

// lister is node 0, which also responds to Metadata. It lists node 1 unless that is stopped.
type lister struct {
	broker
	stopped *atomic.Bool
}

func (l lister) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() != kmsg.Metadata.Int16() {
		return l.broker.Request(ctx, req)
	}
	if l.stopped.Load() {
		return &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{NodeID: 0}}}, nil
	}
	return &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{NodeID: 0}, {NodeID: 1}}}, nil
}

func TestWatchLeavesAStoppedBrokerAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stopped atomic.Bool
		var dials atomic.Int32
		other := &changing{now: withFree(1000)}
		room := ReadRoom(t.Context(), map[int32]kmsg.Requestor{0: lister{withFree(1000), &stopped}, 1: broker(other.respond)})
		b, err := New(room, Request{Replicas: 1}, func(error) {})
		if err != nil {
			t.Fatal(err)
		}
		stopped.Store(true)
		other.become(func(ctx context.Context) (*kmsg.DescribeLogDirsResponse, error) {
			dials.Add(1)
			return down(ctx)
		})
		go b.Watch(t.Context(), t.Logf)
		<-time.After(time.Hour)
		if got := dials.Load(); got != 1 {
			t.Errorf("the stopped broker was dialed %d times, want once", got)
		}

		other.become(withFree(10))
		stopped.Store(false)
		<-time.After(3 * watchEvery)
		if err := b.Take(1); !errors.Is(err, ErrHalted) {
			t.Errorf("the broker has returned with a full disk, and Take returns %v", err)
		}
	})
}
