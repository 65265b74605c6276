// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package scale measures tiergate in front of a large simulated cluster, and tests the monitor on large or overloaded real leaders.
package scale
