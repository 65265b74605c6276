// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// onlyVersion11 switches off what these tests are about.
const onlyVersion11 = "any_list_offsets_version: false\n"

// olderVersions are all versions of ListOffsets that tiergate converts.
var olderVersions = []int16{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}

// TestEveryKafka requests -6 of every state of a log, at every version of ListOffsets, in front of every supported Kafka.
func TestEveryKafka(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	for _, version := range kafka.Supported() {
		t.Run(version, func(t *testing.T) {
			// CI has the oldest version here, and two others in TestKafka41 and TestKafka43.
			if version != kafka.Kafka36 {
				stand.Tier(t, stand.Release)
			}
			t.Parallel()
			ctx := realBrokers(t)
			s := newRig(t, version)
			s.buildLogs(t, ctx)
			t.Run("auto", func(t *testing.T) { testAnyVersion(t, ctx, s, "auto") })
			if version == kafka.KafkaNewest {
				t.Run("always", func(t *testing.T) { testAnyVersion(t, ctx, s, "always") })
			}
		})
	}
}

// TestSASLAnyVersion has ACLs, and one broker for each way in which tiergate serves -6.
func TestSASLAnyVersion(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	for _, version := range stand.Repeats(kafka.Kafka38, kafka.Kafka41, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) {
			ctx := realBrokers(t)
			s := newSecured(t, ctx, version, withoutGSSAPI)
			must(t, security.Allow(ctx, s.cluster, serviceUser, codec.RemoteLogMetadata, kadm.OpRead))
			s.testAnyVersion(t, ctx, "auto")
		})
	}
}

// testAnyVersion compares the versions 1 to 10 with version 11. A native broker serves version 11 itself. In front of
// an older broker, tiergate serves it, and the offsets are also compared with the model of a native broker. A reload
// switches the conversion off while the client's connection is open.
func testAnyVersion(t *testing.T, ctx context.Context, s *rig, mode string) {
	s.open(t, ctx, mode)
	proxied, broker := dial(t, ctx, s.directA.Address()), dial(t, ctx, s.cluster.Node(nodeID).Address())
	highest := offeredVersions(t, ctx, broker)[codec.KeyListOffsets]
	ofReplica := s.replicaResults(t, ctx)
	s.compareVersionsWithModel(t, ctx, proxied, highest)

	d := differential{proxied: proxied, native: broker, versions: olderVersions, replicaIDs: []int32{consumer, -2}}
	if highest < codec.ListOffsetsPendingUpload {
		d.native = dial(t, ctx, s.directA.Address())
	}
	if !stand.Includes(stand.Suite) {
		d.versions = []int16{2, 6} // those of kcat and Sarama: one of each encoding
	}
	d.errors(t, ctx, s)
	d.pipelined(t, ctx, s)
	epochs := s.leaderEpochs(t, ctx)
	if stand.Includes(stand.Suite) {
		d.states(t, ctx, s, epochs)
	}
	d.mixes(t, ctx, s, epochs, rand.New(rand.NewPCG(seed(t), 0)))
	t.Logf("any version in front of Kafka %s: %d comparisons, %d different", s.cluster.Jars().Version, d.comparisons, d.different)

	s.gate.addKey(t, ctx, onlyVersion11)
	s.checkUnconverted(t, ctx, proxied, broker, highest)
	if got := s.replicaResults(t, ctx); !slices.EqualFunc(got, ofReplica, slices.Equal) {
		t.Errorf("a replica gets\n%+v\nand without the conversion\n%+v", ofReplica, got)
	}
}

// replicaResults returns what a replica gets for -6 of one log at each version.
func (s *rig) replicaResults(t *testing.T, ctx context.Context) (all [][]result) {
	t.Helper()
	conn := dial(t, ctx, s.directA.Address())
	for _, version := range olderVersions {
		req := listOffsets(version, 7, readUncommitted, pending(s.log(t, "uploaded, all still local").Topic))
		all = append(all, results(decoded(t, req, send(t, ctx, conn, req))))
	}
	return all
}

// checkUnconverted expects the broker's own response to -6 while the key is off, and one line in the log.
func (s *rig) checkUnconverted(t *testing.T, ctx context.Context, proxied, broker *kafka.Conn, highest int16) {
	t.Helper()
	l := s.log(t, "uploaded, all still local")
	// Brokers before Kafka 3.9 take -6 for a time, and return the first record after it.
	wantCode, wantOffset := kerr.UnsupportedVersion.Code, int64(-1)
	if highest < codec.ListOffsetsTiered {
		wantCode, wantOffset = 0, l.LogStart
	}
	for _, version := range olderVersions[:min(int(highest), len(olderVersions))] {
		req := listOffsets(version, consumer, readUncommitted, pending(l.Topic))
		got, want := send(t, ctx, proxied, req), send(t, ctx, broker, req)
		if r := results(decoded(t, req, got))[0]; !bytes.Equal(got, want) || r.errorCode != wantCode || r.position.Offset != wantOffset {
			t.Errorf("version %d: %+v, want the error %d and the offset %d\n%x\n%x", version, r, wantCode, wantOffset, got, want)
		}
	}
	must(t, kafka.Poll(ctx, "the suggestion in the log", func(context.Context) error {
		lines := slices.DeleteFunc(s.gate.warnings(t), func(line string) bool { return !strings.Contains(line, "any_list_offsets_version: false") })
		if len(lines) != 1 {
			return fmt.Errorf("got %q, want one line", lines)
		}
		return nil
	}))
}

// compareVersionsWithModel requests -6 of every log at every version.
func (s *rig) compareVersionsWithModel(t *testing.T, ctx context.Context, conn *kafka.Conn, highest int16) {
	t.Helper()
	epochs := s.leaderEpochs(t, ctx)
	for _, l := range s.logs {
		m := replay(t, l, epochs[l.Topic])
		if highest < codec.ListOffsetsTiered {
			m.LearnTiered()
		}
		native := m.NativeEarliestPendingUpload(tierlog.ReadUncommitted, consumer, anyEpoch)
		for _, version := range olderVersions {
			want := result{l.Topic, 0, native.ErrorCode, native.Timestamp, kafka.Position{Offset: native.Offset, Epoch: native.Epoch}}
			if version < firstWithLeaderEpoch {
				want.position.Epoch = -1
			}
			req := listOffsets(version, consumer, readUncommitted, pending(l.Topic))
			if got := results(decoded(t, req, send(t, ctx, conn, req))); len(got) != 1 || got[0] != want {
				t.Errorf("log state %q, version %d: %+v, want %+v", l.State.Name, version, got, want)
			}
		}
	}
}

// pipelined sends -6 of every log at every version in one write, between requests that are not converted.
func (d *differential) pipelined(t *testing.T, ctx context.Context, s *rig) {
	t.Helper()
	var reqs []kmsg.Request
	for _, l := range s.logs {
		for _, version := range d.versions {
			reqs = append(reqs, listOffsets(version, consumer, readCommitted, pending(l.Topic)),
				listOffsets(version, consumer, readCommitted, want{l.Topic, 0, codec.LatestTimestamp, anyEpoch}))
		}
	}
	conn := dial(t, ctx, s.rewriteA.Address())
	ids, err := conn.Send(ctx, reqs...)
	must(t, err)
	for i, req := range reqs {
		list := req.(*kmsg.ListOffsetsRequest)
		d.comparisons++
		d.judge(t, fmt.Sprintf("pipelined request %d", i), list, receive(t, ctx, conn, list, ids[i]), d.expected(t, ctx, list))
	}
}

// testAnyVersion compares the versions 1 to 10 with version 11, for a user who may describe only some topics.
func (s *secured) testAnyVersion(t *testing.T, ctx context.Context, mode string) {
	const forbidden = "forbidden"
	must(t, s.cluster.CreateTopic(ctx, forbidden, 1, 1, map[string]string{"remote.storage.enable": "true"}))
	login := func(addr string) *kafka.Conn {
		conn := dialAs(t, ctx, addr, s.clientTLS())
		_, err := conn.Authenticate(ctx, kafka.SASLHandshakeV1, mechanisms(alice, passwordOf(alice))[1])
		must(t, err)
		return conn
	}
	g := s.guard(t, ctx, s.tlsSide(saslTLS, mode))
	d := differential{proxied: login(g.node), native: login(s.cluster.Node(nodeID).ListenerAddress(saslTLS)), versions: olderVersions}
	if offeredVersions(t, ctx, d.native)[codec.KeyListOffsets] < codec.ListOffsetsPendingUpload {
		d.native = login(g.node)
	}

	wants := []want{pending(forbidden), pending("missing"), pending(openPrefix + "missing")}
	codes := map[string]int16{
		forbidden: kerr.TopicAuthorizationFailed.Code, "missing": kerr.TopicAuthorizationFailed.Code, openPrefix + "missing": kerr.UnknownTopicOrPartition.Code,
	}
	for _, l := range s.logs {
		wants = append(wants, pending(l.Topic))
	}
	all := listOffsets(11, consumer, readUncommitted, wants...)
	for _, got := range results(decoded(t, all, send(t, ctx, d.native, all))) {
		offset := int64(-1)
		if codes[got.topic] == 0 {
			offset = s.pendingUpload(t, ctx, s.log(t, got.topic))
		}
		if got.errorCode != codes[got.topic] || got.position.Offset != offset {
			t.Errorf("version 11: %+v, want the error %d and the offset %d", got, codes[got.topic], offset)
		}
	}
	d.compare(t, ctx, "all topics", all)
	for _, w := range wants {
		d.compare(t, ctx, w.topic, listOffsets(11, consumer, readUncommitted, w))
	}
}

// These are the first versions of ListOffsets with a feature.
const (
	firstWithIsolationLevel = 2
	firstWithThrottleTime   = 2
	firstWithLeaderEpoch    = 4
	firstFlexible           = 6
)

// atVersion11 returns a request of version 11 that says what req says on the wire.
func atVersion11(req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsRequest {
	raised := *req
	raised.Version = codec.ListOffsetsPendingUpload
	if req.Version < firstWithIsolationLevel {
		raised.IsolationLevel = readUncommitted
	}
	if req.Version >= firstWithLeaderEpoch {
		return &raised
	}
	raised.Topics = nil
	for _, topic := range req.Topics {
		topic.Partitions = slices.Clone(topic.Partitions)
		for i := range topic.Partitions {
			topic.Partitions[i].CurrentLeaderEpoch = anyEpoch
		}
		raised.Topics = append(raised.Topics, topic)
	}
	return &raised
}

// expected returns the response to the request at version 11. For an older request, kmsg encodes it at that version.
func (d *differential) expected(t *testing.T, ctx context.Context, req *kmsg.ListOffsetsRequest) []byte {
	t.Helper()
	raised := atVersion11(req)
	frame := send(t, ctx, d.native, raised)
	if req.Version >= firstFlexible {
		return frame
	}
	resp := decoded(t, raised, frame)
	resp.Version = req.Version
	frame = resp.AppendTo(make([]byte, codec.ResponseFixedLen))
	codec.PutSize(frame)
	return frame
}
