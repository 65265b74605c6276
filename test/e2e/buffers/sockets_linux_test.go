// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tiergate/loadtest/rig/netns"
)

// socket is what ss shows of a TCP connection.
type socket struct {
	local, peer string
	pid         int
	// memory is what the kernel charges for both queues, in bytes.
	memory int
	// stopped: the sender has bytes that its peer does not take, and its timer has expired at least once.
	stopped bool
	// retransmitting: that timer repeats a segment that was lost. Otherwise it probes a closed window.
	retransmitting bool
}

var (
	pidField    = regexp.MustCompile(`pid=(\d+),`)
	memoryField = regexp.MustCompile(`skmem:\(r(\d+),rb\d+,t\d+,tb\d+,f(\d+),w(\d+),`)
)

// sockets returns the established connections of a namespace.
func sockets(t *testing.T, namespace *netns.Namespace) (all []socket) {
	unmap := strings.NewReplacer("[::ffff:", "", "]", "")
	for line := range strings.Lines(output(t, namespace, "ss", "-HOtnpmi", "state", "established")) {
		fields := strings.Fields(line)
		s := socket{local: unmap.Replace(fields[2]), peer: unmap.Replace(fields[3])}
		if match := pidField.FindStringSubmatch(line); match != nil {
			s.pid = must(strconv.Atoi(match[1]))
		}
		for _, bytes := range memoryField.FindStringSubmatch(line)[1:] {
			s.memory += must(strconv.Atoi(bytes))
		}
		s.stopped = strings.Contains(line, " backoff:")
		s.retransmitting = s.stopped && strings.Contains(line, " unacked:")
		all = append(all, s)
	}
	return all
}

// proxySockets returns the sockets of the route's proxy.
func (r *route) proxySockets(t *testing.T) []socket {
	return slices.DeleteFunc(sockets(t, r.namespace), func(s socket) bool { return s.pid != r.pid })
}

// memory returns the MiB that the sockets of the route's proxy hold.
func (r *route) memory(t *testing.T) (sum float64) {
	for _, s := range r.proxySockets(t) {
		sum += float64(s.memory) / mib
	}
	return sum
}

// senders counts the sockets of the broker and the clients that the route's proxy has stopped, and those
// among them that wait for a retransmission.
func (r *route) senders(t *testing.T) (stopped, retransmitting int) {
	own := r.proxySockets(t)
	for _, s := range sockets(t, nil) {
		if !slices.ContainsFunc(own, func(o socket) bool { return o.local == s.peer && o.peer == s.local }) {
			continue
		}
		if s.stopped {
			stopped++
		}
		if s.retransmitting {
			retransmitting++
		}
	}
	return stopped, retransmitting
}

// awaitStopped waits until the route's proxy has stopped n senders. The buffers on the way can grow until they take all
// bytes of a sender, which then never stops. So half of the senders are enough, once the proxy's sockets no longer change.
func (r *route) awaitStopped(t *testing.T, n int) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	const settledLooks = 4
	var lastMemory float64
	var lastStopped, unchanged int
	for {
		stopped, _ := r.senders(t)
		memory := r.memory(t)
		unchanged++
		if stopped != lastStopped || memory != lastMemory {
			unchanged = 0
		}
		lastStopped, lastMemory = stopped, memory
		if stopped >= n || stopped >= n/2 && unchanged >= settledLooks {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("%v has stopped %d senders, want %d", r, stopped, n)
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// dropCounters count the segments that TCP received and did not keep for lack of room.
var dropCounters = []string{"TCPRcvQDrop", "TCPZeroWindowDrop", "TCPOFODrop", "OfoPruned", "TCPBacklogDrop"}

// drops returns the counters of dropCounters in a namespace.
func drops(t *testing.T, namespace *netns.Namespace) map[string]int {
	lines := strings.Split(output(t, namespace, "cat", "/proc/net/netstat"), "\n")
	names, values := strings.Fields(lines[0]), strings.Fields(lines[1])
	counters := map[string]int{}
	for _, name := range dropCounters {
		i := slices.Index(names, name)
		if i < 0 {
			t.Fatalf("/proc/net/netstat has no counter %s", name)
		}
		counters[name] = must(strconv.Atoi(values[i]))
	}
	return counters
}

// watchDrops returns a function that describes the drops in the route's namespace from now on, or returns "" if there
// were none. On loopback, the namespace also has the sockets of the broker, of the clients, and of other routes.
func (r *route) watchDrops(t *testing.T) func() string {
	before := drops(t, r.namespace)
	return func() string {
		var found []string
		after := drops(t, r.namespace)
		for _, name := range dropCounters {
			if n := after[name] - before[name]; n > 0 {
				found = append(found, fmt.Sprintf("%s %d", name, n))
			}
		}
		return strings.Join(found, ", ")
	}
}
