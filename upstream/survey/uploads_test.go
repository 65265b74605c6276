// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	labcluster "tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/tierlog"
)

// metadataTopic is a simulated __remote_log_metadata with one partition, beside a cluster. A Fetch returns one record.
type metadataTopic struct {
	*cluster
	records [][]byte
	start   int64
	// code is the topic's error in Metadata, and fetchCode that in a Fetch.
	code, fetchCode int16
	leaderless      bool
	onFetch         func()
	// manager is the class that the brokers name. Without one, they deny the request.
	manager string
}

// add records segments such as "0-999 0@0 deleted": offsets, leader epochs with their starts, and a state other than finished.
func (m *metadataTopic) add(segments string) {
	for text := range strings.SplitSeq(segments, ",") {
		s := tierlog.RemoteSegment{Topic: "t"}
		s.ID[0] = byte(len(m.records) + 1)
		states := []int8{tierlog.CopySegmentFinished}
		for word := range strings.FieldsSeq(text) {
			var e tierlog.EpochStart
			switch {
			case word == "failed":
				states = []int8{tierlog.DeleteSegmentStarted}
			case word == "deleted":
				states = append(states, tierlog.DeleteSegmentStarted)
			case strings.Contains(word, "@"):
				fmt.Sscanf(word, "%d@%d", &e.Epoch, &e.Offset)
				s.Epochs = append(s.Epochs, e)
			default:
				fmt.Sscanf(word, "%d-%d", &s.Start, &s.End)
			}
		}
		m.records = append(m.records, s.Record())
		for _, state := range states {
			m.records = append(m.records, s.Update(state))
		}
	}
}

func (m *metadataTopic) broker(id int32) kmsg.Requestor {
	const name = codec.RemoteLogMetadata
	return requestor(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		switch req := req.(type) {
		case *kmsg.MetadataRequest:
			if *req.Topics[0].Topic != name {
				break
			}
			p := kmsg.MetadataResponseTopicPartition{Leader: 1}
			if m.leaderless {
				p.Leader = -1
			}
			topic := kmsg.MetadataResponseTopic{ErrorCode: m.code, Partitions: []kmsg.MetadataResponseTopicPartition{p}}
			return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}, nil
		case *kmsg.ListOffsetsRequest:
			if req.Topics[0].Topic != name {
				break
			}
			p := kmsg.ListOffsetsResponseTopicPartition{Offset: m.start}
			if req.Topics[0].Partitions[0].Timestamp == codec.LatestTimestamp {
				p.Offset = int64(len(m.records))
			}
			topic := kmsg.ListOffsetsResponseTopic{Topic: name, Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}
			return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{topic}}, nil
		case *kmsg.DescribeConfigsRequest:
			if req.Resources[0].ResourceType != kmsg.ConfigResourceTypeBroker {
				break
			}
			broker := kmsg.DescribeConfigsResponseResource{ResourceName: req.Resources[0].ResourceName, ErrorCode: kerr.ClusterAuthorizationFailed.Code}
			if m.manager != "" {
				broker.ErrorCode = 0
				broker.Configs = []kmsg.DescribeConfigsResponseResourceConfig{{Name: codec.MetadataManagerClass, Value: &m.manager}}
			}
			return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{broker}}, nil
		case *kmsg.FetchRequest:
			m.onFetch()
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			header := labcluster.BatchHeader(time.Now())
			header.FirstOffset = req.Topics[0].Partitions[0].FetchOffset
			p := fetched{ErrorCode: m.fetchCode, RecordBatches: labcluster.Batch(header, kmsg.Record{Value: m.records[header.FirstOffset]})}
			return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: name, Partitions: []fetched{p}}}}, nil
		}
		return m.cluster.broker(id).Request(ctx, req)
	})
}

// setTiered makes some nodes return an offset and its epoch for -5.
func (m *metadataTopic) setTiered(offset int64, epoch int32, nodes ...int32) {
	m.edit = func(node int32, req kmsg.Request, resp kmsg.Response) {
		list, ok := req.(*kmsg.ListOffsetsRequest)
		if !ok || list.Topics[0].Partitions[0].Timestamp != codec.LatestTieredTimestamp {
			return
		}
		for _, n := range nodes {
			if got := &resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; n == node {
				got.Offset, got.LeaderEpoch = offset, epoch
			}
		}
	}
}

// Each case has three usual replicas, which count the offsets up to 2799 as uploaded.
func TestRemoteLog(t *testing.T) {
	const (
		first, second, third = "0-999 0@0", "1000-2199 1@1000", "2200-2799 2@2200"
		whole                = first + "," + second + "," + third
		firstDeleted         = first + " deleted," + second + "," + third
		allDeleted           = first + " deleted," + second + " deleted," + third + " deleted"
		intact               = "intact, intact, intact"
		deleted              = "unreadable segments_deleted, unreadable segments_deleted, unreadable segments_deleted"
		gap                  = "unreadable remote_gap, unreadable remote_gap, unreadable remote_gap"
		unread               = "unknown remote_log_unread, unknown remote_log_unread, unknown remote_log_unread"
	)
	for name, c := range map[string]struct {
		segments string
		change   func(m *metadataTopic)
		// result is "checked", the deleted offsets, or a part of the error.
		states, result string
	}{
		"whole":                    {whole, nil, intact, "checked"},
		"all deleted":              {allDeleted, nil, deleted, "deleted 0 to 2800"},
		"the first deleted":        {firstDeleted, nil, deleted, "deleted 0 to 1000"},
		"a copy that has failed":   {first + " failed," + whole, nil, intact, "checked"},
		"one of two copies":        {first + " deleted," + whole, nil, intact, "checked"},
		"another history, deleted": {"0-999 7@0 deleted," + whole, nil, intact, "checked"},
		"only another history":     {"0-999 7@0," + firstDeleted, nil, deleted, "deleted 0 to 1000"},
		"retention": {firstDeleted, func(m *metadataTopic) {
			m.logs[1].DeleteRecords(1000)
		}, intact, "checked"},
		"retention during the check": {firstDeleted, func(m *metadataTopic) {
			m.onFetch = func() { m.logs[1].DeleteRecords(1000) }
		}, intact, "checked"},
		"an upload during the check": {whole, func(m *metadataTopic) {
			m.onFetch = func() { m.logs[1].Upload(2899) }
		}, intact, "checked"},
		"an election during the check": {allDeleted, func(m *metadataTopic) {
			m.onFetch = func() { m.epoch = 3 }
		}, unread, "FENCED_LEADER_EPOCH"},
		"a leader that has just started": {allDeleted, func(m *metadataTopic) {
			m.setTiered(-1, -1, 1)
		}, "unknown changing, unknown changing, unknown changing", "no result"},
		"a healthy leader that has just started": {whole, func(m *metadataTopic) { m.setTiered(-1, -1, 1) }, intact, "checked"},

		"no record of the first":                   {second + "," + third, nil, unread, "no segment for the offsets 0 to 999"},
		"only a failed copy":                       {first + " failed," + second + "," + third, nil, unread, "no segment for the offsets 0 to 999"},
		"a deletion of a part":                     {first + " deleted," + third, nil, gap, "gap 0 to 2200"},
		"a gap in the middle":                      {first + "," + second + " deleted," + third, nil, gap, "gap 1000 to 2200"},
		"no record of the middle":                  {first + "," + third, nil, unread, "no segment for the offsets 1000 to 2199"},
		"a deletion behind a gap without a record": {"500-999 0@500," + second + " deleted," + third, nil, gap, "gap 1000 to 2200"},
		"retention during the check, and no record of the rest": {first + " deleted," + third, func(m *metadataTopic) {
			m.onFetch = func() { m.logs[1].DeleteRecords(1000) }
		}, unread, "no segment for the offsets 1000 to 2199"},
		"another manager":                       {whole, func(m *metadataTopic) { m.code = kerr.UnknownTopicOrPartition.Code }, intact, "has no topic"},
		"an unused topic":                       {whole, func(m *metadataTopic) { m.records = nil }, unread, "no segment for the offsets 0 to 2799"},
		"no READ":                               {allDeleted, func(m *metadataTopic) { m.fetchCode = kerr.TopicAuthorizationFailed.Code }, unread, "AUTHORIZATION"},
		"no leader of the topic":                {allDeleted, func(m *metadataTopic) { m.leaderless = true }, unread, "it has no leader"},
		"a topic with a lost head":              {whole, func(m *metadataTopic) { m.start = 1 }, unread, "no segment for the offsets 0 to 999"},
		"a lost head that had only old records": {first + " failed," + whole, func(m *metadataTopic) { m.start = 1 }, intact, "checked"},
		"no topic of the default manager": {whole, func(m *metadataTopic) {
			m.manager, m.code = codec.TopicBasedManager, kerr.UnknownTopicOrPartition.Code
		}, unread, "has no topic"},
		"another manager, and an unused topic": {whole, func(m *metadataTopic) {
			m.manager, m.records = "Other", nil
		}, intact, "another metadata manager, Other"},
		"another manager, and no DESCRIBE": {whole, func(m *metadataTopic) {
			m.manager, m.code = "Other", kerr.TopicAuthorizationFailed.Code
		}, intact, "another metadata manager, Other"},
		"another manager that writes the topic": {allDeleted, func(m *metadataTopic) { m.manager = "Other" }, deleted, "deleted 0 to 2800"},
		"a large topic": {allDeleted, func(m *metadataTopic) {
			m.onFetch = func() { <-time.After(4 * time.Second) }
		}, unread, "the time was too short"},
		"a silent leader of the topic": {allDeleted, func(m *metadataTopic) {
			m.onFetch = func() { <-time.After(6 * time.Second) }
		}, unread, "the broker does not respond"},

		"copying is disabled": {firstDeleted, disableCopying, deleted, "deleted 0 to 1000"},
		"copying is disabled, and the leader has restarted": {allDeleted, func(m *metadataTopic) {
			disableCopying(m)
			m.setTiered(-1, -1, 1)
		}, deleted, "deleted 0 to about 2800"},
		"copying is disabled on a healthy leader that has restarted": {whole, func(m *metadataTopic) {
			disableCopying(m)
			m.setTiered(-1, -1, 1)
		}, intact, "checked"},

		"a leader that knows an epoch below its log start": {firstDeleted, builtAfterRetention, intact, "checked"},
		"such a leader, and its first segment is deleted": {
			first + " deleted," + second + " deleted," + third, builtAfterRetention,
			deleted, "deleted 1100 to 2200",
		},
		"such a leader, and a newer history at its log start": {
			"1000-1199 2@1000,1200-2199 1@1200," + third, builtAfterRetention,
			unread, "no segment for the offsets 1100 to 1199",
		},
		"an older history at the log start": {"1000-1199 0@1000,1200-2199 1@1200," + third, func(m *metadataTopic) {
			m.logs[1].DeleteRecords(1100)
		}, unread, "no segment for the offsets 1100 to 1199"},

		"uploads beyond the log end":            {whole + ",3000-3499 1@3000", nil, intact, "lost 3000 to 3500"},
		"-5 that one of two histories confirms": {whole + ",2700-2799 1@2700", nil, intact, "checked"},
		"a leader without epochs": {allDeleted, func(m *metadataTopic) {
			m.logs[1] = withoutEpochs(200)
		}, "damaged no_epochs, intact, intact", "must be repaired first"},

		"-5 of another history": {whole + ",2800-2899 1@2800 deleted", func(m *metadataTopic) {
			m.setTiered(2899, 2, 3)
		}, "intact, intact, suspect stale_remote_end", "checked"},
		"-5 of a history that the remote log has replaced": {whole, func(m *metadataTopic) {
			m.setTiered(2799, 1, 3)
		}, "intact, intact, suspect older_history", "checked"},
		"no -5 of a follower": {whole, func(m *metadataTopic) {
			m.edit = func(node int32, req kmsg.Request, resp kmsg.Response) {
				if list, ok := req.(*kmsg.ListOffsetsRequest); ok && node == 3 && list.Topics[0].Partitions[0].Timestamp == codec.LatestTieredTimestamp {
					resp.SetVersion(codec.ListOffsetsLocal)
				}
			}
		}, intact, "node 3: brokers before Kafka 3.9"},
		"-5 of a follower that lags": {whole, func(m *metadataTopic) { m.setTiered(999, 0, 3) }, intact, "checked"},
		"-5 of another history on the leader": {allDeleted + ",2800-2899 1@2800 deleted", func(m *metadataTopic) {
			m.setTiered(2899, 2, 1)
		}, "suspect stale_remote_end, intact, intact", "must be repaired first"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &metadataTopic{cluster: newCluster(), onFetch: func() {}}
				m.add(c.segments)
				if c.change != nil {
					c.change(m)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				all, err := newSurvey(m.broker(1), m.broker, Options{RemoteLog: true}).take(ctx, []string{"t"})
				if err != nil {
					t.Fatal(err)
				}
				if states, result := statesOf(all[0]), remoteLogOf(all[0]); states != c.states || !strings.Contains(result, c.result) {
					t.Errorf("got %s; %s\nwant %s; %s", states, result, c.states, c.result)
				}
			})
		})
	}
}

// A later survey repeats the verdict without a read, until the leader or the lost offsets change.
func TestEarlierVerdicts(t *testing.T) {
	const rest, deleted = ",1000-2199 1@1000,2200-2799 2@2200", "unreadable segments_deleted"
	for name, c := range map[string]struct {
		first  string
		change func(m *metadataTopic)
		state  string
		reads  bool
	}{
		"an upload":        {"0-999 0@0", func(m *metadataTopic) { m.logs[1].Upload(2899) }, "intact", false},
		"retention":        {"0-999 0@0", func(m *metadataTopic) { m.logs[1].DeleteRecords(1000) }, "intact", false},
		"an election":      {"0-999 0@0", func(m *metadataTopic) { m.epoch++ }, "intact", true},
		"deleted segments": {"0-999 0@0 deleted", func(*metadataTopic) {}, deleted, false},
		"their repair":     {"0-999 0@0 deleted", func(m *metadataTopic) { m.logs[1].DeleteRecords(1000) }, "intact", true},
		"lost metadata":    {"0-999 0@0 failed", func(*metadataTopic) {}, "unknown remote_log_unread", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &metadataTopic{cluster: newCluster(), onFetch: func() {}}
			m.add(c.first + rest)
			take := func(earlier []*Partition) []*Partition {
				all, err := newSurvey(m.broker(1), m.broker, Options{RemoteLog: true, Earlier: earlier}).take(t.Context(), []string{"t"})
				if err != nil {
					t.Fatal(err)
				}
				return all
			}
			earlier, reads := take(nil), false
			c.change(m)
			m.onFetch = func() { reads = true }
			if got := statesOf(take(take(earlier))[0]); got != c.state+", "+c.state+", "+c.state || reads != c.reads {
				t.Errorf("%s: got %s, and reads: %t; want %s, and %t", name, got, reads, c.state, c.reads)
			}
		})
	}
}

func disableCopying(m *metadataTopic) { m.configs[CopyDisable] = "true" }

// builtAfterRetention moves the log start into the epoch 1, and makes the leader return the epoch 0 for it. A replica that
// Kafka has built from remote storage does that.
func builtAfterRetention(m *metadataTopic) {
	for _, log := range m.logs {
		log.DeleteRecords(1100)
	}
	m.edit = func(node int32, req kmsg.Request, resp kmsg.Response) {
		if list, ok := req.(*kmsg.ListOffsetsRequest); ok && node == 1 && list.Topics[0].Partitions[0].Timestamp == codec.EarliestTimestamp {
			resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].LeaderEpoch = 0
		}
	}
}

func remoteLogOf(p *Partition) string {
	switch {
	case p.Lost != nil:
		return fmt.Sprintf("lost %d to %d", p.Lost.First, p.Lost.End)
	case p.Gap != nil:
		return fmt.Sprintf("gap %d to %d", p.Gap.First, p.Gap.End)
	case p.Deleted != nil && !p.DeletedEndIsCertain():
		return fmt.Sprintf("deleted %d to about %d", p.Deleted.First, p.Deleted.End)
	case p.Deleted != nil:
		return fmt.Sprintf("deleted %d to %d", p.Deleted.First, p.Deleted.End)
	case p.RemoteLogChecked:
		return "checked"
	case p.RemoteLogErr != nil:
		return p.RemoteLogErr.Error()
	}
	return "no result"
}

func TestUncleanElections(t *testing.T) {
	for name, c := range map[string]struct {
		isr     []int32
		setting string
		want    bool
	}{
		"on":                  {[]int32{1}, "true", true},
		"off":                 {[]int32{1}, "false", false},
		"unknown":             {[]int32{1}, "", true},
		"on, and all in sync": {[]int32{1, 2, 3}, "true", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &metadataTopic{cluster: newCluster(), onFetch: func() {}}
			m.isr = c.isr
			if c.setting != "" {
				m.configs[UncleanElections] = c.setting
			}
			all, err := newSurvey(m.broker(1), m.broker, Options{RemoteLog: true}).take(t.Context(), []string{"t"})
			if err != nil {
				t.Fatal(err)
			}
			if got := all[0].MayElectUncleanly; got != c.want {
				t.Errorf("%s: got %t", name, got)
			}
		})
	}
}

// A finding about the remote log concerns all replicas alike, so it must not prevent the repair of one of them.
func TestRepairBesideARemoteLogFinding(t *testing.T) {
	for reason, state := range map[Reason]State{RemoteGap: Unreadable, RemoteLogUnread: Unknown} {
		p := &Partition{Leader: 1, Replicas: []*Replica{
			{Node: 1, InSync: true, State: state, Reason: reason},
			{Node: 2, InSync: true, State: Damaged, Reason: NoEpochs},
		}}
		if repair, ok := p.Repair(); !ok || fmt.Sprint(repair) != "{[1] [1 2]}" {
			t.Errorf("%s: got %v, %t", reason, repair, ok)
		}
	}
}
