// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package scale

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var (
	older = flag.String("older", "", "older binaries that look at the same brokers, separated by spaces; their faults are only logged")
	timed = flag.Bool("timed", false, "also fail if a verdict takes longer than promised, which needs an idle machine")
)

const (
	// The cases of different nodes run side by side, since each leader has its own threads for copies. spare is stopped.
	largeNode, overloadedNode, busyNode, spareNode int32 = 1, 2, 3, 4

	usersListener, password = "USERS", "secret"
	// reader has all ACLs of the monitor. nonReader lacks READ on __remote_log_metadata.
	reader, nonReader = "reader", "other"
)

// TestMonitorAtScale judges the verdicts on whole leaders by the segment files of real brokers.
func TestMonitorAtScale(t *testing.T) {
	stand.Tier(t, stand.Release)
	s := newSite(t)
	t.Run("one metadata replica", s.testSingleReplica)
	if !stand.Includes(stand.Suite) {
		return
	}
	s.replicateMetadata(t)
	must(t, s.Node(spareNode).Stop(t.Context()))

	var lanes sync.WaitGroup
	lanes.Go(func() { t.Run("overload", s.testOverload) })
	lanes.Go(func() { t.Run("large batches", s.testLargeBatches) })
	lanes.Go(func() {
		t.Run("denials", s.testDenials)
		t.Run("budget", s.testBudget)
		t.Run("three replicas", s.testThreeReplicas)
	})
	lanes.Go(func() {
		t.Run("recovery", s.testRecovery)
		t.Run("busy leader", s.testBusyLeader)
	})
	lanes.Wait()
}

// site is a cluster with Kafka's default threads and intervals for copies, and the binaries that look at it.
type site struct {
	*kafka.Cluster
	copies *cluster.Copies
	// binaries begins with the one under test.
	binaries []string
	// dir has the users' files.
	dir string
}

func newSite(t *testing.T) *site {
	copies, err := cluster.NewCopies(t.Context(), kafka.Kafka41, t.TempDir())
	must(t, err)
	s := &site{copies: copies, dir: t.TempDir(), binaries: append([]string{stand.Binary()}, strings.Fields(*older)...)}

	users := []string{reader, nonReader}
	for _, binary := range s.binaries {
		users = append(users, s.limitedUser(binary))
	}
	const login = "org.apache.kafka.common.security.plain.PlainLoginModule required"
	accounts := login
	for _, user := range users {
		accounts += fmt.Sprintf(" user_%s=%q", user, password)
		text := fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=%s username=%q password=%q;\n", login, user, password)
		must(t, os.WriteFile(s.clientFile(user), text, 0o600))
	}
	must(t, os.WriteFile(s.passwordFile(), []byte(password), 0o600))

	properties := kafka.Undisturbed()
	maps.Copy(properties, copies.Properties())
	maps.Copy(properties, map[string]string{
		"remote.log.manager.task.interval.ms":                  "30000",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "50",
		"rlmm.config.remote.log.metadata.topic.min.isr":        "1",
		"log.retention.check.interval.ms":                      "300000",
		"broker.session.timeout.ms":                            "120000", // A thousand new partitions keep a broker busy.

		"authorizer.class.name":                      "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                                "User:ANONYMOUS",
		"sasl.enabled.mechanisms":                    "PLAIN",
		"listener.name.users.plain.sasl.jaas.config": accounts + ";",
	})
	listeners := []kafka.Listener{{Name: usersListener, Protocol: "SASL_PLAINTEXT"}}
	s.Cluster = stand.Brokers(t, kafka.Options{
		Version: kafka.Kafka41, TieredStorage: kafka.TieredStorageOn, HeapMiB: 1024, Properties: properties,
		JVM: append(stand.QuietJava(), "-Dorg.slf4j.simpleLogger.log.kafka.authorizer.logger=info"),
		Nodes: []kafka.NodeOptions{
			{NodeID: largeNode, Listeners: listeners},
			{NodeID: overloadedNode, Role: kafka.RoleBroker, Listeners: listeners},
			{NodeID: busyNode, Role: kafka.RoleBroker, Listeners: listeners},
			{NodeID: spareNode, Role: kafka.RoleBroker, Listeners: listeners},
		},
	})
	s.keepSparse(t)

	for _, user := range []string{reader, nonReader} {
		s.allow(t, user, kadm.NewACLs().Clusters().Operations(kadm.OpDescribe))
		s.allow(t, user, kadm.NewACLs().Topics("*").Operations(kadm.OpDescribe, kadm.OpDescribeConfigs))
		s.allow(t, user, kadm.NewACLs().TransactionalIDs("*").Operations(kadm.OpDescribe))
	}
	s.allow(t, reader, kadm.NewACLs().Topics(codec.RemoteLogMetadata).Operations(kadm.OpRead))
	return s
}

// limitedUser is a user for one binary alone, so that the brokers' logs tell whom they deny.
func (s *site) limitedUser(binary string) string {
	return fmt.Sprint("limited", slices.Index(s.binaries, binary))
}

func (s *site) address() string               { return s.Node(largeNode).ListenerAddress(usersListener) }
func (s *site) passwordFile() string          { return filepath.Join(s.dir, "password") }
func (s *site) clientFile(user string) string { return filepath.Join(s.dir, user+".properties") }

func (s *site) allow(t *testing.T, user string, acls *kadm.ACLBuilder) {
	created, err := s.Admin().CreateACLs(t.Context(), acls.Allow("User:"+user).AllowHosts().ResourcePatternType(kadm.ACLPatternLiteral))
	must(t, err)
	for _, acl := range created {
		must(t, acl.Err)
	}
}

// replicateMetadata gives __remote_log_metadata three replicas, as in production, and none on the spare node.
func (s *site) replicateMetadata(t *testing.T) {
	stand.Await(t, t.Context(), "three replicas of the metadata", func(ctx context.Context) error {
		topics, err := s.Admin().ListTopicsWithInternal(ctx, codec.RemoteLogMetadata)
		if err != nil {
			return err
		}
		metadata := topics[codec.RemoteLogMetadata]
		var moves kadm.AlterPartitionAssignmentsReq
		for p, now := range metadata.Partitions {
			want := []int32{p%3 + 1, (p+1)%3 + 1, (p+2)%3 + 1}
			if !slices.Equal(now.Replicas, want) || len(now.ISR) < len(want) {
				moves.Assign(codec.RemoteLogMetadata, p, want)
			}
		}
		if len(moves) == 0 {
			return metadata.Err
		}
		if _, err := s.Admin().AlterPartitionAssignments(ctx, moves); err != nil {
			return err
		}
		return fmt.Errorf("%d partitions are moving", len(moves[codec.RemoteLogMetadata]))
	})
}

// each lets all binaries do the same at the same time, and logs what they saw. Only the one under test can fail the test.
func (s *site) each(t *testing.T, what string, try func(binary string) (seen string, wrong error)) {
	var all sync.WaitGroup
	for i, binary := range s.binaries {
		all.Go(func() {
			seen, wrong := try(binary)
			switch {
			case wrong == nil:
				t.Logf("%s: %s is right: %s", what, binary, seen)
			case i > 0:
				t.Logf("%s: %s is wrong: %s\n%v", what, binary, seen, wrong)
			default:
				t.Errorf("%s: %s is wrong: %s\n%v", what, binary, seen, wrong)
			}
		})
	}
	all.Wait()
}

// repeat calls step at a fixed rate until the test ends, or until stop is called. It makes up for calls that are late.
func repeat(t *testing.T, interval time.Duration, step func(ctx context.Context, i int) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		began := time.Now()
		for i := 0; ctx.Err() == nil; i++ {
			if err := step(ctx, i); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
			waitUntil(ctx, began.Add(time.Duration(i+1)*interval))
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// waitUntil lets time pass, which is a part of the input.
func waitUntil(ctx context.Context, at time.Time) {
	select {
	case <-time.After(time.Until(at)):
	case <-ctx.Done():
	}
}
