// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/stand"
)

// Every scrape during reloads and upgrades gets a response, with the series of the upload monitor.
func TestMonitorSeriesHaveNoGap(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	cluster := startSim(t, sim.Options{
		Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled,
		OnRequest: func(_ int32, frame []byte) {
			if kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == kmsg.ListOffsets {
				time.Sleep(30 * time.Millisecond) //nolint:forbidigo // A round must take longer than a scrape.
			}
		},
	})
	first, _ := reservePorts(t, 1)
	brokers := cluster.Addresses()
	s := startReplaceable(t, &serving{process: newProcess(t, t.TempDir(), "127.0.0.1:"+strconv.Itoa(first),
		fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nmonitor: {topics: [clicks], interval: 1s}", brokers[0]))})
	const series = "\n" + `tiergate_monitor_records_pending{partition="0",topic="clicks"} 4`
	fixture.Await(t, "a round", func() bool { return strings.Contains(s.get(t, "/metrics"), series) })

	var scrapes, gaps atomic.Int64
	var scraper sync.WaitGroup
	defer bounded.Run(t, scraper.Wait)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	scraper.Go(func() {
		for ; ctx.Err() == nil; scrapes.Add(1) {
			page, err := gate.Get(ctx, "http://"+s.admin+"/metrics")
			if ctx.Err() == nil && (err != nil || !strings.Contains(page, series)) && gaps.Add(1) == 1 {
				t.Logf("the first gap: %d bytes, error %v", len(page), err)
			}
		}
	})
	f := func(what string, change func()) {
		t.Helper()
		change()
		next := scrapes.Load() + 2
		fixture.Await(t, "a scrape", func() bool { return scrapes.Load() >= next })
		if n := gaps.Swap(0); n > 0 {
			t.Errorf("%s: %d scrapes failed or lack the series", what, n)
		}
	}
	reload := func(old, with string) func() {
		return func() {
			s.edit(t, old, with)
			s.wantReload(t, "reloaded", 0)
		}
	}
	stalled := func() string {
		return s.metric(t, `tiergate_monitor_upload_stalled_seconds{partition="0",topic="clicks"}`)
	}

	if err := cluster.Update("clicks", 0, func(l *tierlog.Log) { l.Append(1) }); err != nil {
		t.Fatal(err)
	}
	fixture.Await(t, "a stalled upload", func() bool { return strings.Trim(stalled(), "0") != "" })
	before := stalled()
	f("a new monitor", reload("interval: 1s", "interval: 1h"))
	if got := stalled(); got != before {
		t.Errorf("the upload is stalled for %s s after the reload, want %s", got, before)
	}
	f("an upgrade", func() {
		s.upgrade(t)
		s.awaitEnd(t)
	})
	if got := stalled(); got != before {
		t.Errorf("the upload is stalled for %s s after the upgrade, want %s", got, before)
	}
	f("other bootstrap servers", reload(brokers[0], brokers[1]))
}
