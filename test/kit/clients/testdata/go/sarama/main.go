// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command sarama is Sarama.
package main

import (
	"context"
	"sync"

	"clients/calls"

	"github.com/IBM/sarama"
)

func main() { calls.Run(run, traffic) }

func config(c *calls.Client) *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.V3_9_0_0
	config.Net.TLS.Enable, config.Net.TLS.Config = c.TLS != nil, c.TLS
	config.Net.SASL.Enable, config.Net.SASL.User, config.Net.SASL.Password = c.Username != "", c.Username, c.Password
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	return config
}

// patient is a configuration for a busy machine. By default a broker has 3 s to create a topic, and a
// second to know it.
func patient(c *calls.Client) *sarama.Config {
	config := config(c)
	config.Net.ReadTimeout, config.Admin.Timeout = calls.Patience, calls.Patience
	config.Metadata.Retry.Max, config.Producer.Retry.Max = 500, 500
	return config
}

func run(ctx context.Context, c *calls.Client) error {
	admin, err := sarama.NewClusterAdmin([]string{c.Bootstrap}, patient(c))
	if err != nil {
		return err
	}
	defer admin.Close()
	c.Call(ctx, "nodes", func(context.Context) (any, error) {
		brokers, _, err := admin.DescribeCluster()
		return len(brokers), err
	})
	c.Call(ctx, "create", func(context.Context) (any, error) {
		return "done", admin.CreateTopic(c.Topic, &sarama.TopicDetail{NumPartitions: 3, ReplicationFactor: int16(len(c.Nodes))}, false)
	})
	c.Call(ctx, "produce", func(context.Context) (any, error) { return produce(c, "plain ", patient(c)) })
	c.Call(ctx, "transaction", func(context.Context) (any, error) {
		config := patient(c)
		config.Producer.Idempotent, config.Net.MaxOpenRequests = true, 1
		config.Producer.Transaction.ID = c.Topic + "-transactions"
		return produce(c, "committed ", config)
	})
	c.Call(ctx, "classic group", func(ctx context.Context) (any, error) { return consume(ctx, c) })
	c.Call(ctx, "offsets of a group", func(context.Context) (any, error) {
		offsets, err := admin.ListConsumerGroupOffsets(c.Topic+"-classic", map[string][]int32{c.Topic: {0, 1, 2}})
		if err != nil {
			return nil, err
		}
		return len(offsets.Blocks[c.Topic]), nil
	})
	if c.TieredTopic != "" {
		// It sends ListOffsets 6, which has none of the timestamps below -2.
		for name, timestamp := range map[string]int64{"latest": sarama.OffsetNewest, "earliest": sarama.OffsetOldest} {
			c.Call(ctx, name, func(context.Context) (any, error) {
				offsets, err := admin.ListOffsets(map[string]map[int32]int64{c.TieredTopic: {0: timestamp}}, nil)
				if err != nil {
					return nil, err
				}
				o := offsets[c.TieredTopic][0]
				if o.Err != sarama.ErrNoError {
					return nil, o.Err
				}
				return o.Offset, nil
			})
		}
	}
	c.Call(ctx, "delete", func(context.Context) (any, error) { return "done", admin.DeleteTopic(c.Topic) })
	return nil
}

func traffic(ctx context.Context, c *calls.Client) error {
	config := config(c)
	config.Producer.Partitioner = sarama.NewRandomPartitioner
	p, err := sarama.NewSyncProducer([]string{c.Bootstrap}, config)
	if err != nil {
		return err
	}
	group, err := sarama.NewConsumerGroup([]string{c.Bootstrap}, c.Topic+"-group", config)
	if err != nil {
		return err
	}
	return calls.Traffic(func(value []byte) error {
		_, _, err := p.SendMessage(&sarama.ProducerMessage{Topic: c.Topic, Value: sarama.ByteEncoder(value)})
		return err
	}, func(received func([]byte)) error {
		return group.Consume(ctx, []string{c.Topic}, handler(received))
	})
}

func produce(c *calls.Client, text string, config *sarama.Config) (any, error) {
	p, err := sarama.NewSyncProducer([]string{c.Bootstrap}, config)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	if p.IsTransactional() {
		if err := p.BeginTxn(); err != nil {
			return nil, err
		}
	}
	var batch []*sarama.ProducerMessage
	for i, value := range calls.Values(text) {
		batch = append(batch, &sarama.ProducerMessage{Topic: c.Topic, Partition: int32(i % 3), Value: sarama.StringEncoder(value)})
	}
	if err := p.SendMessages(batch); err != nil {
		return nil, err
	}
	if p.IsTransactional() {
		err = p.CommitTxn()
	}
	return len(batch), err
}

// handler gets each value, from several goroutines.
type handler func(value []byte)

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		h(message.Value)
	}
	return nil
}

func consume(ctx context.Context, c *calls.Client) (any, error) {
	group, err := sarama.NewConsumerGroup([]string{c.Bootstrap}, c.Topic+"-classic", patient(c))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	want := append(calls.Values("plain "), calls.Values("committed ")...)
	var mu sync.Mutex
	var got []string
	h := func(value []byte) { // until there are enough
		mu.Lock()
		defer mu.Unlock()
		if got = append(got, string(value)); len(got) == len(want) {
			cancel()
		}
	}
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{c.Topic}, handler(h)); err != nil {
			return nil, err
		}
	}
	if err := group.Close(); err != nil {
		return nil, err
	}
	return calls.Check(got, want)
}
