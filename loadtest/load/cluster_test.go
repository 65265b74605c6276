// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/sim"
)

// lines collects what a run says, and calls f once a second of a turn.
type lines struct {
	f func()

	mu   sync.Mutex
	said []string
}

func (l *lines) Say(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.said = append(l.said, fmt.Sprintf(format, args...))
}

func (l *lines) Second(Second) { l.f() }

// However a run on an existing cluster ends, it deletes its topics, or names those that stay.
func TestTopicsOfAStoppedRun(t *testing.T) {
	s, err := Parse("s.yaml", []byte(`
name: stopped
topics: [{name: shared, records: 10, record_size: 100}]
targets: [{kind: direct}]
phases: [{name: p, duration: 1h, workloads: [{kind: produce, rate: 100, partitions: 1, in_flight: 100}]}]
`))
	if err != nil {
		t.Fatal(err)
	}
	// start runs the scenario until stop is called, and returns the topics that stay and what it said.
	start := func(t *testing.T, key kmsg.Key, control func(stop func(), req kmsg.Request) (kmsg.Response, error)) (topics []string, said string) {
		c, err := sim.New(sim.Options{Brokers: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		if control != nil {
			c.Kfake().ControlKey(key.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
				c.Kfake().KeepControl()
				resp, err := control(stop, req)
				return resp, err, true
			})
		}
		progress := &lines{f: stop}
		_, err = Run(ctx, Options{Scenario: s, Tool: "test", Progress: progress, Cluster: strings.Join(c.Addresses(), ","), WriteLimit: 1 << 30, Now: ctx})
		t.Log(err)
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Addresses()...))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		list, err := kadm.NewClient(client).ListTopics(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		progress.mu.Lock()
		defer progress.mu.Unlock()
		return list.Names(), strings.Join(progress.said, "\n")
	}
	t.Run("at once", func(t *testing.T) {
		if topics, _ := start(t, 0, nil); len(topics) > 0 {
			t.Errorf("topics that were not deleted: %v", topics)
		}
	})
	t.Run("before a topic has leaders", func(t *testing.T) {
		topics, _ := start(t, kmsg.ListOffsets, func(stop func(), _ kmsg.Request) (kmsg.Response, error) {
			stop()
			return nil, errors.New("no leader")
		})
		if len(topics) > 0 {
			t.Errorf("topics that were not deleted: %v", topics)
		}
	})
	t.Run("without the right to delete", func(t *testing.T) {
		topics, said := start(t, kmsg.DeleteTopics, func(_ func(), req kmsg.Request) (kmsg.Response, error) {
			resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
			for _, topic := range req.(*kmsg.DeleteTopicsRequest).Topics {
				refused := kmsg.NewDeleteTopicsResponseTopic()
				refused.Topic, refused.ErrorCode = topic.Topic, kerr.TopicAuthorizationFailed.Code
				resp.Topics = append(resp.Topics, refused)
			}
			return resp, nil
		})
		if len(topics) != 2 || !strings.Contains(said, "topic shared of cluster main was not deleted: TOPIC_AUTHORIZATION_FAILED") {
			t.Errorf("topics %v\n%s", topics, said)
		}
	})
}

// A workload without a topic of its own may have the name of a topic that the run has not created.
func TestLeadersOfOtherTopicsStay(t *testing.T) {
	u := &turn{target: &target{cluster: &cluster{topics: map[string]*sharedTopic{"shared": {}}}}}
	for topic, want := range map[string]string{"shared": "", "orders": "workload orders has no topic of its own there"} {
		if _, why := u.fault(&FaultAt{Kind: fault.KindLeaderMove, Topic: topic}); why != want {
			t.Errorf("leader-move of %s: %q, want %q", topic, why, want)
		}
	}
}
