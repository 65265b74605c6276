// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command segmentio is segmentio/kafka-go.
package main

import (
	"context"
	"time"

	"clients/calls"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl/plain"
)

func main() { calls.Run(run, traffic) }

// connect returns what writers and readers connect with.
func connect(c *calls.Client) (*kafka.Transport, *kafka.Dialer) {
	transport := &kafka.Transport{TLS: c.TLS}
	dialer := &kafka.Dialer{Timeout: 10 * time.Second, DualStack: true, TLS: c.TLS}
	if c.Username != "" {
		mechanism := plain.Mechanism{Username: c.Username, Password: c.Password}
		transport.SASL, dialer.SASLMechanism = mechanism, mechanism
	}
	return transport, dialer
}

func traffic(ctx context.Context, c *calls.Client) error {
	transport, dialer := connect(c)
	w := &kafka.Writer{Addr: kafka.TCP(c.Bootstrap), Topic: c.Topic, Transport: transport, RequiredAcks: kafka.RequireAll, BatchTimeout: 10 * time.Millisecond}
	// The default of 10 can end before a killed broker is fenced. Chance then decides which error the last attempt has.
	w.MaxAttempts = 100
	r := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{c.Bootstrap}, GroupID: c.Topic + "-group", Topic: c.Topic, Dialer: dialer, StartOffset: kafka.FirstOffset})
	return calls.Traffic(func(value []byte) error {
		return w.WriteMessages(ctx, kafka.Message{Value: value})
	}, func(received func([]byte)) error {
		for {
			message, err := r.FetchMessage(ctx) // ReadMessage returns none if it cannot commit
			if err != nil {
				return err
			}
			received(message.Value)
			if err := r.CommitMessages(ctx, message); err != nil {
				return err
			}
		}
	})
}

func run(ctx context.Context, c *calls.Client) error {
	transport, dialer := connect(c)
	// By default a broker has 5 s for a connection, 2 s for a new topic and 10 s for records.
	transport.DialTimeout, dialer.Timeout = calls.Patience, calls.Patience
	client := &kafka.Client{Addr: kafka.TCP(c.Bootstrap), Transport: transport, Timeout: calls.Patience}
	c.Call(ctx, "nodes", func(ctx context.Context) (any, error) {
		m, err := client.Metadata(ctx, &kafka.MetadataRequest{})
		if err != nil {
			return nil, err
		}
		return len(m.Brokers), nil
	})
	c.Call(ctx, "create", func(ctx context.Context) (any, error) {
		topic := kafka.TopicConfig{Topic: c.Topic, NumPartitions: 3, ReplicationFactor: len(c.Nodes)}
		created, err := client.CreateTopics(ctx, &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{topic}})
		if err != nil {
			return nil, err
		}
		return "done", created.Errors[c.Topic]
	})
	c.Call(ctx, "produce", func(ctx context.Context) (any, error) {
		w := &kafka.Writer{
			Addr: client.Addr, Topic: c.Topic, Transport: transport, RequiredAcks: kafka.RequireAll, BatchTimeout: 10 * time.Millisecond, Balancer: &kafka.RoundRobin{},
			ReadTimeout: calls.Patience, WriteTimeout: calls.Patience, MaxAttempts: 100,
		}
		var batch []kafka.Message
		for _, value := range calls.Values("plain ") {
			batch = append(batch, kafka.Message{Value: []byte(value)})
		}
		if err := w.WriteMessages(ctx, batch...); err != nil {
			return nil, err
		}
		return len(batch), w.Close()
	})
	c.Call(ctx, "classic group", func(ctx context.Context) (any, error) {
		r := kafka.NewReader(kafka.ReaderConfig{
			Brokers: []string{c.Bootstrap}, GroupID: c.Topic + "-classic", Topic: c.Topic, Dialer: dialer,
			StartOffset: kafka.FirstOffset, MaxWait: 100 * time.Millisecond,
		})
		var got []string
		for range calls.Count {
			message, err := r.ReadMessage(ctx) // commits
			if err != nil {
				return nil, err
			}
			got = append(got, string(message.Value))
		}
		if err := r.Close(); err != nil {
			return nil, err
		}
		return calls.Check(got, calls.Values("plain "))
	})
	c.Call(ctx, "offsets of a group", func(ctx context.Context) (any, error) {
		offsets, err := client.OffsetFetch(ctx, &kafka.OffsetFetchRequest{GroupID: c.Topic + "-classic", Topics: map[string][]int{c.Topic: {0, 1, 2}}})
		if err != nil {
			return nil, err
		}
		return len(offsets.Topics[c.Topic]), offsets.Error
	})
	if c.TieredTopic != "" {
		c.Call(ctx, "earliest and latest", func(ctx context.Context) (any, error) {
			offsets, err := client.ListOffsets(ctx, &kafka.ListOffsetsRequest{Topics: map[string][]kafka.OffsetRequest{
				c.TieredTopic: {kafka.FirstOffsetOf(0), kafka.LastOffsetOf(0)},
			}})
			if err != nil {
				return nil, err
			}
			o := offsets.Topics[c.TieredTopic][0]
			return []int64{o.FirstOffset, o.LastOffset}, o.Error
		})
	}
	c.Call(ctx, "delete", func(ctx context.Context) (any, error) {
		deleted, err := client.DeleteTopics(ctx, &kafka.DeleteTopicsRequest{Topics: []string{c.Topic}})
		if err != nil {
			return nil, err
		}
		return "done", deleted.Errors[c.Topic]
	})
	return nil
}
