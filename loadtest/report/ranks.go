// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import "math"

// This file has the one-sided rank test of Mann and Whitney. It assumes independent rounds, but no distribution.

// exceptions counts the pairs of a low and a high value in which the high one does not exceed the low one by more than
// a factor. A tie is an exception.
func exceptions(low, high []float64, factor float64) int {
	n := 0
	for _, l := range low {
		for _, h := range high {
			if h <= l*factor {
				n++
			}
		}
	}
	return n
}

// mostExactPairs bounds the samples whose orders are counted. The orders of 30 and 30 values still fit into an int64.
const mostExactPairs = 900

// chanceOf returns the probability that n and m values from the same distribution have at most u exceptions.
func chanceOf(u, n, m int) float64 {
	pairs := n * m
	if pairs > mostExactPairs {
		deviation := math.Sqrt(float64(pairs) * float64(n+m+1) / 12)
		return math.Erfc((float64(pairs)/2-float64(u)-0.5)/deviation/math.Sqrt2) / 2
	}

	// orders[k] is the number of orders with k exceptions. These are the coefficients of the Gaussian binomial
	// coefficient, which is the product of (1 - q^(m+i)) / (1 - q^i) for i from 1 to n.
	orders := make([]int64, pairs+1)
	orders[0] = 1
	for i := 1; i <= n; i++ {
		for k := pairs; k >= m+i; k-- {
			orders[k] -= orders[k-m-i]
		}
		for k := i; k <= pairs; k++ {
			orders[k] += orders[k-i]
		}
	}
	var within, all int64
	for k, count := range orders {
		all += count
		if k <= u {
			within += count
		}
	}
	return float64(within) / float64(all)
}

// mostRounds is the largest number of rounds that roundsFor tries.
const mostRounds = 100

// roundsFor returns the rounds with which two runs reach a chance of at most limit, if this share of their pairs are
// exceptions. It returns mostRounds+1 if they need more.
func roundsFor(share, limit float64) int {
	n := 1
	for n <= mostRounds && chanceOf(int(math.Ceil(share*float64(n*n))), n, n) > limit {
		n++
	}
	return n
}
