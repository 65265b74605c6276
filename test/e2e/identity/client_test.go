// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"context"
	"crypto/tls"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// outcome is what a client gets for a Produce, a Fetch and -6.
type outcome struct{ produce, consume, pending string }

var (
	refused = outcome{"refused", "refused", "refused"}
	denied  = outcome{"TOPIC_AUTHORIZATION_FAILED", "TOPIC_AUTHORIZATION_FAILED", "TOPIC_AUTHORIZATION_FAILED"}
)

// client sends each request on a connection of its own.
type client struct {
	address string
	tls     *tls.Config // nil: plaintext
	// direct: the broker has no -6, so the client computes it from -5.
	direct bool
	sasl   sasl.Mechanism // nil: none
}

// try writes to one topic and reads the other, which does not change.
func (c client) try(ctx context.Context) outcome {
	return outcome{c.produce(ctx, writtenTopic), c.consume(ctx, readTopic), c.pending(ctx, readTopic)}
}

// request returns the result of describe, the name of its error code, or "refused".
func (c client) request(ctx context.Context, req kmsg.Request, version int16, describe func(kmsg.Response) (int16, string)) string {
	ctx, cancel := context.WithTimeout(ctx, kafka.WaitTimeout)
	defer cancel()
	req.SetVersion(version)
	var resp kmsg.Response
	conn, err := kafka.DialTLS(ctx, c.address, "test", c.tls)
	if err == nil {
		defer conn.Close()
	}
	if err == nil && c.sasl != nil {
		_, err = conn.Authenticate(ctx, kafka.SASLHandshakeV1, c.sasl)
	}
	if err == nil {
		resp, err = conn.Request(ctx, req)
	}
	switch {
	case ctx.Err() != nil:
		return "no response"
	case err != nil:
		return "refused"
	}
	code, text := describe(resp)
	if code != 0 {
		return kerr.TypedErrorForCode(code).Message
	}
	return text
}

func (c client) produce(ctx context.Context, topic string) string {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(kafka.WaitTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch([]byte("hello"))}}}}
	return c.request(ctx, req, 9, func(resp kmsg.Response) (int16, string) {
		return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, "written"
	})
}

func (c client) consume(ctx context.Context, topic string) string {
	req := cluster.FetchRequest(topic, 0, 0, 1<<20)
	return c.request(ctx, req, 12, func(resp kmsg.Response) (int16, string) {
		p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		return p.ErrorCode, fmt.Sprintf("%d bytes with CRC %x", len(p.RecordBatches), crc32.ChecksumIEEE(p.RecordBatches))
	})
}

func (c client) pending(ctx context.Context, topic string) string {
	timestamp, version, add := codec.EarliestPendingUploadTimestamp, int16(11), int64(0)
	if c.direct {
		timestamp, version, add = codec.LatestTieredTimestamp, 10, 1
	}
	return c.request(ctx, kafka.ListOffsetsRequest([]string{topic}, []int32{0}, timestamp), version, func(resp kmsg.Response) (int16, string) {
		p := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		return p.ErrorCode, fmt.Sprint("offset ", p.Offset+add)
	})
}

// batch returns a record batch with one record.
func batch(value []byte) []byte {
	return cluster.Batch(cluster.BatchHeader(time.Now()), kmsg.Record{Value: value})
}
