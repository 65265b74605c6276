// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package findings

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"tiergate/cmd/tiergate/servercert"
	"tiergate/codec"
	"tiergate/loadtest/rig/authority"
	"tiergate/rewrite"
	"tiergate/test/kit/fixture"
	"tiergate/upstream"
)

// versions is a broker's versions with these highest ones.
func versions(listOffsets, epochs, metadata int16) codec.BrokerVersions {
	return codec.BrokerVersions{
		ListOffsets: codec.VersionRange{Highest: listOffsets}, OffsetForLeaderEpoch: codec.VersionRange{Highest: epochs}, Metadata: codec.VersionRange{Highest: metadata},
	}
}

// broker returns a capability of a healthy broker at kafka-NODE:9092.
func broker(nodeID int32, listOffsets int16) upstream.Capability {
	return upstream.Capability{
		NodeID: nodeID, Host: fmt.Sprintf("kafka-%d", nodeID), Port: 9092, Versions: versions(listOffsets, 4, 12),
		RemoteStorage: codec.RemoteStorageEnabled,
	}
}

func TestSupportOf(t *testing.T) {
	f := func(c upstream.Capability, mode rewrite.PendingUpload, want string) {
		t.Helper()
		by, why := SupportOf(c, mode)
		if got := string(by) + ": " + why; got != want {
			t.Errorf("%+v, %s:\ngot  %s\nwant %s", c, mode, got, want)
		}
	}
	down := broker(1, -1)
	down.Err = errors.New("connection refused")
	noEpochs := broker(1, 10)
	noEpochs.Versions = versions(10, 3, 12)
	noTopicIDs := broker(1, 8)
	noTopicIDs.Versions = versions(8, 4, 11)

	f(broker(1, 12), rewrite.PendingUploadAuto, "by broker: the broker supports -6; tiergate passes requests through unchanged")
	f(broker(1, 11), rewrite.PendingUploadAuto, "by broker: the broker supports -6; tiergate passes requests through unchanged")
	f(broker(1, 11), rewrite.PendingUploadOff, "by broker: the broker supports -6; tiergate passes requests through unchanged")
	f(broker(1, 11), rewrite.PendingUploadAlways, "by tiergate: earliest_pending_upload is always; the broker itself supports -6")
	f(broker(1, 10), rewrite.PendingUploadAuto, "by tiergate: the broker's highest ListOffsets version is 10; tiergate looks up -4, -2, -5 and -1 instead")
	f(broker(1, 9), rewrite.PendingUploadAlways, "by tiergate: the broker's highest ListOffsets version is 9; tiergate looks up -4, -2, -5 and -1 instead")
	f(broker(1, 10), rewrite.PendingUploadOff, "off: earliest_pending_upload is off, and the broker does not support -6")
	f(broker(1, 8), rewrite.PendingUploadAuto, "by tiergate: the broker's highest ListOffsets version is 8; tiergate computes -5 and -6 from the topic __remote_log_metadata")
	f(broker(1, 8), rewrite.PendingUploadMetadataTopic, "by tiergate: the broker's highest ListOffsets version is 8; tiergate computes -5 and -6 from the topic __remote_log_metadata")
	f(broker(1, 9), rewrite.PendingUploadMetadataTopic, "by tiergate: the broker's highest ListOffsets version is 9; tiergate looks up -4, -2, -5 and -1 instead")
	f(broker(1, 11), rewrite.PendingUploadMetadataTopic, "by broker: the broker supports -6; tiergate passes requests through unchanged")
	f(broker(1, 7), rewrite.PendingUploadMetadataTopic, "unsupported: the broker's highest ListOffsets version is 7; tiered storage needs Kafka 3.6 or later")
	f(broker(1, 7), rewrite.PendingUploadAuto, "unsupported: the broker's highest ListOffsets version is 7; tiered storage needs Kafka 3.6 or later")
	f(broker(1, -1), rewrite.PendingUploadAuto, "unsupported: the broker does not support ListOffsets at all (is this a Kafka broker, and not the port of a controller?)")
	f(noEpochs, rewrite.PendingUploadAuto, "unsupported: the broker does not support OffsetForLeaderEpoch version 4, which is needed for the leader epoch of -6")
	f(noTopicIDs, rewrite.PendingUploadMetadataTopic, "unsupported: the broker does not support Metadata version 12, which is needed for topic ids")
	f(noTopicIDs, rewrite.PendingUploadAuto, "unsupported: the broker does not support Metadata version 12, which is needed for topic ids")
	noTopicIDs.Versions = versions(8, 3, 12)
	f(noTopicIDs, rewrite.PendingUploadAuto, "unsupported: the broker does not support OffsetForLeaderEpoch version 4, which is needed for the leader epoch of -6")
	notTiered := broker(1, 8)
	notTiered.RemoteStorage = codec.RemoteStorageDisabled
	f(notTiered, rewrite.PendingUploadAuto, "by tiergate: the broker's highest ListOffsets version is 8; tiergate computes -5 and -6 from the topic __remote_log_metadata")
	f(down, rewrite.PendingUploadAuto, "unreachable: connection refused")
	f(down, rewrite.PendingUploadOff, "unreachable: connection refused")
}

func TestRelease(t *testing.T) {
	f := func(guess string, listOffsets int16, want string) {
		t.Helper()
		if got := Release(guess, listOffsets); got != want {
			t.Errorf("%q, %d: got %q, want %q", guess, listOffsets, got, want)
		}
	}

	f("v4.1", 10, "4.1")
	f("v3.9", 9, "3.9")
	f("at least v4.4", 11, "at least 4.4")
	f("between v1.0 and v1.1", 10, "4.0 or 4.1")
	f("unknown custom version", 12, "4.2 or later")
	f("not even v0.8.0", 9, "3.9")
	f("", 8, "3.6 to 3.8")
	f("", 7, "before 3.6")
	f("", 0, "before 3.6")
	f("", -1, "-")
}

func TestWiderRange(t *testing.T) {
	f := func(nodes string, first int32, ids []int32, want string) {
		t.Helper()
		_, l := fixture.Listener(t, fmt.Sprintf("{name: a, bootstrap: \"h:1\", nodes: %q, first_node_id: %d, advertised_host: h}", nodes, first))
		if got := widerRange(l, ids, nil); got != want {
			t.Errorf("%s from %d for %v: got %s, want %s", nodes, first, ids, got, want)
		}
	}

	f("h:9200-9209", 0, []int32{10}, `set nodes: "h:9200-9210"`)
	f("[::1]:9200-9209", 0, []int32{12, 30, 11}, `set nodes: "[::1]:9200-9230"`)
	f("h:9200-9209", 100, []int32{98}, `set first_node_id: 98 and nodes: "h:9198-9209"`)
	f("h:9200-9209", 100, []int32{0, 120}, `set first_node_id: 0 and nodes: "h:9100-9220"`)
	f("h:9200-9209", 0, []int32{56335}, `set nodes: "h:9200-65535"`)
	f("h:9200-9209", 0, []int32{2147483647, 56336},
		`no range with node 0 at port 9200 can include them, since ports are from 1 to 65535; add another listener for them, with first_node_id: 56336`)
	f("h:9200-9209", 10000, []int32{1},
		`no range with node 10000 at port 9200 can include them, since ports are from 1 to 65535; add another listener for them, with first_node_id: 1`)
}

// A wider range is not advised if the configuration would then be invalid.
func TestWiderRangeOverOtherPorts(t *testing.T) {
	f := func(bootstrap, first, node int32, want string) {
		t.Helper()
		c, _ := fixture.Listener(t, fmt.Sprintf(`{name: a, bootstrap: "0.0.0.0:%d", nodes: "0.0.0.0:9200-9209", first_node_id: %d, advertised_host: h}`, bootstrap, first))
		found := Cluster{Config: c, NamedCluster: c.All()[0], Nodes: []upstream.Capability{broker(node, 10)}}
		if _, got, _ := strings.Cut(strings.Join(found.problems(), "\n"), "cannot connect there: "); got != want {
			t.Errorf("node %d:\ngot  %s\nwant %s", node, got, want)
		}
	}
	const taken = "a range that includes them would have port %d, which this configuration already uses; move the range with nodes and first_node_id, or use node_addresses"
	f(9192, 0, 1001, fmt.Sprintf(taken, 9644)) // the admin port
	f(9192, 100, 1, fmt.Sprintf(taken, 9192))
	f(9210, 0, 10, fmt.Sprintf(taken, 9210))
	f(9211, 0, 10, `set nodes: "0.0.0.0:9200-9210"`)
}

// Clients of a direct listener verify the hosts that the brokers advertise, and a sidecar needs only one of them.
func TestCertificateOfADirectListener(t *testing.T) {
	c, l := fixture.Listener(t, `{name: a, direct: {"0.0.0.0:9092": "127.0.0.1:19092"}}`)
	found := Cluster{
		Config: c, NamedCluster: c.All()[0], Nodes: []upstream.Capability{broker(0, 10), broker(1, 10)},
		Direct: map[string]upstream.Capability{"127.0.0.1:19092": {NodeID: -1}},
	}
	for _, test := range []struct {
		leaf            authority.Leaf
		problems, notes int
	}{
		{authority.Leaf{Hosts: []string{"kafka-1"}}, 0, 0},
		{authority.Leaf{Hosts: []string{"kafka-7"}}, 1, 0},
		{authority.Leaf{Name: "kafka-1"}, 0, 1},
	} {
		pair, err := authority.SelfSigned(test.leaf)
		if err != nil {
			t.Fatal(err)
		}
		sent := servercert.Sent(pair.TLS())
		verdict := found.judge(l, sent, servercert.OwnStores(sent))
		problems, notes := found.certificateProblems(l, verdict), found.certificateNotes(l, verdict)
		if len(problems) != test.problems || len(notes) != test.notes {
			t.Errorf("%+v: problems %q, notes %q", test.leaf, problems, notes)
		}
	}
}
