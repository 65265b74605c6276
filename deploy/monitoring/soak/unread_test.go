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
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/rules"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor/overdue"
)

const (
	overdueUnknown = "TiergateOverdueUnknown"
	// healthyFor is how long no alert may fire for the healthy topics.
	healthyFor = 30 * time.Minute
	// A segment holds ten batches of one record.
	batchBytes, perSegment = 100_000, 10
)

// unreadLab is a cluster whose service client has every ACL of the monitor except READ on the monitored topics.
type unreadLab struct {
	stand.Lab
	t       *testing.T
	copies  *cluster.Copies
	writers sync.WaitGroup
	// running ends the writers.
	running context.Context
}

// The rules of alerts.yaml run at their real pace, and tiergate has its default interval. Three monitors watch their own topics
// of one cluster: healthy ones, one topic for each cause, and one whose outage is too short for an alert.
func TestAlertsWithoutRead(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := newUnreadLab(t)
	healthyGate, healthy := l.monitor("healthy-*", true)
	lateGate, late := l.monitor("late-*", true)
	deniedGate, denied := l.monitor("repaired", false)
	late.expect(behind, stuck)
	denied.expect(overdueUnknown)
	began := time.Now()
	l.writeHealthy()
	l.beginCauses()

	l.repairAfter(denied, 4*time.Minute)
	l.wantOutput(0, "OK", "check", healthyGate.ConfigPath())
	l.wantOutput(0, overdue.Unnoticed, "offsets", healthyGate.ConfigPath(), "--check", "--topic", "healthy-*")
	l.wantOutput(0, "Remote storage was not read because", "replicas", healthyGate.ConfigPath(), "--topic", "healthy-*", "--timeout", "2m")
	l.wantOutput(4, "Cause copies_fail", "offsets", lateGate.ConfigPath(), "--check", "--topic", "late-copies_fail")
	l.wantOutput(5, "Cause open_transaction", "offsets", lateGate.ConfigPath(), "--check", "--topic", "late-open_transaction")
	l.wantOutput(2, "monitor.without_read", "check", deniedGate.ConfigPath())
	l.wantOutput(5, "--without-read", "offsets", deniedGate.ConfigPath(), "--check", "--topic", "healthy-quiet")

	pause(l.Ctx, time.Until(began.Add(healthyFor)))
	firing := late.firingByTopic(behind)
	for _, cause := range overdue.Causes() {
		if alert := firing["late-"+string(cause)]; alert == nil || alert.Annotations.Get("cause") != string(cause) {
			t.Errorf("%s does not fire with the cause %s: %+v", behind, cause, alert)
		} else {
			step(t, "%s fires for %s since %v after the first write", behind, cause, alert.FiredAt.Sub(began).Round(time.Second))
		}
	}
	if len(denied.firingByTopic(overdueUnknown)) != 1 {
		t.Errorf("%s does not fire for a monitor that lacks READ without that choice", overdueUnknown)
	}
	for _, state := range overdue.States() {
		most := healthy.value(l.Ctx, fmt.Sprintf("max_over_time(tiergate_monitor_partition_states{state=%q}[25m])", state))
		step(t, "healthy partitions that were %s at a time: at most %s", state, most)
		if state == overdue.Overdue && most != "0" || state == overdue.Unverified && (most == "0" || most == "none") {
			t.Errorf("at most %s healthy partitions were %s", most, state)
		}
	}
}

// newUnreadLab stops node 2 before any monitor has seen it, so that only the topic with a replica there has a fault.
func newUnreadLab(t *testing.T) *unreadLab {
	l := &unreadLab{Lab: stand.NewLab(t), t: t}
	var err error
	l.copies, err = cluster.NewCopies(l.Ctx, kafka.Kafka41, t.TempDir())
	l.Must(err)
	properties := kafka.Undisturbed()
	maps.Copy(properties, l.copies.Properties())
	maps.Copy(properties, security.AuthorizerProperties())
	maps.Copy(properties, security.SASLProperties(clients, map[string]string{serviceUser: password}, 0))
	maps.Copy(properties, map[string]string{
		"remote.log.manager.task.interval.ms": "30000", "log.retention.check.interval.ms": "60000", "transaction.max.timeout.ms": "3600000",
		"rlmm.config.remote.log.metadata.topic.replication.factor": "2", "rlmm.config.remote.log.metadata.topic.min.isr": "1",
	})
	listeners := []kafka.Listener{{Name: clients, Protocol: "SASL_PLAINTEXT"}}
	l.LaunchBrokers(kafka.Options{
		Version: kafka.Kafka41, TieredStorage: kafka.TieredStorageOn, Properties: properties, JVM: stand.QuietJava(),
		Nodes: []kafka.NodeOptions{{NodeID: 1, Listeners: listeners}, {NodeID: 2, Role: kafka.RoleBroker, Listeners: listeners}},
	})
	l.InstallCommands(l.Jars(), t.TempDir())
	l.createTopics()
	l.AwaitFullISRs(l.Brokers())
	l.StopNode(2)
	l.Must(l.AwaitOutOfISR(l.Ctx, 2, "late-below_min_isr"))

	l.Must(security.Allow(l.Ctx, l.Cluster.Cluster, serviceUser, "*", kadm.OpDescribe, kadm.OpDescribeConfigs))
	l.Must(security.Allow(l.Ctx, l.Cluster.Cluster, serviceUser, codec.RemoteLogMetadata, kadm.OpRead))
	l.Must(security.AllowCluster(l.Ctx, l.Cluster.Cluster, serviceUser, kadm.OpDescribe))
	l.Must(os.WriteFile(filepath.Join(l.Commands, "password"), []byte(password), 0o600))
	l.running = t.Context()
	return l
}

func (l *unreadLab) createTopics() {
	var topics []cluster.Topic
	var names []string
	for name, more := range map[string]map[string]string{
		"healthy-busy": {"retention.bytes": "30000000"}, "healthy-backfill": nil, "healthy-quiet": nil, "healthy-transactions": nil,
		"healthy-timed":    {"segment.ms": "60000"},
		"late-copies_fail": nil, "late-copy_hangs": nil, "late-open_transaction": nil, "late-too_slow": nil,
		"late-below_min_isr": {"min.insync.replicas": "2"},
		"repaired":           nil,
	} {
		configs := map[string]string{
			"remote.storage.enable": "true", "retention.ms": "-1", "segment.bytes": "1048576", "local.retention.bytes": "3000000", "min.insync.replicas": "1",
		}
		maps.Copy(configs, more)
		replicas := []int32{1}
		if configs["min.insync.replicas"] == "2" {
			replicas = []int32{1, 2}
		}
		topics = append(topics, cluster.Topic{Name: name, Replicas: [][]int32{replicas}, Configs: configs})
		names = append(names, name)
	}
	client := l.Connect()
	l.Must(cluster.Create(l.Ctx, client, topics...))
	l.Must(kafka.AwaitLeaders(l.Ctx, client, names, 1))
	for _, name := range names { // With a pending record, READ is needed for any verdict.
		l.Must(client.ProduceSync(l.Ctx, stand.RandomRecord(name, 0, 100)).FirstErr())
	}
}

// monitor starts tiergate and its Prometheus, and waits for the first round.
func (l *unreadLab) monitor(topics string, withoutRead bool) (*stand.Gate, *server) {
	g := stand.Start(l.t, l.Ctx, fmt.Sprintf(
		"upstream: {bootstrap_servers: [%q], sasl: {mechanism: PLAIN, username: %s, password_file: %q}}\nmonitor: {topics: [%q], without_read: %t}\n",
		l.Node(1).ListenerAddress(clients), serviceUser, filepath.Join(l.Commands, "password"), topics, withoutRead))
	l.Await("a round", func(ctx context.Context) error {
		if n, err := g.Metric(ctx, "tiergate_monitor_partitions"); err != nil || n == 0 {
			return fmt.Errorf("%v partitions (%w)", n, err)
		}
		return nil
	})
	s := startServerAt(l.t, g.AdminAddress(), 1)
	s.expect(filling, nearlyFull) // The brokers share their disk with whatever else the machine runs.
	return g, s
}

// repeat runs a step at an interval, as often as count says, or until the test ends if that is 0.
func (l *unreadLab) repeat(count int, interval time.Duration, step func() error) {
	l.t.Cleanup(l.writers.Wait)
	l.writers.Go(func() {
		for i := 0; l.running.Err() == nil && (count == 0 || i < count); i++ {
			if err := step(); err != nil && l.running.Err() == nil {
				l.t.Error(err)
				return
			}
			pause(l.running, interval)
		}
	})
}

func (l *unreadLab) batch(producer *kgo.Client, topic string, age time.Duration) func() error {
	return func() error {
		record := stand.RandomRecord(topic, 0, batchBytes)
		record.Timestamp = time.Now().Add(-age)
		return producer.ProduceSync(l.running, record).FirstErr()
	}
}

func (l *unreadLab) writeHealthy() {
	producer := l.Connect()
	l.repeat(0, time.Second, l.batch(producer, "healthy-busy", 0))
	l.repeat(0, 10*time.Second, l.batch(producer, "healthy-backfill", 30*24*time.Hour))
	l.repeat(0, 25*time.Second, l.batch(producer, "healthy-timed", 0))

	job := l.Connect(kgo.TransactionalID("job"), kgo.TransactionTimeout(time.Hour))
	l.repeat(0, 20*time.Second, func() error {
		if err := job.EndTransaction(l.running, kgo.TryCommit); err != nil {
			return err
		}
		if err := job.BeginTransaction(); err != nil {
			return err
		}
		return l.batch(job, "healthy-transactions", 0)()
	})
}

// beginCauses gives each topic a backlog of little more than a segment, except the one whose backlog must grow.
func (l *unreadLab) beginCauses() {
	for topic, fault := range map[string]cluster.CopyFault{
		"late-copies_fail": {Fails: true}, "late-copy_hangs": cluster.Hang(), "late-too_slow": {Delay: 45 * time.Second}, "repaired": {Fails: true},
	} {
		l.Must(l.copies.Set(topic, 0, fault))
	}
	abandoned := l.Connect(kgo.TransactionalID("abandoned"), kgo.TransactionTimeout(time.Hour))
	l.Must(abandoned.BeginTransaction())
	l.Must(abandoned.ProduceSync(l.Ctx, stand.RandomRecord("late-open_transaction", 0, 100)).FirstErr())

	producer := l.Connect(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	for _, topic := range []string{"late-copies_fail", "late-copy_hangs", "late-open_transaction", "late-below_min_isr", "repaired"} {
		l.repeat(perSegment+2, time.Second, l.batch(producer, topic, 0))
	}
	l.repeat(0, 1500*time.Millisecond, l.batch(producer, "late-too_slow", 0))
}

// repairAfter lets the copies of the topic "repaired" work once it has been overdue by a time.
func (l *unreadLab) repairAfter(s *server, by time.Duration) {
	until(l.t, "an overdue topic", func() bool {
		return s.value(l.Ctx, fmt.Sprintf("count(tiergate_monitor_topic_upload_overdue_seconds >= %.0f)", by.Seconds())) == "1"
	})
	l.Must(l.copies.Set("repaired", 0, cluster.CopyFault{}))
}

func (l *unreadLab) wantOutput(code int, text string, args ...string) {
	got := l.Try("tiergate " + stand.ShellLine(args...))
	if got.ExitCode != code || !strings.Contains(got.Stdout+got.Stderr, text) {
		l.t.Errorf("%q: exit code %d, want %d and %q", args, got.ExitCode, code, text)
	}
}

func (s *server) firingByTopic(name string) map[string]*rules.Alert {
	firing := map[string]*rules.Alert{}
	rule := s.alerts[slices.IndexFunc(s.alerts, func(r *rules.AlertingRule) bool { return r.Name() == name })]
	for _, a := range rule.ActiveAlerts() {
		if a.State == rules.StateFiring {
			firing[a.Labels.Get("topic")] = a
		}
	}
	return firing
}
