// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package replicas holds tests only: real Kafka followers that replicate through tiergate, and
// what they deliver after they become leaders.
package replicas
