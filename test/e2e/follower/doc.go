// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package follower holds tests only: real Kafka brokers that replicate through the tiergate binary.
package follower
