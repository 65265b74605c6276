// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package shapes

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
	"tiergate/upstream/lookup"
)

const (
	// deadline is how long the test waits for what must happen, on a slow machine too.
	deadline = 2 * time.Minute
	// giveUp is the timeout of a client that is expected to wait, or to try again.
	giveUp = 2 * time.Second
	// clients is how many clients connect to the port of node 1.
	clients = 5
)

// outcome is what becomes of a client's connection.
type outcome string

const (
	served  outcome = "served"
	refused outcome = "refused"
	waits   outcome = "waits"
	// retries is served, but not always at the first attempt.
	retries outcome = "served after retries"
)

// connect begins as Kafka's clients do: with ApiVersions and the login.
func (c *cell) connect(ctx context.Context, address string, config *tls.Config) (*kafka.Conn, error) {
	dial := func() (*kafka.Conn, error) { return kafka.Dial(ctx, address, "client") }
	if config != nil {
		dial = func() (*kafka.Conn, error) { return kafka.DialTLS(ctx, address, "client", config) }
	}
	conn, err := dial()
	if err != nil {
		return nil, err
	}
	_, err = conn.Request(ctx, kmsg.NewPtrApiVersionsRequest())
	if err == nil && c.shape.sasl {
		_, err = conn.Authenticate(ctx, kafka.SASLHandshakeV1, user.AsMechanism())
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func brokerList() *kmsg.MetadataRequest {
	req := lookup.BrokersRequest()
	req.Version = 9
	return req
}

// attempt connects once, and requests the broker list.
func (c *cell) attempt(address string, config *tls.Config, timeout time.Duration) outcome {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	defer time.AfterFunc(timeout, cancel).Stop()
	conn, err := c.connect(ctx, address, config)
	if err == nil {
		defer conn.Close()
		_, err = conn.Request(ctx, brokerList())
	}
	switch {
	case err == nil:
		return served
	case ctx.Err() != nil:
		return waits
	}
	return refused
}

// wantClients connects n clients at once.
func (c *cell) wantClients(who string, n int, address string, config *tls.Config, want outcome) {
	timeout := deadline
	if want == waits {
		timeout = giveUp
	}
	var group sync.WaitGroup
	for range n {
		group.Go(func() {
			if want == retries {
				attempts := 0
				await(c, who, served, func() outcome {
					attempts++ // Kafka's clients raise their timeout too.
					return c.attempt(address, config, time.Duration(attempts)*giveUp)
				})
			} else if got := c.attempt(address, config, timeout); got != want {
				c.t.Errorf("%s: %s, want %s", who, got, want)
			}
		})
	}
	group.Wait()
}

// wantDirect shows that a client without tiergate fares the same.
func (c *cell) wantDirect(want outcome) {
	p := c.brokers[1].place()
	var config *tls.Config
	if c.shape.tls != noTLS {
		host, _, _ := net.SplitHostPort(p.advertised)
		config = &tls.Config{RootCAs: c.ca.Pool(), ServerName: host}
	}
	c.wantClients("a direct client of node 1", 1, p.dialed, config, want)
}

// await fails the test unless get returns want before the deadline.
func await[T comparable](c *cell, what string, want T, get func() T) {
	ctx, cancel := context.WithTimeout(c.t.Context(), deadline)
	defer cancel()
	tick := time.NewTicker(300 * time.Millisecond)
	defer tick.Stop()
	for got := get(); got != want; got = get() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			c.t.Errorf("%s: %v, want %v", what, got, want)
			return
		}
	}
}

// keepWorking has a client work with a node until the test ends or its session does.
func (c *cell) keepWorking(node int) {
	ctx := c.t.Context()
	conn, err := c.connect(ctx, c.nodePort(node), nil)
	stand.Must(c.t, err)
	go func() {
		defer conn.Close()
		for ctx.Err() == nil {
			if _, err := conn.Request(ctx, kmsg.NewPtrApiVersionsRequest()); err != nil {
				return
			}
			time.Sleep(200 * time.Millisecond) //nolint:forbidigo // It paces the client.
		}
	}()
}

// metric returns the sum of the matching series, or -1 if there is no page of metrics.
func (c *cell) metric(name string, labels ...string) int {
	value, err := c.gate.Metric(c.t.Context(), "tiergate_"+name, labels...)
	if err != nil {
		return -1
	}
	return int(value)
}

// dialFailures is the input of the critical alert for a node.
func (c *cell) dialFailures(node int) int {
	return c.metric("upstream_node_dial_failures_total", fmt.Sprintf(`node="%d"`, node))
}

func (c *cell) ready() bool {
	_, err := c.gate.Get(c.t.Context(), "/readyz")
	return err == nil
}

// pendingUpload requests -6 from node 0. It returns the offset, or the error.
func (c *cell) pendingUpload(topic string) string {
	ctx, cancel := context.WithTimeout(c.t.Context(), deadline)
	defer cancel()
	conn, err := c.connect(ctx, c.nodePort(0), nil)
	if err != nil {
		return string(refused)
	}
	defer conn.Close()

	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = codec.EarliestPendingUploadTimestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = codec.ListOffsetsPendingUpload
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	resp, err := conn.Request(ctx, req)
	if err != nil {
		return err.Error()
	}
	result := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	if result.ErrorCode != 0 {
		return fmt.Sprint("error code ", result.ErrorCode)
	}
	return fmt.Sprint(result.Offset)
}

// monitored lists the topics for which the monitor has offsets.
func (c *cell) monitored() string {
	var topics []string
	for _, topic := range []string{healthyTopic, affectedTopic} {
		if c.metric("monitor_records_pending", `topic="`+topic+`"`) == pendingOffset {
			topics = append(topics, topic)
		}
	}
	return strings.Join(topics, " ")
}

// healthCheck opens a connection and closes it, as a load balancer does. It returns when tiergate has closed too.
func (c *cell) healthCheck(address string) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return // The reset may come that soon.
	}
	defer conn.Close()
	conn.(*net.TCPConn).CloseWrite()
	conn.SetDeadline(time.Now().Add(deadline))
	conn.Read(make([]byte, 1))
}
