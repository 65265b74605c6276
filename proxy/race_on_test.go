// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build race

package proxy

import "tiergate/test/kit/stand"

// shrink divides what the large tests move: the race detector makes them slower.
const shrink = 8

// raceTier is the tier of the tests that the race detector slows down most.
const raceTier = stand.Suite
