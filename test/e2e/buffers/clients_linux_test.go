// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/loadtest/rig/kafka"
)

// client is one connection that sends prepared requests, and reads only when it is told to.
type client struct {
	conn   net.Conn
	route  *route
	buffer []byte
	// longestWait is the longest time that a read took since the end of the last pause.
	longestWait time.Duration
	// sent has an element for each Produce request without a response.
	sent chan error
}

func (c *client) Read(p []byte) (int, error) {
	began := time.Now()
	n, err := c.conn.Read(p)
	c.longestWait = max(c.longestWait, time.Since(began))
	return n, err
}

// request sends a Fetch for size bytes.
func (c *client) request(size int) error {
	_, err := c.conn.Write(frame(fetchRequest(size)))
	return err
}

// receive reads and drops the response to request.
func (c *client) receive(size int) error {
	c.longestWait = 0
	if _, err := io.ReadFull(c, c.buffer[:4]); err != nil {
		return err
	}
	left := int(binary.BigEndian.Uint32(c.buffer))
	if left < size-partitions {
		return fmt.Errorf("a response of %d bytes, want %d", left, size)
	}
	for left > 0 {
		n, err := c.Read(c.buffer[:min(left, len(c.buffer))])
		if err != nil {
			return err
		}
		left -= n
	}
	return nil
}

// fetch requests and reads size bytes, several times.
func (c *client) fetch(size, times int) error {
	for range times {
		if err := c.request(size); err != nil {
			return err
		}
		if err := c.receive(size); err != nil {
			return err
		}
	}
	return nil
}

// startProducing sends Produce requests with the batch, without waiting for responses, until ctx ends. It sends at least one.
func (c *client) startProducing(ctx context.Context, batch []byte) {
	request := frame(produceRequest(batch))
	sent := make(chan error, 1000)
	c.sent = sent
	go func() {
		defer close(sent)
		for {
			_, err := c.conn.Write(request)
			sent <- err
			if err != nil || ctx.Err() != nil {
				return
			}
		}
	}()
}

// awaitAcks reads the response to each request of startProducing.
func (c *client) awaitAcks() error {
	c.longestWait = 0
	for err := range c.sent {
		if err != nil {
			return err
		}
		if err := c.readAck(); err != nil {
			return err
		}
	}
	return nil
}

func (c *client) readAck() error {
	if _, err := io.ReadFull(c, c.buffer[:4]); err != nil {
		return err
	}
	whole := c.buffer[:4+binary.BigEndian.Uint32(c.buffer)]
	if _, err := io.ReadFull(c, whole[4:]); err != nil {
		return err
	}
	request := produceRequest(nil)
	response, err := kafka.DecodeResponse(request.Key(), request.Version, whole)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// together calls f for all clients at the same time.
func together(t *testing.T, clients []*client, f func(*client) error) {
	t.Helper()
	var group errgroup.Group
	for _, c := range clients {
		group.Go(func() error {
			if err := f(c); err != nil {
				return fmt.Errorf("%v: %w", c.route, err)
			}
			return nil
		})
	}
	check(t, group.Wait())
}

func closeAll(clients []*client) {
	for _, c := range clients {
		c.conn.Close()
	}
}
