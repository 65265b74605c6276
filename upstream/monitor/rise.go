// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

// rise follows the backlog of one partition across its uploads. A partition has at most one copy thread, so its producers can
// be faster than its copies while the total of its leader falls.
type rise struct {
	// Low is the pending records when the backlog last fell, or when the wait began. High is the most after an upload since.
	Low  sample
	High int64
	// Grows is true once the backlog has kept rising. That holds for Pause after the latest upload.
	Grows bool
	Pause instant
}

func riseFrom(pending sample) rise { return rise{Low: pending, High: pending.Offset} }

// followRise adds the backlog after an upload. The upload before it was at the time last, or that is 0.
func (l *backlog) followRise(last instant) {
	r, pending := &l.Wait.Rise, l.LogEnd-l.First
	// If a delay has set the time of the upload, what is left shows the speed of the producers, and not that of the copies.
	delayed := l.Wait.Delays && !l.WasBehind
	// A round sees an upload late, so a difference up to its writes means nothing.
	if r.Low.At == 0 || delayed || pending <= r.Low.Offset || pending < r.High-l.Growth {
		*r = riseFrom(sample{pending, l.Seen})
		return
	}
	// It also rises once in an outage or in the queue for a thread, and the active segment can have any size.
	again := r.High-r.Low.Offset > l.Growth && pending > r.High
	r.Grows = r.Grows || again && pending-r.Low.Offset > l.Growth+l.Upload && l.Seen-r.Low.At >= leastSpan
	r.High = max(r.High, pending)
	r.Pause = pauseAfter(l.Seen - max(last, r.Low.At))
}

// outgrowsCopies reports whether the backlog keeps growing although the partition's copies finish.
func (l *backlog) outgrowsCopies() bool {
	return l.Wait.Rise.Grows && l.Seen-l.Uploaded <= l.Wait.Rise.Pause
}
