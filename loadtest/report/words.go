// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"tiergate/internal/output"
)

// none is shown for an unknown figure.
const none = "–"

// Unit is the unit of Number.
func (f Figure) Unit() string { return f.shape().unit }

// Number shows a value in Unit, without the unit.
func (f Figure) Number(v float64) string {
	return decimal(v / f.shape().scale)
}

// Text shows a value with the unit.
func (f Figure) Text(v float64) string {
	if math.IsNaN(v) {
		return none
	}
	if f == FigureRate {
		return f.Number(v) + f.Unit()
	}
	return strings.TrimSpace(f.Number(v) + " " + f.Unit())
}

// decimal shows at least three significant figures, and all digits before the point.
func decimal(v float64) string {
	switch a := math.Abs(v); {
	case math.IsNaN(v):
		return none
	case a >= 99.95:
		return output.Grouped(int64(math.Round(v)))
	case a >= 9.995:
		return strconv.FormatFloat(v, 'f', 1, 64)
	case a >= 0.9995 || a == 0:
		return strconv.FormatFloat(v, 'f', 2, 64)
	}
	return strconv.FormatFloat(v, 'f', 3, 64)
}

// ratioText shows a ratio.
func ratioText(v float64) string {
	if math.IsNaN(v) {
		return none
	}
	if v >= 99.95 {
		return decimal(v) + "×"
	}
	return strconv.FormatFloat(v, 'f', 2, 64) + "×"
}

// percent shows a share.
func percent(v float64) string { return strconv.FormatFloat(100*v, 'f', 0, 64) + " %" }

// explained is estimate in words, for a place without a legend.
func (s Spread) explained(show func(float64) string) string {
	switch {
	case s.Interval != nil:
		return span(s.Interval.Low, s.Interval.High, show) + " with 95 % confidence"
	case s.Rounds > 1:
		return span(s.Min, s.Max, show) + " in " + output.Count(s.Rounds, "round")
	}
	return show(s.Median) + " in 1 round"
}

// text shows the median, followed by the lowest and the highest value.
func (s Spread) text(show func(float64) string) string {
	if s.Rounds < 2 || !s.Known() {
		return show(s.Median)
	}
	return fmt.Sprintf("%s (%s)", show(s.Median), span(s.Min, s.Max, show))
}

// estimate shows the median and its confidence interval. Without an interval, it returns the same as text.
func (s Spread) estimate(show func(float64) string) string {
	if s.Interval == nil {
		return s.text(show)
	}
	return fmt.Sprintf("%s [%s]", show(s.Median), span(s.Interval.Low, s.Interval.High, show))
}

// span shows a range of two values, with their unit once at the end. The suffixes of ratios and rates ("×" and "/s")
// are left out, because they have no scale that a reader could mistake.
func span(from, to float64, show func(float64) string) string {
	low, _, _ := strings.Cut(show(from), " ")
	high, unit, _ := strings.Cut(show(to), " ")
	return strings.TrimSpace(strings.TrimRight(low, "×/s") + " to " + strings.TrimRight(high, "×/s") + " " + unit)
}

// duration shows seconds as a time.
func duration(seconds float64) string {
	if seconds < 60 {
		return decimal(seconds) + " s"
	}
	return time.Duration(math.Round(seconds) * float64(time.Second)).String()
}
