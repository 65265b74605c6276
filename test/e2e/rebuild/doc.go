// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package rebuild tests `tiergate rebuild` beside real brokers, each in a network namespace of its
// own. It needs Linux, root, iproute2 and nft.
//
// The release check has one cluster. The suite tier adds the other versions and protocols, unusual
// machines, slow storage, faults at random moments, and 1,000 partitions.
package rebuild
