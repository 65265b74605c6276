// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// franzTimeout is how long franz-go waits for a connection, and for a response beyond the time that the request allows the broker.
//
// franz-go requests metadata from a random broker, even from one that has just let a request time out. With the usual timeout,
// a frozen broker would cost it 5, 10 or 15 s by chance. With a short one, several bad choices still fit into the margin.
func (e event) franzTimeout() time.Duration {
	if e.freezesLeader {
		return margin / 4
	}
	return e.requestTimeout()
}

// startFranz runs a client of franz-go in this process, until the scene ends.
func (s *scene) startFranz(ctx context.Context, c *client) error {
	log, err := os.Create(filepath.Join(s.dir, c.id+".log"))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = log.Close() })
	options := append(s.franzOptions(c.route, c.id), kgo.WithLogger(kgo.BasicLogger(log, kgo.LogLevelWarn, timestamp)))
	switch c.role {
	case AcksOne:
		options = append(options, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
	case AcksZero:
		options = append(options, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.NoAck()))
	}
	if c.role != Consumer {
		return s.produce(ctx, c, s.produced, options, func(number int) []byte { return []byte(value(c.id, number)) })
	}
	consumer, err := kgo.NewClient(append(options,
		kgo.ConsumeTopics(s.consumed),
		kgo.FetchMaxWait(s.event.fetchWait()),
		kgo.FetchMaxPartitionBytes(maxFetch),
	)...)
	if err != nil {
		return err
	}
	s.group.Go(func() {
		defer consumer.Close()
		for {
			fetches := consumer.PollFetches(ctx)
			if ctx.Err() != nil {
				return
			}
			// The consumer continues after an error. A broker that stops can cause one on any route, so it is no failure.
			fetches.EachError(func(_ string, _ int32, err error) { fmt.Fprintln(log, timestamp()+"PollFetches:", err) })
			fetches.EachRecord(func(r *kgo.Record) { c.consumed(int(r.Partition), int(r.Offset), time.Now()) })
		}
	})
	return nil
}

// franzOptions returns the options that all roles have.
func (s *scene) franzOptions(r route, id string) []kgo.Opt {
	options := []kgo.Opt{
		kgo.SeedBrokers(r.bootstrap...),
		kgo.ClientID(id),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return s.dial(ctx, r, address) }),
		kgo.RetryBackoffFn(func(int) time.Duration { return s.options.Backoff }),
		kgo.MetadataMinAge(s.options.Backoff),
		kgo.RequestTimeoutOverhead(s.event.franzTimeout()),
	}
	if r.sasl {
		options = append(options, kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
	}
	return options
}

func timestamp() string { return time.Now().Format("15:04:05.000 ") }

// startFeeder fills the consumers' topic. The feeder uses the brokers' listeners that never move, and hardly backs off,
// so that the consumers do not wait for it longer than they must.
func (s *scene) startFeeder(ctx context.Context) error {
	options := []kgo.Opt{
		kgo.SeedBrokers(s.cluster.BootstrapServers()...),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RequestTimeoutOverhead(s.event.franzTimeout()),
		kgo.DialTimeout(s.event.franzTimeout()),
		kgo.ProducerBatchMaxBytes(maxFetch),
		kgo.AlwaysRetryEOF(),
	}
	return s.produce(ctx, s.feeder, s.consumed, options, func(number int) []byte {
		if int64(number) == s.largeNumber.Load() {
			return make([]byte, largeRecord)
		}
		return []byte(value(s.feeder.id, number))
	})
}

// produce sends every record of the schedule to each partition of a topic.
func (s *scene) produce(ctx context.Context, c *client, topic string, options []kgo.Opt, valueOf func(number int) []byte) error {
	producer, err := kgo.NewClient(append(options,
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0),
		kgo.ProduceRequestTimeout(time.Second), // The client waits for this time plus the overhead.
		kgo.UnknownTopicRetries(-1),
	)...)
	if err != nil {
		return err
	}
	done := func(r *kgo.Record, err error) {
		if err != nil {
			c.fail("%v", err)
			return
		}
		c.acknowledged(int(r.Partition), time.Now())
	}
	s.group.Go(func() {
		defer producer.Close()
		s.schedule.follow(ctx, func(number int) error {
			for partition := range int32(partitions) {
				producer.Produce(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: valueOf(number)}, done)
			}
			return nil
		})
	})
	return nil
}

// dial connects a client of this process.
func (s *scene) dial(ctx context.Context, r route, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, s.event.franzTimeout())
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.hosts.resolve(address))
	if err != nil {
		return nil, err
	}
	conn = pausable{conn, s}
	if r.tls == nil {
		return retriable{conn, &s.cluster.stopping}, nil
	}
	secure := tls.Client(conn, r.tlsConfig(address))
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return retriable{secure, &s.cluster.stopping}, nil
}

// retriable is a connection that reports EOF as a reset while a broker shuts down.
//
// Such a broker also closes connections that have had no response yet. franz-go retries that for a minute, and only once
// a broker has responded to it. Otherwise it fails its records on any route. kgo.AlwaysRetryEOF would also hide a
// tiergate that keeps closing connections in this way while the broker is down.
type retriable struct {
	net.Conn
	stopping *atomic.Bool
}

func (r retriable) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	if errors.Is(err, io.EOF) && r.stopping.Load() {
		return n, os.NewSyscallError("read", syscall.ECONNRESET)
	}
	return n, err
}

// pausable is a connection that is not read while the clients are paused. It does for this process what SIGSTOP does for the others.
type pausable struct {
	net.Conn
	scene *scene
}

func (p pausable) Read(b []byte) (int, error) {
	p.scene.paused.RLock()
	p.scene.paused.RUnlock() //nolint:staticcheck // The lock is only waited for: a blocked Read must not hold it.
	return p.Conn.Read(b)
}
