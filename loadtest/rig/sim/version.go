// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package sim

import "github.com/twmb/franz-go/pkg/kversion"

// Version is the Kafka release that a broker responds as.
type Version uint8

// The zero Version is Kafka 4.1: the newest release that has tiered storage and does
// not know -6.
const (
	Kafka41 Version = iota // ListOffsets up to 10
	Kafka38                // ListOffsets up to 8: no -5, so nothing to synthesise -6 from
	Kafka39                // ListOffsets up to 9
	Kafka40                // ListOffsets up to 10
	Kafka42                // ListOffsets up to 11: -6 is served by the broker itself
	Kafka43                // as Kafka42
)

// release is what differs between versions.
type release struct {
	name string
	// apis returns the table of API versions.
	apis func() *kversion.Versions
	// These are the versions of ListOffsets. Source: ListOffsetsRequest.json at the release's tag; KIP-1005 (9),
	// KIP-1075 (10), KIP-1023 (11). KIP-896 took version 0 out of Kafka 4.0.
	minListOffsets, maxListOffsets int16
}

var releases = map[Version]release{ // only read
	Kafka38: {"3.8", kversion.V3_8_0, 0, 8},
	Kafka39: {"3.9", kversion.V3_9_0, 0, 9},
	Kafka40: {"4.0", kversion.V4_0_0, 1, 10},
	Kafka41: {"4.1", kversion.V4_1_0, 1, 10},
	Kafka42: {"4.2", kversion.V4_2_0, 1, 11},
	Kafka43: {"4.3", kversion.V4_3_0, 1, 11},
}

// String returns the release as people write it, such as "4.1".
func (v Version) String() string { return releases[v].name }

// ParseVersion is the inverse of String.
func ParseVersion(name string) (Version, bool) {
	for v, r := range releases {
		if r.name == name {
			return v, true
		}
	}
	return 0, false
}
