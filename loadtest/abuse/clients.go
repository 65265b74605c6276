// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package abuse

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/kafka"
)

// between is how long a well-behaved client waits after an exchange.
const between = 500 * time.Millisecond

// frame returns a request as it goes over the wire.
func frame(client string, request kmsg.Request, version int16) []byte {
	request.SetVersion(version)
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(client)).AppendRequest(nil, request, 7)
}

func apiVersions() []byte {
	r := kmsg.NewPtrApiVersionsRequest()
	r.ClientSoftwareName, r.ClientSoftwareVersion = "abuse", "1"
	return frame(ordinaryClient, r, 3)
}

func metadata(client string) []byte { return frame(client, kafka.MetadataRequest("orders"), 12) }

// listOffsets requests -6 of n partitions.
func listOffsets(n int) []byte {
	r := kafka.ListOffsetsRequest([]string{"orders"}, kafka.Partitions(int32(n)), codec.EarliestPendingUploadTimestamp)
	r.TimeoutMillis = 15_000
	return frame(ordinaryClient, r, 11)
}

// produce returns a well-formed Produce request. Its records are only filler, because the broker stores nothing.
func produce() []byte {
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = make([]byte, 200)
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = "orders", append(t.Partitions, p)
	r := kmsg.NewPtrProduceRequest()
	r.Acks = -1
	r.TimeoutMillis = 1000
	r.Topics = append(r.Topics, t)
	return frame(ordinaryClient, r, 9)
}

// way is how well-behaved clients reach the brokers.
type way struct {
	address string
	tls     *tls.Config
	// first is sent at the start of each connection. It is the PROXY header, if the listener needs one.
	first string
}

// exchange acts like a client that has just started. It connects and sends four requests, each of which must get its
// response.
func (w way) exchange(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	deadline, _ := ctx.Deadline()
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp4", w.address)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer c.Close()
	_ = c.SetDeadline(deadline)
	if _, err = io.WriteString(c, w.first); err != nil {
		return fmt.Errorf("PROXY header: %w", err)
	}
	if w.tls != nil {
		secured := tls.Client(c, w.tls)
		if err := secured.HandshakeContext(ctx); err != nil {
			return fmt.Errorf("TLS handshake: %w", err)
		}
		c = secured
	}
	for i, request := range [][]byte{apiVersions(), metadata(ordinaryClient), listOffsets(1), produce()} {
		api := [...]string{"ApiVersions", "Metadata", "ListOffsets", "Produce"}[i]
		response, err := ask(c, request)
		if err == nil && api == "ListOffsets" {
			err = checkOffset(response)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", api, err)
		}
	}
	return nil
}

// ask sends a request and returns the response frame.
func ask(c io.ReadWriter, request []byte) ([]byte, error) {
	if _, err := c.Write(request); err != nil {
		return nil, err
	}
	response, err := kafka.ReadResponse(c, 1<<20)
	if err != nil {
		return nil, err
	}
	if got, want := codec.ResponseCorrelationID(response), codec.RequestCorrelationID(request); got != want {
		return nil, fmt.Errorf("correlation id %d, want %d", got, want)
	}
	return response, nil
}

// checkOffset checks the response to -6 of one partition.
func checkOffset(response []byte) error {
	decoded, err := kafka.DecodeResponse(codec.KeyListOffsets, 11, response)
	if err != nil {
		return err
	}
	r := decoded.(*kmsg.ListOffsetsResponse)
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 || r.Topics[0].Partitions[0].Offset != pendingUpload {
		return fmt.Errorf("%+v, want offset %d", r.Topics, pendingUpload)
	}
	return nil
}

// tally is what happened to clients.
type tally struct {
	clients int

	mu                sync.Mutex
	exchanges, missed int
	slowest           time.Duration // of the complete exchanges
	first             string        // what the first miss was
	missedAt          map[int]struct{}
}

// served is how many clients completed every exchange in time.
func (t *tally) served() string { return fmt.Sprintf("%d of %d", t.clients-len(t.missedAt), t.clients) }

// note records the result of one exchange of client i.
func (t *tally) note(i int, took time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.exchanges++
	if err == nil {
		t.slowest = max(t.slowest, took)
		return
	}
	t.missed++
	if t.first == "" {
		t.first = err.Error()
	}
	t.missedAt[i] = struct{}{}
}

// use runs n clients until ctx ends, and returns their results. An exchange that has begun is completed.
func (w way) use(ctx context.Context, n int, within time.Duration) *tally {
	t := &tally{clients: n, missedAt: map[int]struct{}{}}
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() {
			// Spread over the pause, so that they do not come all at once.
			for ok := wait(ctx, between*time.Duration(i)/time.Duration(n)); ok; ok = wait(ctx, between) {
				began := time.Now()
				err := w.exchange(context.WithoutCancel(ctx), within)
				t.note(i, time.Since(began), err)
			}
		})
	}
	running.Wait()
	return t
}

// wait sleeps for d. It returns false if ctx has ended.
func wait(ctx context.Context, d time.Duration) bool {
	return program.Sleep(ctx, d) == nil && ctx.Err() == nil
}
