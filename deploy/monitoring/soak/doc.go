// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package soak runs tiergate with traffic in front of real brokers for 20 minutes, causes faults,
// and checks that an operator sees each of them: in a metric, an alert, the log and the status page.
// It also checks that no other alert fires, and that alerts stop when the fault is over.
// A second test does the same for the alerts of the upload monitor, in 10 minutes.
// A third one runs the rules at their real pace for 30 minutes, for a monitor without READ on its topics.
//
// `make soak` runs it. It is not part of CI.
package soak
