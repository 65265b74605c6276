// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package findings

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/upstream"
)

// Support is how -6 is supported on connections to a broker.
type Support string

const (
	Native      Support = "by broker"
	Synthesised Support = "by tiergate"
	Unsupported Support = "unsupported"
	Off         Support = "off"
	Unreachable Support = "unreachable"
	Unknown     Support = "unknown"
)

// Broker describes a broker for display. An unknown value is "-" or "?".
type Broker struct {
	Node, Address, Rack, AdvertisedAs, Kafka, ListOffsets, TieredStorage string
	Support                                                              Support
	Why                                                                  string
}

// Brokers describes the brokers that the listeners need.
func (b Cluster) Brokers() []Broker {
	var list []Broker
	for _, r := range b.Rows() {
		highest := r.Versions.ListOffsets.Highest
		by, why := SupportOf(r.Capability, b.EarliestPendingUpload)
		list = append(list, Broker{
			NodeID(r.Capability), r.Address(), r.Rack, r.advertisedAs(),
			Release(r.Release, highest), upTo(highest), tieredStorage(r.Capability), by, why,
		})
	}
	return list
}

// Row is a broker and what each listener advertises for it.
type Row struct {
	upstream.Capability
	Advertised []string
}

// advertisedAs is what clients connect to, or "-".
func (r Row) advertisedAs() string { return cmp.Or(strings.Join(r.Advertised, ", "), "-") }

// Rows returns every broker that a listener needs, without duplicates: those of the cluster's
// list if addresses are rewritten, those of direct listeners, and unreachable bootstrap servers.
// Without a listener, as for the monitor alone, all brokers count.
func (b Cluster) Rows() []Row {
	var rows []Row
	byAddress := map[string]int{}
	add := func(c upstream.Capability, advertised []string) {
		i, ok := byAddress[c.Address()]
		if !ok || c.NodeID >= 0 && c.NodeID != rows[i].NodeID {
			i = len(rows)
			byAddress[c.Address()] = i
			rows = append(rows, Row{Capability: c})
		}
		rows[i].Advertised = append(rows[i].Advertised, advertised...)
	}
	for _, c := range b.Nodes {
		advertised := b.advertisedAs(c.NodeID)
		switch {
		case len(advertised) > 0, len(b.Listeners) == 0:
			add(c, advertised)
		case c.Err != nil && c.NodeID < 0:
			add(c, nil)
		}
	}
	for _, l := range b.Listeners {
		for _, r := range l.Direct {
			add(b.Direct[r.Broker.String()], []string{"(unchanged)"})
		}
	}
	return rows
}

// advertisedAs lists what the rewriting listeners advertise for a node. It is empty only if
// no listener rewrites addresses.
func (b Cluster) advertisedAs(nodeID int32) []string {
	var list []string
	for _, l := range b.Listeners {
		if l.IsDirect() {
			continue
		}
		host, port, mapped := listeners.Addresses(l).Advertised(nodeID)
		switch {
		case nodeID < 0:
			list = append(list, "?")
		case !mapped:
			list = append(list, fmt.Sprintf("no address on listener %q", l.Name))
		default:
			list = append(list, net.JoinHostPort(host, strconv.Itoa(int(port))))
		}
	}
	return list
}

// SupportOf returns how -6 is supported at a broker, and why. It uses the function that
// sessions use.
func SupportOf(c upstream.Capability, mode rewrite.PendingUpload) (by Support, why string) {
	if errors.Is(c.Err, errNoResponseYet) {
		return Unknown, c.Err.Error()
	}
	if c.Err != nil {
		return Unreachable, c.Err.Error()
	}
	rules := rewrite.Rules{PendingUpload: mode, Uploads: clusters.UploadsOf(mode, nil)}
	session, highest := rules.SupportOf(c.Versions), c.Versions.ListOffsets.Highest
	switch {
	case session == rewrite.SupportNative && rules.Synthesises(session):
		return Synthesised, "earliest_pending_upload is always; the broker itself supports -6"
	case session == rewrite.SupportNative:
		return Native, "the broker supports -6; tiergate passes requests through unchanged"
	case mode == rewrite.PendingUploadOff:
		return Off, "earliest_pending_upload is off, and the broker does not support -6"
	case session == rewrite.SupportMetadataTopic:
		return Synthesised, fmt.Sprintf(
			"the broker's highest ListOffsets version is %d; tiergate computes -5 and -6 from the topic __remote_log_metadata",
			highest)
	case session == rewrite.SupportSynthesised:
		return Synthesised, fmt.Sprintf("the broker's highest ListOffsets version is %d; tiergate looks up -4, -2, -5 and -1 instead",
			highest)
	}
	return Unsupported, lacking(c)
}

// lacking returns what a broker lacks to support -6.
func lacking(c upstream.Capability) string {
	switch b := c.Versions; {
	case b.ListOffsets.Highest < 0:
		return "the broker does not support ListOffsets at all (is this a Kafka broker, and not the port of a controller?)"
	case b.ListOffsets.Highest < codec.ListOffsetsLocal:
		return fmt.Sprintf("the broker's highest ListOffsets version is %d; tiered storage needs Kafka 3.6 or later", b.ListOffsets.Highest)
	case !b.OffsetForLeaderEpoch.Has(codec.OffsetForLeaderEpochLookup):
		return "the broker does not support OffsetForLeaderEpoch version 4, which is needed for the leader epoch of -6"
	default:
		return "the broker does not support Metadata version 12, which is needed for topic ids"
	}
}

// NodeID returns the node id of a broker, or "?".
func NodeID(c upstream.Capability) string {
	if c.NodeID < 0 {
		return "?"
	}
	return strconv.Itoa(int(c.NodeID))
}

// plainGuess matches a version guess that names one release, or the first possible release.
var plainGuess = regexp.MustCompile(`^(at least )?v([0-9]+\.[0-9]+)$`)

// Release returns the Kafka release of a broker. It prefers guess, which is made from all the broker's API versions. If
// the broker lacks APIs or is not Apache Kafka, guess is inconclusive, and Release estimates the release from the
// ListOffsets version.
//
// The estimate is based on the KIPs of the constants in package codec, and on ListOffsetsRequest.json at the releases'
// tags.
func Release(guess string, listOffsetsMax int16) string {
	if m := plainGuess.FindStringSubmatch(guess); m != nil && hasListOffsets(m[2], listOffsetsMax) {
		return m[1] + m[2]
	}
	switch {
	case listOffsetsMax >= codec.ListOffsetsPendingUpload:
		return "4.2 or later"
	case listOffsetsMax == 10:
		return "4.0 or 4.1"
	case listOffsetsMax == codec.ListOffsetsTiered:
		return "3.9"
	case listOffsetsMax == codec.ListOffsetsLocal:
		return "3.6 to 3.8"
	case listOffsetsMax >= 0:
		return "before 3.6"
	}
	return "-"
}

// hasListOffsets reports whether a version of ListOffsets is the highest one of a release. During a rolling upgrade, a broker
// lowers the versions of the APIs that it forwards to an older controller, and the guess can then be several releases too low.
func hasListOffsets(release string, highest int16) bool {
	versions := kversion.FromString(release)
	if versions == nil {
		return false
	}
	want, _ := versions.LookupMaxKeyVersion(codec.KeyListOffsets)
	return highest == want
}

func upTo(version int16) string {
	if version < 0 {
		return "-"
	}
	return fmt.Sprintf("up to %d", version)
}

func tieredStorage(c upstream.Capability) string {
	if c.Err != nil {
		return "-"
	}
	return cmp.Or(map[codec.RemoteStorage]string{codec.RemoteStorageEnabled: "on", codec.RemoteStorageDisabled: "off"}[c.RemoteStorage],
		"unknown")
}
