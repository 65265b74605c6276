// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import "math"

// confidence is the minimum probability that an Interval contains the true median.
const confidence = 0.95

// Interval is a 95 % confidence interval of a median.
type Interval struct {
	Low  float64 `json:"low"`
	High float64 `json:"high"`
}

// medianInterval returns the confidence interval for the median of sorted values, or nil if there are fewer than six.
//
// It is the interval of the sign test, which assumes independent rounds but no distribution. Each
// value is below the true median with a probability of 1/2, so the number of such values is
// binomial. Values are dropped at both ends for as long as that leaves enough confidence.
func medianInterval(sorted []float64) *Interval {
	n := len(sorted)
	var found *Interval
	tail := 0.0 // the probability that at most k values are below the true median
	for k := range n / 2 {
		if tail += heads(k, n); 2*tail > 1-confidence {
			break
		}
		found = &Interval{Low: sorted[k], High: sorted[n-1-k]}
	}
	return found
}

// heads is the probability of k heads in n tosses of a coin. Logarithms keep large n in range.
func heads(k, n int) float64 {
	logFactorial := func(n int) float64 {
		v, _ := math.Lgamma(float64(n + 1))
		return v
	}
	return math.Exp(logFactorial(n) - logFactorial(k) - logFactorial(n-k) - float64(n)*math.Ln2)
}

// Verdict is what the rounds of a run show about a bound.
type Verdict string

// The verdicts. A bound that compares no paired rounds has no interval, and is held or missed by its value.
const (
	// Held: the whole interval is within the limits.
	Held Verdict = "held"
	// Missed: the whole interval is beyond a limit.
	Missed Verdict = "missed"
	// CannotTell: a limit is inside the interval, or there are too few rounds for an interval.
	CannotTell Verdict = "cannot tell"
)

// paired reports whether the bound compares two targets round by round.
func (b Bound) paired() bool { return b.By == ByRatio || b.By == ByDifference }

// verdict compares an interval with the limits.
func (b Bound) verdict(i *Interval) Verdict {
	switch {
	case i == nil:
		return CannotTell
	case b.AtLeast != nil && i.High < *b.AtLeast, b.AtMost != nil && i.Low > *b.AtMost:
		return Missed
	case b.allows(i.Low) && b.allows(i.High):
		return Held
	}
	return CannotTell
}

// allows reports whether a value is known and within the limits.
func (b Bound) allows(v float64) bool {
	return !math.IsNaN(v) && (b.AtLeast == nil || v >= *b.AtLeast) && (b.AtMost == nil || v <= *b.AtMost)
}
