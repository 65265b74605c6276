// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/codec"
)

// interval is a time that is measured for each frame of a client's exchanges.
type interval uint8

const (
	// requestAdded and responseAdded are the time that a frame spends in tiergate, including waits at limits. The
	// time starts at the event in which the frame's last bytes were read, or its first bytes if the frame streams.
	// It ends when that stride was written, or queued for a side that is not reading.
	requestAdded interval = iota
	responseAdded
	// brokerTook is the time from sending a request to the first bytes of its response, as measured at tiergate.
	brokerTook
	intervals
)

// maxKeys bounds the tables by API key. unknownKeys is the place of all keys that tiergate has no
// name for.
const (
	maxKeys     = 128
	unknownKeys = maxKeys
)

// keyPlace returns the place of an API key in tables.
func keyPlace(key int16) int {
	if key >= maxKeys || codec.HighestKnown(key) < 0 {
		return unknownKeys
	}
	return int(key)
}

// placeName is the metrics' label of a place.
func placeName(place int) string { return codec.KeyName(int16(place)) }

// byAPI has a histogram for each API that was seen.
type byAPI [intervals][maxKeys + 1]*histogram

// of returns a histogram, which may be new.
func (h *byAPI) of(i interval, place int) *histogram {
	if h[i][place] == nil {
		h[i][place] = &histogram{}
	}
	return h[i][place]
}

// stopwatch measures frames on one loop. It reads the clock twice for each piece of work that
// moves frames, however many: when the first bytes are read, and at the end.
type stopwatch struct {
	// clock returns the time since the server was made: sessions take their times to other loops.
	clock func() time.Duration
	// now is the clock at the beginning of this piece of work; 0 if it was not read yet.
	now time.Duration
	// passing are frames that are written before this piece of work ends.
	passing []passage
	// ends is how many pieces of work with such frames there were since the last tick.
	ends uint64
	seen byAPI
}

// On a busy loop most frames pass within one piece of work, and reading the clock costs more than the rest of the
// metrics. So after exactEnds pieces in a second, only one in every sampledEnds is measured, and it is counted
// sampledEnds times. Frames that had to wait are always measured. The number is odd because requests and responses
// alternate.
const (
	exactEnds   = 1000
	sampledEnds = 15
)

// passage is a frame on its way through.
type passage struct {
	came  time.Duration
	place uint8
	of    interval
}

func newStopwatch(start time.Time) stopwatch {
	return stopwatch{clock: func() time.Duration { return time.Since(start) + 1 }}
}

// time returns the time of this piece of work.
func (w *stopwatch) time() time.Duration {
	if w.now == 0 {
		w.now = w.clock()
	}
	return w.now
}

// passes notes a frame that is written in this piece of work.
func (w *stopwatch) passes(of interval, key int16, came time.Duration) {
	w.passing = append(w.passing, passage{came, uint8(keyPlace(key)), of})
}

// end is called after each piece of work.
func (w *stopwatch) end() {
	if len(w.passing) > 0 {
		w.measure()
		w.passing = w.passing[:0]
	}
	w.now = 0
}

// measure counts the frames that have passed.
func (w *stopwatch) measure() {
	weight := uint64(1) // of frames that came in this piece of work
	w.ends++
	if w.ends > exactEnds {
		weight = 0
		if w.ends%sampledEnds == 0 {
			weight = sampledEnds
		}
	}
	now := time.Duration(0)
	for _, p := range w.passing {
		times := weight
		if p.came != w.now {
			times = 1
		}
		if times == 0 {
			continue
		}
		if now == 0 {
			now = w.clock()
		}
		w.seen.of(p.of, int(p.place)).observe(now-p.came, times)
	}
}

// latencies are the histograms of all loops, a prometheus.Collector.
type latencies struct {
	since         time.Time
	added, broker *prometheus.Desc

	mu  sync.Mutex
	all byAPI
}

func newLatencies() *latencies {
	l := &latencies{
		since: time.Now(),
		added: prometheus.NewDesc("tiergate_added_latency_seconds",
			"Time that requests and responses spend in tiergate, without the time that the broker takes.", []string{"api", "direction"}, nil),
		broker: prometheus.NewDesc("tiergate_broker_response_seconds",
			"Time from a request, as tiergate sends it, to the beginning of the broker's response. "+
				"Fetch and JoinGroup wait at the broker on purpose.", []string{"api"}, nil),
	}
	for i := range intervals { // visible from the start
		l.all.of(i, int(codec.KeyApiVersions))
	}
	return l
}

// add takes what a loop has measured since the last call.
func (l *latencies) add(seen *byAPI) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range intervals {
		for place, h := range seen[i] {
			if h != nil {
				l.all.of(i, place).add(h)
			}
		}
	}
}

// Describe is prometheus.Collector's.
func (l *latencies) Describe(to chan<- *prometheus.Desc) {
	to <- l.added
	to <- l.broker
}

// Collect is prometheus.Collector's.
func (l *latencies) Collect(to chan<- prometheus.Metric) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for place := range maxKeys + 1 {
		for i, direction := range [...]string{requestAdded: directionRequests, responseAdded: directionResponses} {
			if h := l.all[i][place]; h != nil {
				to <- h.metric(l.added, l.since, placeName(place), direction)
			}
		}
		if h := l.all[brokerTook][place]; h != nil {
			to <- h.metric(l.broker, l.since, placeName(place))
		}
	}
}
