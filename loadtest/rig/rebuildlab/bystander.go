// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuildlab

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
)

// Bystander writes with acks=all to topics that a rebuild should not touch, one record after the other and
// without retries.
type Bystander struct {
	stop func()
	harm Harm
}

// Harm is what the writes of a Bystander have met with.
type Harm struct {
	Writes, Failed int
	Longest        time.Duration
	// Shrinks counts how often a replica has left any ISR.
	Shrinks int
}

func (h Harm) String() string {
	return fmt.Sprintf("%d writes, %d failed, the longest took %s; %d ISRs shrank", h.Writes, h.Failed, h.Longest.Round(100*time.Millisecond), h.Shrinks)
}

// Bystander begins to write to partition 0 of each topic. The caller must Stop it.
func (l *Lab) Bystander(ctx context.Context, topics ...Topic) (*Bystander, error) {
	client, err := l.Client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.ProducerLinger(0), kgo.ProduceRequestTimeout(2*time.Minute))
	if err != nil {
		return nil, err
	}
	write := func() error {
		var records []*kgo.Record
		for _, t := range topics {
			records = append(records, &kgo.Record{Topic: t.Name, Value: []byte("bystander")})
		}
		return client.ProduceSync(ctx, records...).FirstErr()
	}
	if err := cluster.Poll(ctx, "a first write", func(context.Context) error { return write() }); err != nil {
		client.Close()
		return nil, err
	}
	b, shrinks, done := &Bystander{}, l.Logged("Shrinking ISR"), make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		defer client.Close()
		for {
			began := time.Now()
			b.harm.Writes++
			if write() != nil {
				b.harm.Failed++
			}
			b.harm.Longest = max(b.harm.Longest, time.Since(began))
			select {
			case <-done:
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	})
	b.stop = sync.OnceFunc(func() { close(done); writer.Wait(); b.harm.Shrinks = l.Logged("Shrinking ISR") - shrinks })
	return b, nil
}

// Stop waits for the last write. It may be called again.
func (b *Bystander) Stop() Harm {
	b.stop()
	return b.harm
}

// Logged returns how often the brokers have logged a text.
func (l *Lab) Logged(text string) (n int) {
	for _, node := range l.Brokers() {
		log, _ := os.ReadFile(node.LogPath()) // a broker that has started has one
		n += bytes.Count(log, []byte(text))
	}
	return n
}
