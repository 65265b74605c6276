// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command franz is franz-go with kadm.
package main

import (
	"context"
	"slices"

	"clients/calls"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

type client struct{ *calls.Client }

func (c client) open(more ...kgo.Opt) (*kgo.Client, error) {
	opts := []kgo.Opt{kgo.SeedBrokers(c.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(c.Topic)}
	if c.TLS != nil {
		opts = append(opts, kgo.DialTLSConfig(c.TLS))
	}
	if c.Username != "" {
		opts = append(opts, kgo.SASL(scram.Auth{User: c.Username, Pass: c.Password}.AsSha256Mechanism()))
	}
	return kgo.NewClient(append(opts, more...)...)
}

func main() { calls.Run(run, traffic) }

func run(ctx context.Context, shared *calls.Client) error {
	c := client{shared}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	admin.SetTimeoutMillis(int32(calls.Patience.Milliseconds()))
	c.Call(ctx, "nodes", func(ctx context.Context) (any, error) {
		m, err := admin.BrokerMetadata(ctx)
		return m.Brokers.NodeIDs(), err
	})
	c.Call(ctx, "version guess", func(ctx context.Context) (any, error) {
		versions, err := admin.ApiVersions(ctx)
		if err != nil {
			return nil, err
		}
		of := versions[c.Nodes[0]]
		return of.VersionGuess(), of.Err
	})
	c.Call(ctx, "create", func(ctx context.Context) (any, error) {
		_, err := admin.CreateTopic(ctx, 3, int16(len(c.Nodes)), nil, c.Topic)
		return "done", err
	})
	c.Call(ctx, "produce", func(ctx context.Context) (any, error) { return c.produce(ctx, "plain ") })
	c.Call(ctx, "transaction", func(ctx context.Context) (any, error) {
		return c.produce(ctx, "committed ", kgo.TransactionalID(c.Topic+"-transactions"))
	})
	c.Call(ctx, "classic group", func(ctx context.Context) (any, error) { return c.consume(ctx, "classic") })
	if slices.Contains(c.Protocols, "consumer") {
		c.Call(ctx, "consumer group", func(ctx context.Context) (any, error) {
			return c.consume(ctx, "consumer", kgo.ServerSideBalancer())
		})
	}
	c.Call(ctx, "offsets of a group", func(ctx context.Context) (any, error) {
		offsets, err := admin.FetchOffsets(ctx, c.Topic+"-classic")
		return len(offsets[c.Topic]), err
	})
	c.Call(ctx, "log dirs", func(ctx context.Context) (any, error) {
		dirs, err := admin.DescribeAllLogDirs(ctx, nil)
		return len(dirs), err
	})
	if c.TieredTopic != "" {
		for name, timestamp := range calls.Timestamps() {
			c.Call(ctx, name, func(ctx context.Context) (any, error) {
				offsets, err := admin.ListOffsetsAfterMilli(ctx, timestamp, c.TieredTopic)
				if err == nil {
					err = offsets.Error()
				}
				o, _ := offsets.Lookup(c.TieredTopic, 0)
				return o.Offset, err
			})
		}
	}
	c.Call(ctx, "delete", func(ctx context.Context) (any, error) {
		_, err := admin.DeleteTopic(ctx, c.Topic)
		return "done", err
	})
	return nil
}

func traffic(ctx context.Context, shared *calls.Client) error {
	c := client{shared}
	producer, err := c.open(kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	if err != nil {
		return err
	}
	consumer, err := c.open(kgo.ConsumerGroup(c.Topic+"-group"), kgo.ConsumeTopics(c.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	return calls.Traffic(func(value []byte) error {
		return producer.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr()
	}, func(received func([]byte)) error {
		fetches := consumer.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) { received(r.Value) })
		return fetches.Err()
	})
}

func (c client) produce(ctx context.Context, text string, more ...kgo.Opt) (any, error) {
	// The broker may not know the new topic yet, which by default counts as an error after a second.
	cl, err := c.open(append(more, kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if len(more) > 0 {
		if err := cl.BeginTransaction(); err != nil {
			return nil, err
		}
	}
	var batch []*kgo.Record
	for i, value := range calls.Values(text) {
		batch = append(batch, &kgo.Record{Partition: int32(i % 3), Value: []byte(value)})
	}
	if err := cl.ProduceSync(ctx, batch...).FirstErr(); err != nil {
		return nil, err
	}
	if len(more) > 0 {
		err = cl.EndTransaction(ctx, kgo.TryCommit)
	}
	return len(batch), err
}

func (c client) consume(ctx context.Context, group string, more ...kgo.Opt) (any, error) {
	cl, err := c.open(append(more, kgo.ConsumerGroup(c.Topic+"-"+group), kgo.ConsumeTopics(c.Topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	want := append(calls.Values("plain "), calls.Values("committed ")...)
	var got []string
	for len(got) < len(want) {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if err := cl.CommitUncommittedOffsets(ctx); err != nil {
		return nil, err
	}
	return calls.Check(got, want)
}
