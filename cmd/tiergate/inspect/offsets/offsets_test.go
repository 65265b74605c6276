// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"bytes"
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/internal/output"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/reserved"
	"tiergate/upstream/login"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// row returns a line with the offsets in the order of the columns.
func row(topic string, partition, leader int32, offsets ...int64) *partitionRow {
	r := &partitionRow{Topic: topic, Index: partition, Leader: leader, server: &server{}}
	r.verdict = overdue.Without(overdue.NoOffsets)
	for i, o := range offsets {
		r.cells[i] = cell{offset: o, state: cellReturned}
	}
	return r
}

func TestPrintOffsets(t *testing.T) {
	moved := row("orders", 12, 2, 0, 0, 5, 6, 100)
	moved.cells[columnPendingUpload] = cell{state: cellFailed, err: kerr.NotLeaderForPartition}
	moved.server.address = "kafka-2:9092"
	lost := row("orders", 3, -1)
	lost.fail(kerr.LeaderNotAvailable)
	gone := row("z", 0, 1)
	gone.fail(errors.New("kafka-1:9092: connection refused"))
	old := row("y", 0, 0, 3, 3)
	old.cells[columnLatestTiered].state = cellUnsupported
	old.cells[columnPendingUpload].state = cellUnsupported
	old.cells[columnEnd] = cell{offset: 9, state: cellReturned}
	old.server = &server{address: "kafka-0:9092", listOffsets: 8, release: "v3.8"}
	silent := row("x", 0, 0, 1, 2, 3, 4)
	table := &offsetTable{
		rows: []*partitionRow{row("a", 0, 0, 0, 0, -1, -1, 0), row("orders", 2, 10, 7, 20, 5000000000, 5000000001, 5000000123), lost, moved, silent, old, gone},
	}

	var out bytes.Buffer
	out.WriteString(table.text(table.rows, output.Size{}))
	want := `TOPIC   PARTITION  LEADER             LOG START           LOCAL START         LATEST TIERED            PENDING UPLOAD                   END  RECORDS PENDING
a               0       0                     0                     0                     -                         -                     0                0
orders          2      10                     7                    20            5000000000                5000000001            5000000123              122
orders          3       -  LEADER_NOT_AVAILABLE  LEADER_NOT_AVAILABLE  LEADER_NOT_AVAILABLE      LEADER_NOT_AVAILABLE  LEADER_NOT_AVAILABLE                -
orders         12       2                     0                     0                     5  NOT_LEADER_FOR_PARTITION                   100                -
x               0       0                     1                     2                     3                         4           no response                -
y               0       0                     3                     3           unsupported               unsupported                     9                -
z               0       1           unreachable           unreachable           unreachable               unreachable           unreachable                -
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}

	out.Reset()
	if err := table.printJSON(&out, kafka); err != nil {
		t.Fatal(err)
	}
	want = `{"topic":"a","partition":0,"leader":0,"log_start":0,"local_log_start":0,"latest_tiered":null,"earliest_pending_upload":null,"end":0,"records_pending":0}
{"topic":"orders","partition":2,"leader":10,"log_start":7,"local_log_start":20,"latest_tiered":5000000000,"earliest_pending_upload":5000000001,"end":5000000123,"records_pending":122}
{"topic":"orders","partition":3,"leader":null,"log_start":null,"local_log_start":null,"latest_tiered":null,"earliest_pending_upload":null,"end":null,"records_pending":null,"errors":{"earliest_pending_upload":"LEADER_NOT_AVAILABLE","end":"LEADER_NOT_AVAILABLE","latest_tiered":"LEADER_NOT_AVAILABLE","local_log_start":"LEADER_NOT_AVAILABLE","log_start":"LEADER_NOT_AVAILABLE"}}
{"topic":"orders","partition":12,"leader":2,"log_start":0,"local_log_start":0,"latest_tiered":5,"earliest_pending_upload":null,"end":100,"records_pending":null,"errors":{"earliest_pending_upload":"NOT_LEADER_FOR_PARTITION"}}
{"topic":"x","partition":0,"leader":0,"log_start":1,"local_log_start":2,"latest_tiered":3,"earliest_pending_upload":4,"end":null,"records_pending":null,"errors":{"end":"no response"}}
{"topic":"y","partition":0,"leader":0,"log_start":3,"local_log_start":3,"latest_tiered":null,"earliest_pending_upload":null,"end":9,"records_pending":null,"errors":{"earliest_pending_upload":"unsupported","latest_tiered":"unsupported"}}
{"topic":"z","partition":0,"leader":1,"log_start":null,"local_log_start":null,"latest_tiered":null,"earliest_pending_upload":null,"end":null,"records_pending":null,"errors":{"earliest_pending_upload":"kafka-1:9092: connection refused","end":"kafka-1:9092: connection refused","latest_tiered":"kafka-1:9092: connection refused","local_log_start":"kafka-1:9092: connection refused","log_start":"kafka-1:9092: connection refused"}}
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}

	if !table.incomplete() || (&offsetTable{rows: table.rows[:2]}).incomplete() {
		t.Error("incomplete: want true for all rows and false for the first two")
	}
	if got := table.unreachable(); len(got) != 2 || got[0] != "kafka-1:9092: connection refused" ||
		!strings.HasPrefix(got[1], "kafka-2:9092: the broker says that it is not the leader") {
		t.Errorf("unreachable: got %q", got)
	}
	wantOld := "older brokers do not support EARLIEST_PENDING_UPLOAD (-6), which needs ListOffsets version 11: node 0 at kafka-0:9092 (Kafka 3.8, ListOffsets up to 8).\n" +
		"Run tiergate in front of them, and use its bootstrap address: tiergate serve --bootstrap-servers HOST:PORT"
	if got := table.olderBrokers(); got != wantOld {
		t.Errorf("got\n%s\nwant\n%s", got, wantOld)
	}
}

// Internal topics are listed if they are named. An error is shown in the cell of its offset.
// Partitions are sorted by number.
func TestRequestOffsets(t *testing.T) {
	cluster, err := reserved.NewCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(12, "orders"), kfake.SeedTopics(1, "__consumer_offsets"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	refuse := func(timestamp int64, partition int32) {
		cluster.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			request := req.(*kmsg.ListOffsetsRequest)
			if request.Topics[0].Partitions[0].Timestamp != timestamp {
				return nil, nil, false
			}
			resp := request.ResponseKind().(*kmsg.ListOffsetsResponse)
			for _, topic := range request.Topics {
				rt := kmsg.NewListOffsetsResponseTopic()
				rt.Topic = topic.Topic
				for _, p := range topic.Partitions {
					rp := kmsg.NewListOffsetsResponseTopicPartition()
					rp.Partition, rp.Offset = p.Partition, 40
					if p.Partition == partition {
						rp.ErrorCode, rp.Offset = kerr.TopicAuthorizationFailed.Code, -1
					}
					rt.Partitions = append(rt.Partitions, rp)
				}
				resp.Topics = append(resp.Topics, rt)
			}
			return resp, nil, true
		})
	}
	refuse(-1, 11)
	client, err := bootstrap.Open(t.Context(), cluster.ListenAddrs(), login.Flags{}, bootstrap.Options{Software: "1", Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	table, err := source{client, &lookup.DeniedTopics{}, time.Minute}.table(t.Context(), nil, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if len(table.rows) != 12 {
		t.Fatalf("%d rows, want the 12 of orders", len(table.rows))
	}
	for i, r := range table.rows {
		wantPending, wantEnd := "-", "40"
		if i == 11 { // -6 is computed from the end
			wantPending, wantEnd = "TOPIC_AUTHORIZATION_FAILED", "TOPIC_AUTHORIZATION_FAILED"
		}
		if r.Topic != "orders" || r.Index != int32(i) || r.cells[columnLogStart].String() != "0" || r.cells[columnEnd].String() != wantEnd ||
			r.cells[columnPendingUpload].String() != wantPending || !r.computed {
			t.Errorf("row %d: %q, want orders %d from 0 to %s", i, r.line(), i, wantEnd)
		}
	}
	table, err = source{client, &lookup.DeniedTopics{}, time.Minute}.table(t.Context(), []string{"__consumer_offsets"}, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if len(table.rows) != 1 || table.rows[0].Topic != "__consumer_offsets" || table.rows[0].cells[columnEnd].String() != "40" {
		t.Errorf("got %d rows, first %q; want one of __consumer_offsets", len(table.rows), table.rows[0].line())
	}
}

func TestAdviceForBrokersWithoutTieredStorage(t *testing.T) {
	r := row("orders", 0, 0)
	r.cells[columnPendingUpload].state = cellUnsupported
	r.server = &server{address: "kafka-0:9092", listOffsets: 7}
	table := &offsetTable{rows: []*partitionRow{r}}
	const want = "brokers without ListOffsets version 8 have no offsets of Kafka's tiered storage, and tiergate cannot add them: " +
		"node 0 at kafka-0:9092 (Kafka before 3.6, ListOffsets up to 7).\n" +
		"Upgrade Apache Kafka to 3.6 or later. For another Kafka-compatible server, use its own tools"
	if got := table.olderBrokers(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestNoAgeOfARecordFromTheFuture(t *testing.T) {
	if got := (&partitionRow{oldest: time.Now().Add(50 * time.Minute)}).age(); got != "-" {
		t.Errorf("age %q, want none", got)
	}
}

// The client has noted a timeout, as after a pause of the leader. That must not keep it from the leader's partitions.
func TestLeaderThatHasPaused(t *testing.T) {
	cluster, err := reserved.NewCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	client, err := bootstrap.Open(t.Context(), cluster.ListenAddrs(), login.Flags{}, bootstrap.Options{Software: "1", Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	probed := make(chan struct{})
	cluster.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		close(probed)
		return nil, nil, true // The probe that would end the silence gets no response.
	})
	leader := netip.MustParseAddrPort(cluster.ListenAddrs()[cluster.LeaderFor("orders", 0)])
	client.OnBrokerConnect(kgo.BrokerMetadata{Host: leader.Addr().String(), Port: int32(leader.Port())}, time.Minute, nil, os.ErrDeadlineExceeded)
	select {
	case <-probed:
	case <-time.After(bounded.Patience):
		t.Fatal("the leader is not probed")
	}

	table, err := source{client, &lookup.DeniedTopics{}, time.Minute}.table(t.Context(), nil, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if end := table.rows[0].cells[columnEnd]; end.state != cellReturned {
		t.Errorf("the end offset is missing: %v", end.err)
	}
}
