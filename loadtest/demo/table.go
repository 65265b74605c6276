// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package demo

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/tierlog"
)

// position names a partition.
type position struct {
	topic     string
	partition int32
}

// listed is one result of ListOffsets.
type listed struct {
	offset int64
	epoch  int32
	code   int16
}

// String is the text in the table.
func (o listed) String() string {
	switch {
	case o.code == kerr.UnsupportedVersion.Code:
		return "refused"
	case o.code != 0:
		return fmt.Sprintf("error %d", o.code)
	case o.offset < 0:
		return "none"
	}
	return strconv.FormatInt(o.offset, 10)
}

// row is one partition: the offsets that clients receive, and the true ones.
type row struct {
	at                     position
	state                  string
	tier, last             listed
	direct, through, truth listed
}

// pending is the number of records that wait for upload, as a client of tiergate counts
// them.
func (r row) pending() string {
	switch {
	case r.state == notTiered:
		return "-"
	case r.through.code != 0:
		return "?"
	case r.through.offset < 0:
		return "0"
	}
	return strconv.FormatInt(r.last.offset-r.through.offset, 10)
}

// fault returns what is wrong with a row, or "".
func (r row) fault() string {
	switch {
	case r.through != r.truth:
		return fmt.Sprintf("a Kafka 4.2+ broker returns %v (leader epoch %d), tiergate returns %v (leader epoch %d)",
			r.truth, r.truth.epoch, r.through, r.through.epoch)
	case r.direct.code != kerr.UnsupportedVersion.Code:
		return fmt.Sprintf("sent directly, the Kafka 4.1 broker returns %v, want a refusal", r.direct)
	}
	return ""
}

// ErrDiffers is the demo's finding that a response through tiergate is wrong.
var ErrDiffers = errors.New("a response differs from that of a Kafka 4.2+ broker")

// show sends the requests, prints the results, and fails if one differs from a native broker's.
func (d *demo) show(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	direct, err := newClient(d.cluster.Addresses()...)
	if err != nil {
		return err
	}
	defer direct.Close()
	through, err := newClient(d.through)
	if err != nil {
		return err
	}
	defer through.Close()
	if err := d.introduce(ctx, direct, through); err != nil {
		return err
	}
	rows, err := d.rows(ctx, direct, through)
	if err != nil {
		return err
	}
	return d.table(rows)
}

// newClient is an ordinary Kafka client: it asks with the newest version that the
// broker before it offers.
func newClient(bootstrap ...string) (*kgo.Client, error) {
	return kgo.NewClient(
		kgo.SeedBrokers(bootstrap...),
		kgo.ClientID("tiergate-demo"),
		kgo.DisableClientMetrics(),
	)
}

func (d *demo) introduce(ctx context.Context, direct, through *kgo.Client) error {
	oldest, newest, err := kafka.Versions(ctx, direct, codec.KeyListOffsets)
	if err != nil {
		return fmt.Errorf("request the versions of the cluster: %w", err)
	}
	_, offered, err := kafka.Versions(ctx, through, codec.KeyListOffsets)
	if err != nil {
		return fmt.Errorf("request the versions of tiergate: %w", err)
	}
	_, err = fmt.Fprintf(d.out, `Kafka 4.2 and later return the first offset of a partition that is not uploaded
to tiered storage yet (ListOffsets timestamp -6, "earliest pending upload").
Older brokers do not support it. This demo simulates a Kafka 4.1 cluster of
%s, runs tiergate in front of it, and sends requests to both.

Directly: the brokers support ListOffsets up to version %d, and -6 needs 11.
A Kafka 4.3 client fails:
  "%s
  The supported range is [%d,%d]."
Through tiergate: it advertises ListOffsets up to version %d. The same client
gets a response. The brokers are not changed.

`, output.Count(len(d.cluster.Addresses()), "broker"), newest, javaRefusal, oldest, newest, offered)
	return err
}

// javaRefusal begins the message of the UnsupportedVersionException that the
// Java client throws. Source: org.apache.kafka.clients.NodeApiVersions.latestUsableVersion.
const javaRefusal = "The node does not support LIST_OFFSETS with version in range [11,11]."

// rows requests all offsets of every partition.
func (d *demo) rows(ctx context.Context, direct, through *kgo.Client) ([]row, error) {
	var rows []row
	for _, t := range d.topics {
		for p := range int32(len(t.Partitions)) {
			rows = append(rows, row{at: position{t.Name, p}})
		}
	}
	for _, column := range []struct {
		client    *kgo.Client
		timestamp int64
		put       func(*row, listed)
	}{
		{direct, codec.LatestTieredTimestamp, func(r *row, o listed) { r.tier = o }},
		{direct, codec.LatestTimestamp, func(r *row, o listed) { r.last = o }},
		{direct, codec.EarliestPendingUploadTimestamp, func(r *row, o listed) { r.direct = o }},
		{through, codec.EarliestPendingUploadTimestamp, func(r *row, o listed) { r.through = o }},
	} {
		results, err := list(ctx, column.client, column.timestamp, rows)
		if err != nil {
			return nil, fmt.Errorf("request timestamp %d: %w", column.timestamp, err)
		}
		for i := range rows {
			column.put(&rows[i], results[rows[i].at])
		}
	}
	for i := range rows {
		model, err := d.cluster.Model(rows[i].at.topic, rows[i].at.partition)
		if err != nil {
			return nil, err
		}
		native := model.NativeEarliestPendingUpload(tierlog.ReadUncommitted, tierlog.ConsumerReplicaID, -1)
		rows[i].truth = listed{native.Offset, native.Epoch, native.ErrorCode}
		rows[i].state = stateOf(model)
	}
	return rows, nil
}

// list requests one timestamp from the leaders of all partitions.
func list(ctx context.Context, client *kgo.Client, timestamp int64, of []row) (map[position]listed, error) {
	request := kmsg.NewPtrListOffsetsRequest()
	for _, r := range of { // The client groups the partitions by leader and topic.
		one := kafka.ListOffsetsRequest([]string{r.at.topic}, []int32{r.at.partition}, timestamp)
		request.Topics = append(request.Topics, one.Topics...)
	}
	results := make(map[position]listed, len(of))
	for _, shard := range client.RequestSharded(ctx, request) {
		if shard.Err != nil {
			return nil, shard.Err
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				results[position{t.Topic, p.Partition}] = listed{p.Offset, p.LeaderEpoch, p.ErrorCode}
			}
		}
	}
	for _, r := range of {
		if _, ok := results[r.at]; !ok {
			return nil, fmt.Errorf("no response for %s-%d", r.at.topic, r.at.partition)
		}
	}
	return results, nil
}

// notTiered is the state of a log without remote storage.
const notTiered = "not tiered"

// stateOf describes a log in plain words.
func stateOf(log *tierlog.Log) string {
	pending := log.HighestRemote() + 1
	switch {
	case log.RemoteStorage() == codec.RemoteStorageDisabled:
		return notTiered
	case log.LogEnd() == 0:
		return "tiered, but empty"
	case pending == 0:
		return "nothing uploaded"
	case pending >= log.LogEnd():
		return "all uploaded"
	case log.LogStart() > pending:
		return fmt.Sprintf("deleted below %d", log.LogStart())
	}
	return "partly uploaded"
}

// table prints the rows, at most 80 columns wide while offsets have up to four digits,
// and what was wrong with them.
func (d *demo) table(rows []row) error {
	lines := [][]string{
		{"", "", "LAST", "", "SENT", "THROUGH", "RECORDS", ""},
		{"PARTITION", "STATE", "TIERED", "END", "DIRECTLY", "TIERGATE", "PENDING", "CHECK"},
	}
	var wrong []string
	for _, r := range rows {
		check := "ok"
		if fault := r.fault(); fault != "" {
			check = "WRONG"
			wrong = append(wrong, fmt.Sprintf("WRONG: %s-%d: %s\n", r.at.topic, r.at.partition, fault))
		}
		lines = append(lines, []string{
			fmt.Sprintf("%s-%d", r.at.topic, r.at.partition), r.state, r.tier.String(),
			r.last.String(), r.direct.String(), r.through.String(), r.pending(), check,
		})
	}
	_, err := fmt.Fprintf(d.out, `%s
THROUGH TIERGATE is the first offset that is not in tiered storage yet;
"none" there means that nothing waits for upload.
CHECK: %d of %d responses (offset and leader epoch) equal those of a Kafka 4.2+
broker for the same log.
%s`, output.Table{Lines: lines, Numbers: 2, Left: []int{len(lines[0]) - 1}}, len(rows)-len(wrong), len(rows), strings.Join(wrong, ""))
	if err == nil && len(wrong) > 0 {
		err = ErrDiffers
	}
	return err
}

// next is the way from the demo to real use.
const next = `
Next: try tiergate with your own brokers.

  tiergate offsets -b your-broker:9092  says whether uploads are late
  tiergate check -b your-broker:9092    checks each of your brokers
  tiergate serve -b your-broker:9092    serves clients at 127.0.0.1:9192
  tiergate demo --keep                  keeps this demo running for your clients
`
