// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build soak

package soak

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

const (
	stuck, unknown, overLimit = "TiergateUploadsStuck", "TiergateUploadsUnknown", "TiergateUploadsOverLimit"
	behind, filling, kept     = "TiergateUploadsBehind", "TiergateDiskFilling", "TiergateLocalRetentionOverdue"
	// noBrokers is right to fire if a restart of the only broker takes half a minute.
	noBrokers = "TiergateNoBrokers"
	// nearlyFull is right to fire if the other alerts take so long that a tenth of the disk is left.
	nearlyFull = "TiergateDiskNearlyFull"
	// silent is longer than the alerts need to fire, and twice that for kept: 20 minutes for the rules.
	silent = 2 * time.Minute
)

// Each alert of the monitor fires for its fault on a real broker, and ends with it. None fires for
// a busy topic, a quiet partition, disabled copying, a backfill or a restart: the server reports such a surprise.
func TestUploadAlerts(t *testing.T) {
	logs := ownDisk(t, "512m")
	if logs == "" {
		return
	}
	ctx := t.Context()
	cluster := stand.Brokers(t, kafka.Options{Version: kafka.Kafka41, TieredStorage: kafka.TieredStorageOn, Properties: map[string]string{
		"log.dirs": logs, "log.segment.delete.delay.ms": "0",
	}})
	node := cluster.Node(1)
	tiered := map[string]string{"remote.storage.enable": "true", "segment.ms": "3000", "local.retention.ms": "1000", "retention.ms": "-1"}
	must(t, cluster.CreateTopics(ctx, []string{"backfill", "disabled", "moving", "quiet"}, 1, 1, tiered))
	defer flow(t, cluster, map[string]time.Duration{"backfill": 30 * 24 * time.Hour, "disabled": 0, "moving": 0})()
	large := map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576", "local.retention.ms": "1000", "retention.ms": "-1"}
	must(t, cluster.CreateTopics(ctx, []string{"busy", "future"}, 1, 1, large))
	defer pour(t, cluster, "busy", 0)()
	endQuiet := flow(t, cluster, map[string]time.Duration{"quiet": 0})
	s := startServer(t, startMonitor(t, node))
	until(t, "uploads of all topics", func() bool { return s.value(ctx, "count(tiergate_monitor_local_log_start_offset > 0)") == "5" })
	longLocal := map[string]string{"local.retention.ms": "-2"} // or the broker closes the active segment
	must(t, cluster.AlterTopicConfigs(ctx, "quiet", longLocal))
	must(t, cluster.AlterTopicConfigs(ctx, "backfill", longLocal))
	longLocal["remote.log.copy.disable"] = "true"
	must(t, cluster.AlterTopicConfigs(ctx, "disabled", longLocal))
	pause(ctx, 2*time.Second)
	endQuiet()

	step(t, "no fault for %v", silent)
	pause(ctx, silent)
	if age := s.value(ctx, `max_over_time(tiergate_monitor_oldest_pending_age_seconds{topic!~"moving|busy"}[30s]) > 90`); len(strings.Fields(age)) != 3 {
		t.Errorf("ages above 90 s: %s; want those of the three harmless topics", age)
	}
	step(t, "a restart, and no fault for %v", silent)
	over := s.expect(noBrokers)
	must(t, cluster.Restart(ctx))
	pause(ctx, silent/2)
	over()
	pause(ctx, silent)

	step(t, "timestamps in the future, and a copy quota of a fifth of the writes")
	over = s.expect(kept, behind, stuck, filling, nearlyFull)
	endFuture := pour(t, cluster, "future", -50*time.Minute)
	until(t, "uploads of the future", func() bool {
		return s.value(ctx, `count(tiergate_monitor_latest_tiered_offset{topic="future"} > 300)`) == "1"
	})
	endFuture()
	quota := kadm.AlterConfig{Name: "remote.log.manager.copy.max.bytes.per.second", Value: new("200000")}
	_, err := cluster.Admin().AlterBrokerConfigs(ctx, []kadm.AlterConfig{quota})
	must(t, err)
	s.until(true, behind, stuck, filling, kept)
	quota.Op = kadm.DeleteConfig
	_, err = cluster.Admin().AlterBrokerConfigs(ctx, []kadm.AlterConfig{quota})
	must(t, err)
	must(t, cluster.AlterTopicConfigs(ctx, "future", map[string]string{"local.retention.bytes": "1"}))
	s.until(false, behind, stuck, filling, nearlyFull, kept)
	over()

	step(t, "the remote storage refuses one topic, and a topic is over the limit")
	over = s.expect(stuck, behind, overLimit)
	folders, err := filepath.Glob(filepath.Join(cluster.RemoteDir(), "*", "moving-*"))
	if len(folders) != 1 {
		t.Fatalf("remote folders of the topic: %q (%v)", folders, err)
	}
	aside := filepath.Join(cluster.RemoteDir(), "aside")
	must(t, os.Rename(folders[0], aside))
	must(t, os.WriteFile(folders[0], nil, 0o600))
	must(t, cluster.CreateTopic(ctx, "wide", 10, 1, maps.Clone(tiered)))
	s.until(true, stuck, overLimit)
	must(t, os.Remove(folders[0]))
	must(t, os.Rename(aside, folders[0]))
	_, err = cluster.Admin().DeleteTopic(ctx, "wide")
	must(t, err)
	s.until(false, stuck, behind, overLimit)
	over()

	step(t, "the metadata manager cannot start")
	defer s.expect(unknown, stuck, behind, filling, nearlyFull, noBrokers, "TiergateUploadsUnread")()
	stand.RestartUnaware(t, node, func() { s.until(true, unknown) })
	node.Kill()
	must(t, node.SetProperty(stand.MetadataServers, node.Address()))
	must(t, node.Start(ctx))
	until(t, "known uploads", func() bool { return s.value(ctx, `count(tiergate_monitor_records_pending{topic="moving"})`) == "1" })
	s.until(false, unknown, noBrokers)
}

// startMonitor starts tiergate as an exporter only, and returns its admin address.
func startMonitor(t *testing.T, node *kafka.Node) string {
	t.Helper()
	dir := t.TempDir()
	binary, err := gate.Binary(t.Context(), dir)
	must(t, err)
	ports, err := kafka.FreePorts(1)
	must(t, err)
	g, err := gate.Start(t.Context(), gate.Options{Binary: binary, Folder: dir, Admin: kafka.Loopback(ports[0]), Config: fmt.Sprintf(`
upstream: {bootstrap_servers: [%q], metadata_refresh: %v}
monitor: {interval: %[2]v, max_partitions: 8}
`, node.Address(), 30*time.Second/pace)})
	must(t, err)
	t.Cleanup(func() {
		if err := g.Stop(); err != nil || t.Failed() {
			t.Errorf("tiergate (%v):\n%s", err, g.LogTail())
		}
	})
	return kafka.Loopback(ports[0])
}

// flow produces two records a second to each topic, with timestamps of that age, until end is called.
func flow(t *testing.T, cluster *kafka.Cluster, ages map[string]time.Duration) (end func()) {
	t.Helper()
	return produce(t, cluster, time.Second/2, nil, ages)
}

// pour is flow with 1 MB a second.
func pour(t *testing.T, cluster *kafka.Cluster, topic string, age time.Duration) (end func()) {
	t.Helper()
	return produce(t, cluster, time.Second/100, make([]byte, 10_000), map[string]time.Duration{topic: age})
}

func produce(t *testing.T, cluster *kafka.Cluster, every time.Duration, value []byte, ages map[string]time.Duration) (end func()) {
	t.Helper()
	client, err := cluster.Client()
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer client.Close()
		for ; ctx.Err() == nil; pause(ctx, every) {
			for topic, age := range ages {
				client.Produce(ctx, &kgo.Record{Topic: topic, Value: value, Timestamp: time.Now().Add(-age)}, nil)
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// until waits until the alerts fire, or have ended.
func (s *server) until(want bool, alerts ...string) {
	s.t.Helper()
	for _, alert := range alerts {
		until(s.t, fmt.Sprintf("%s firing=%v", alert, want), func() bool {
			_, firing := s.firing(alert)
			return firing == want
		})
	}
}

func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	if await(t.Context(), holds); !holds() {
		t.Fatalf("not after %v: %s", patience, what)
	}
	step(t, "seen: %s", what)
}
