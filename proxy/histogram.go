// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// latencyBounds are the classic buckets of all latencies.
var latencyBounds = [...]time.Duration{
	100 * time.Microsecond, 500 * time.Microsecond, time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond,
	50 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond, time.Second, 5 * time.Second, 30 * time.Second,
}

// Native buckets have schema 2: four for each doubling, so that a quantile is off by a tenth at
// most. Those below a microsecond and above 1024 s are not needed. lowestNative is the number
// that Prometheus gives the first one.
const (
	nativeSchema  = 2
	nativeBuckets = 30*4 + 1
	lowestNative  = -20 * 4
	minLatency    = time.Microsecond
	maxLatency    = 1024 * time.Second
)

// cell is a range of durations that lies entirely within one classic bucket and one native bucket.
type cell struct {
	upTo            time.Duration
	classic, native int
}

// cells lists all cells in order. A duration is counted in one cell, and the cells are summed into buckets when
// Prometheus scrapes. firstCell gives the first cell for durations of each bit length.
var (
	cells     = makeCells()
	firstCell = makeFirstCells()
)

const maxCells = nativeBuckets + len(latencyBounds)

func makeCells() []cell {
	native := make([]time.Duration, nativeBuckets)
	for i := range native { // powers of the fourth root of 2, in seconds
		native[i] = time.Duration(math.Exp2(float64(i+lowestNative)/4) * float64(time.Second))
	}
	bounds := slices.Concat(native, latencyBounds[:])
	slices.Sort(bounds)
	all := make([]cell, 0, maxCells)
	for _, bound := range slices.Compact(bounds) {
		one := cell{upTo: bound}
		one.classic, _ = slices.BinarySearch(latencyBounds[:], bound)
		one.native, _ = slices.BinarySearch(native, bound)
		all = append(all, one)
	}
	return all
}

func makeFirstCells() (first [65]uint8) {
	for bits := range first[1:] {
		i, _ := slices.BinarySearchFunc(cells, time.Duration(1)<<bits, func(c cell, d time.Duration) int { return cmp.Compare(c.upTo, d) })
		first[bits+1] = uint8(i)
	}
	return first
}

// histogram counts durations. The histogram of client_golang takes one observation at a time and shares its
// counters between goroutines, which would cost more than forwarding the measured frames. So each loop has its own
// histogram, and adds it to the exported one once a second.
type histogram struct {
	sum    float64 // in nanoseconds, of which many sessions have more than 64 bits within days
	counts [maxCells]uint64
}

// observe counts a duration the given number of times.
func (h *histogram) observe(d time.Duration, times uint64) {
	h.sum += float64(d) * float64(times)
	h.counts[cellOf(d)] += times
}

// cellOf returns the place of a duration's cell.
func cellOf(d time.Duration) int {
	d = min(max(d, minLatency), maxLatency)
	i := int(firstCell[bits.Len64(uint64(d))])
	for d > cells[i].upTo {
		i++
	}
	return i
}

// add adds the counts of another histogram and sets them to zero.
func (h *histogram) add(other *histogram) {
	h.sum += other.sum
	for i, n := range other.counts {
		h.counts[i] += n
	}
	*other = histogram{}
}

// metric returns what Prometheus scrapes.
func (h *histogram) metric(desc *prometheus.Desc, since time.Time, labels ...string) prometheus.Metric {
	classic, native := map[float64]uint64{}, map[int]int64{}
	total := uint64(0)
	for i, c := range cells {
		total += h.counts[i]
		if c.classic < len(latencyBounds) {
			classic[latencyBounds[c.classic].Seconds()] = total
		}
		if h.counts[i] > 0 {
			native[c.native+lowestNative] += int64(h.counts[i])
		}
	}
	sum := h.sum / float64(time.Second)
	return bothHistograms{
		Metric: prometheus.MustNewConstNativeHistogram(desc, total, sum, native, nil, 0, nativeSchema,
			prometheus.DefNativeHistogramZeroThreshold, since, labels...),
		classic: prometheus.MustNewConstHistogram(desc, total, sum, classic, labels...),
	}
}

// bothHistograms is a native histogram that has classic buckets too.
type bothHistograms struct {
	prometheus.Metric
	classic prometheus.Metric
}

// Write is prometheus.Metric's.
func (h bothHistograms) Write(to *dto.Metric) error {
	if err := h.classic.Write(to); err != nil {
		return err
	}
	buckets := to.GetHistogram().GetBucket()
	if err := h.Metric.Write(to); err != nil {
		return err
	}
	to.Histogram.Bucket = buckets
	return nil
}
