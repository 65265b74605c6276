// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package scale measures tiergate and its commands with large clusters, and tests the monitor on large or overloaded real leaders.
package scale
