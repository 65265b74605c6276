// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// written is a batch of ten offsets that differs from those of a producer without transactions.
type written struct {
	producer   int64
	epoch      int16
	attributes int16
}

// fetchFrom returns five batches and a half. Each offset is age milliseconds newer than the one before.
func fetchFrom(offset, age int64, log map[int64]written) fetched {
	got := stableAt(3000, 3000)
	got.RecordBatches = nil
	for first := offset / 10 * 10; first < min(offset+60, 3000); first += 10 {
		w := log[first]
		b := kmsg.RecordBatch{
			FirstOffset: first, Length: 49, Magic: 2, LastOffsetDelta: 9, NumRecords: 10, MaxTimestamp: first * age,
			ProducerID: w.producer, ProducerEpoch: w.epoch, Attributes: w.attributes,
		}
		got.RecordBatches = b.AppendTo(got.RecordBatches)
	}
	if len(got.RecordBatches) > 5*61 {
		got.RecordBatches = got.RecordBatches[:5*61+30]
	}
	return got
}

// Epoch 2 begins at offset 2200.
func TestTransactionsWithoutAnEnd(t *testing.T) {
	const none = "intact <nil> <nil>"
	data, marker := written{7, 0, transactionalAttribute}, written{7, 0, transactionalAttribute | controlAttribute}
	const found = "inconsistent producer 7 at the offsets 1500 to 2199 (records: 20) <nil>"
	for name, c := range map[string]struct {
		log             map[int64]written
		localStart, age int64
		change          func(*cluster)
		want            string
	}{
		"no transaction":     {want: none},
		"a marker below":     {log: map[int64]written{2100: data, 2190: marker}, want: none},
		"a marker above":     {log: map[int64]written{2190: data, 2200: data, 2900: marker}, want: none},
		"no marker":          {log: map[int64]written{1000: data, 1010: marker, 1500: data, 2190: data}, want: found},
		"the next has ended": {log: map[int64]written{1500: data, 2190: data, 2300: {7, 1, data.attributes}, 2310: marker}, want: found},
		"two producers": {
			log:  map[int64]written{0: {8, 0, data.attributes}, 2190: data},
			want: "inconsistent producer 8 at the offsets 0 to 9 (records: 10), producer 7 at the offsets 2190 to 2199 (records: 10) <nil>",
		},
		"records of hours ago are not read":  {log: map[int64]written{0: data}, age: 20_000, want: none},
		"no epoch begins at the local start": {log: map[int64]written{2190: data}, localStart: 2300, want: none},
		"the cluster has no transactions": {log: map[int64]written{2190: data}, want: none, change: func(c *cluster) {
			c.edit = func(_ int32, req kmsg.Request, resp kmsg.Response) {
				if r, ok := req.(*kmsg.MetadataRequest); ok && *r.Topics[0].Topic == transactionStateTopic {
					resp.(*kmsg.MetadataResponse).Topics[0].ErrorCode = kerr.UnknownTopicOrPartition.Code
				}
			}
		}},
		"remote storage fails": {want: "intact <nil> offset 2184: " + kerr.UnknownServerError.Error(), change: func(c *cluster) {
			c.fetch = func(_ int32, offset int64) fetched {
				if offset < 2200 {
					return failure(kerr.UnknownServerError)
				}
				return stableAt(3000, 3000)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				of := newCluster()
				for _, log := range of.logs {
					log.DeleteLocal(max(c.localStart, 2200))
				}
				of.fetch = func(_ int32, offset int64) fetched { return fetchFrom(offset, c.age, c.log) }
				if c.change != nil {
					c.change(of)
				}
				all, _ := newSurvey(of.broker(1), of.broker, Options{Transactions: true}).take(t.Context(), []string{"t"})
				for _, r := range all[0].Replicas {
					if got := fmt.Sprint(r.State, " ", r.Err, r.TransactionsErr); got != c.want {
						t.Errorf("node %d: got %q, want %q", r.Node, got, c.want)
					}
				}
			})
		})
	}
}
