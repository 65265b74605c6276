// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

var sequencesFlag = flag.Int("sequences", 6, "how many random sequences TestSequencesOfFaults runs in each mode")

// TestSequencesOfFaults draws each kind of fault on its own, with a random beginning and end, while replicas are
// added. Each sequence runs in both modes and with Kafka alone. proxy/replica simulates many more.
func TestSequencesOfFaults(t *testing.T) {
	stand.Tier(t, stand.Suite)
	c, seed := launchPair(t, kafka.Kafka41), cmp.Or(*seedFlag, rand.Uint64())
	t.Logf("-seed %d", seed)
	for i := range *sequencesFlag {
		for _, mode := range []replication.Mode{replication.Always, replication.Requested, replication.Off} {
			c.in(mode, strconv.Itoa(i), func(c *pair) { c.sequence(rand.New(rand.NewPCG(seed, uint64(i)))) })
		}
	}
}

// step is the beginning or end of a fault.
type step struct {
	at   time.Duration
	name string
	take func()
}

func (c *pair) sequence(random *rand.Rand) {
	added, plain, hidden := c.backlog(6), c.plain(granted+"plain"), c.plain("hidden")
	// Its first segment is closed, so no write changes that.
	c.configure(plain.topic, segmentBytes, strconv.Itoa(smallSegment))
	c.fill(plain, 1, smallBatch, smallRecord)
	if random.IntN(2) == 0 {
		c.deleteBefore(hidden.topic, hidden.end)
	}
	c.AwaitFullISRs(c.Brokers())
	keeps := c.keeps(plain)

	steps := []step{{time.Second, "add replicas", func() { c.reassign(added, 1, 2) }}}
	draw := func(name string, begin, end func()) {
		at, lasts := time.Duration(random.IntN(2000))*time.Millisecond, time.Duration(random.IntN(6000))*time.Millisecond
		if random.IntN(2) == 0 {
			steps = append(steps, step{at, name, begin}, step{at + lasts, "end of " + name, end})
		}
	}
	for _, fault := range []cluster.CopyFault{{Delay: 400 * time.Millisecond}, {Delay: 3 * time.Second, Fails: true}, {Fails: true}} {
		draw(fmt.Sprintf("storage %+v", fault), func() { c.Must(c.storage.SetDownloads(2, fault)) }, func() { c.Must(c.storage.SetDownloads(2, cluster.CopyFault{})) })
	}
	restarts, lacksRights := false, false
	rights := func(user string, rights ...kadm.ACLOperation) {
		draw(fmt.Sprint(user, " lacks ", rights),
			func() {
				lacksRights = true
				c.Must(security.Revoke(c.Ctx, c.Kafka(), user, granted, rights...))
			},
			func() { c.Must(security.Allow(c.Ctx, c.Kafka(), user, granted, rights...)) })
	}
	rights("broker", brokerRights[random.IntN(2):]...)
	rights("tiergate", kadm.OpDescribe)
	draw("tiergate is killed", c.proxies.Gate(1).Kill, func() { c.Must(c.proxies.Gate(1).Start(c.Ctx)) })
	backoff, fetchers := []string{"0", "250", "3000"}[random.IntN(3)], strconv.Itoa(1+random.IntN(3))
	draw(fmt.Sprintf("the follower is down, and gets an empty epoch file, the backoff %s and %s fetchers", backoff, fetchers), func() {
		restarts = true
		c.StopNode(2)
		c.emptyEpochFile(plain)
		c.Must(c.Node(2).SetProperty("replica.fetch.backoff.ms", backoff))
		c.Must(c.Node(2).SetProperty("num.replica.fetchers", fetchers))
	}, func() { c.StartNode(2) })

	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	var last time.Duration
	for _, s := range steps {
		time.Sleep(s.at - last) //nolint:forbidigo // The steps follow a schedule.
		c.T.Logf("%v: %s", s.at, s.name)
		s.take()
		last = s.at
	}

	c.awaitEach(added)
	c.AwaitFullISRs(c.Brokers())
	if keeps(); !restarts && c.shrinks(1, plain) > 0 {
		c.T.Error("the ISR of another topic shrank")
	}
	c.fill(plain, 1, smallBatch, smallRecord)
	c.fill(hidden, 1, smallBatch, smallRecord)

	// Kafka alone loses the epochs if the follower restarts after a failed download. Without rights, so does tiergate.
	c.elect(added, 2)
	lost := 0
	for _, p := range added {
		// The log start stays 0 if the first local record is of epoch 0 too.
		epochs, err := os.ReadFile(c.fileOf(p, "leader-epoch-checkpoint"))
		c.Must(err)
		switch start := c.settle(p); {
		case start == 0 && strings.Contains(string(epochs), "\n0 0\n"):
			c.wantRecords(p)
		case c.mode != replication.Off && (!restarts || !lacksRights):
			c.T.Errorf("%v: as leader, broker 2 has the log start %d, and the epochs %q", p, start, epochs)
		default:
			lost++
		}
	}
	c.T.Logf("%d of %d replicas have lost their epochs", lost, len(added))
}
