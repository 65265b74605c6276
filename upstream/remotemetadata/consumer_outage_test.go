// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/stand"
	"tiergate/upstream"
	"tiergate/upstream/login"
	"tiergate/upstream/remotemetadata"
)

// Retries for a dead leader would delay the ends of the other partitions, for which requests for -6 wait.
func TestEndsDialADeadLeaderOnce(t *testing.T) {
	m := newMetadataLog(t, withTopic())
	for p := range int32(metadataPartitions) {
		if err := m.MoveTopicPartition(codec.RemoteLogMetadata, p, p); err != nil {
			t.Fatal(err)
		}
	}
	m.raw(t, 1, nil)
	addresses := m.ListenAddrs()
	var refused atomic.Int32
	client, err := kgo.NewClient(kgo.SeedBrokers(addresses[0]), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == addresses[2] {
			refused.Add(1)
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	topic, err := remotemetadata.Describe(testContext(t), client)
	if err != nil {
		t.Fatal(err)
	}
	got, want := remotemetadata.Ends(topic, testContext(t), client), map[int32]int64{0: 0, 1: 1}
	if !maps.Equal(got, want) || refused.Load() != 1 {
		t.Errorf("got %v after %d refused dials, want %v after one", got, refused.Load(), want)
	}
}

// Reading a large topic again would take much longer than the brokers' refusal.
func TestTieredOffsetsAreKeptWhileLoginsAreRefused(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	m := newMetadataLog(t, withTopic(), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "tiergate", "secret"))
	var refusing atomic.Bool
	m.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		m.KeepControl()
		switch key := kmsg.Key(req.Key()); {
		case !refusing.Load(), key == kmsg.ApiVersions, key == kmsg.SASLHandshake:
			return nil, nil, false
		case key == kmsg.SASLAuthenticate:
			resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
			resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
			return resp, nil, true
		}
		return nil, errors.New("the session has expired"), true
	})
	log := &logged{}
	c := m.reader(t, upstream.Options{
		SASL:   &login.SASL{Mechanism: login.ScramSHA256, Username: "tiergate", Password: func() (string, error) { return "secret", nil }},
		Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	shown(t, c, 1)
	refusing.Store(true)
	eventually(t, "kgo to report the refusal", func() bool {
		return len(log.lines("reader of tiered offsets waits"))+len(log.lines("reader of tiered offsets ended")) > 0
	})
	refusing.Store(false)
	shown(t, c, 1)
	if got := log.lines("reader of tiered offsets ended"); len(got) > 0 {
		t.Errorf("the log has %q", got)
	}
}

// The reader of __remote_log_metadata follows, too.
func TestAllBrokersOfTheMetadataTopicMove(t *testing.T) {
	t.Parallel()
	from, to := newMetadataLog(t, withTopic(), kfake.NumBrokers(60)), newMetadataLog(t, withTopic())
	from.write(t, uploaded(1, 9), tierlog.CopySegmentStarted, tierlog.CopySegmentFinished)
	to.write(t, uploaded(1, 19), tierlog.CopySegmentStarted, tierlog.CopySegmentFinished)
	was, is := from.ListenAddrs()[0], to.ListenAddrs()[0]
	var broker atomic.Pointer[string]
	broker.Store(&was)
	clock, log := newClock(), &logged{}
	c := newTestCluster(t, upstream.Options{
		BootstrapServers: []string{balancer}, Own: leadsTo(&broker), TieredOffsets: upstream.TieredOffsetsFromMetadataTopic, Logger: log.logger(),
	}, clock.now)
	c.Start(t.Context())
	if got := shown(t, c, 1); got != "0 9" {
		t.Fatalf("got %q, want 0 9", got)
	}
	from.Close()
	broker.Store(&is)
	eventually(t, "a new reading", func() bool {
		clock.pass(time.Second)
		return len(log.lines("no broker has described the topic")) == 1
	})
	if got := shown(t, c, 1); got != "0 19" {
		t.Errorf("got %q, want 0 19", got)
	}
}

// What was read of __remote_log_metadata outlives a time in which no broker can be reached.
func TestReadingOutlivesAnOutage(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	from := newMetadataLog(t, withTopic())
	from.write(t, uploaded(1, 9), tierlog.CopySegmentStarted, tierlog.CopySegmentFinished)
	clock, log := newClock(), &logged{}
	c := newTestCluster(t, upstream.Options{
		BootstrapServers: from.ListenAddrs(), TieredOffsets: upstream.TieredOffsetsFromMetadataTopic, Logger: log.logger(),
	}, clock.now)
	var listed atomic.Bool
	reachable := c.Tiered.Options().Reachable
	c.Tiered.Options().Reachable = func() bool { return listed.Load() || reachable() }
	c.Start(t.Context())
	if got := shown(t, c, 1); got != "0 9" {
		t.Fatalf("got %q, want 0 9", got)
	}
	from.Close()
	// Not at once: a list that Start has requested can still be on its way, and is then shared.
	eventually(t, "no broker list from a broker that is down", func() bool {
		clock.pass(time.Second)
		return c.BrokerList(testContext(t)) != nil
	})
	compared := func() { // the third is taken after a comparison that began after the first
		for range 3 {
			select {
			case c.Tiered.Kick() <- struct{}{}:
			case <-testContext(t).Done():
				t.Fatal("the topic is not compared any more")
			}
		}
	}
	clock.pass(2 * time.Minute)
	compared()
	listed.Store(true) // the service client has a broker list again
	compared()
	if lines := log.lines("no broker has described the topic"); len(lines) > 0 {
		t.Errorf("the reading ended: %q", lines)
	}
}
