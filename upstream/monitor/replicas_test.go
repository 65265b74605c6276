// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/sim"
	"tiergate/upstream/survey"
)

func TestDamagedReplica(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Options{Topics: sim.SampleTopics()}, Options{Topics: []string{"orders"}})
	b.rounds(1)
	b.wantSeries(map[string]float64{"replicas unknown": 9, "replicas intact": 0})
	damaged := b.model("orders", 0)
	damaged.LoseEpochs()
	node := (b.cluster.Leader("orders", 0) + 1) % 3
	if err := b.cluster.SetReplica("orders", 0, node, damaged); err != nil {
		t.Fatal(err)
	}
	b.surveyReplicas(t.Context())
	b.wantSeries(map[string]float64{"replicas damaged": 1, "replicas intact": 8, "replicas unknown": 0})

	down := []*survey.Partition{{Topic: "orders", Replicas: []*survey.Replica{{Node: node, State: survey.Unknown}}}}
	if got := b.surveyor.countReplicas(down)["orders"].harmful; len(got) != 1 {
		t.Errorf("while its broker is down: %v, want the damaged replica", got)
	}
	if log := b.log.String(); strings.Count(log, "replicas are damaged") != 1 || !strings.Contains(log, "orders-0 on node") {
		t.Errorf("log:\n%s", log)
	}

	if err := b.cluster.SetReplica("orders", 0, node, nil); err != nil {
		t.Fatal(err)
	}
	b.clock = b.clock.Add(surveyEvery)
	b.surveyReplicas(t.Context())
	b.wantSeries(map[string]float64{"replicas damaged": 0, "replicas intact": 9})
}

func TestOfflineReplica(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Options{}, Options{})
	offline := []*survey.Partition{{Topic: "orders", Replicas: []*survey.Replica{{Node: 2, State: survey.Unknown, Reason: survey.Offline}}}}
	for range 2 {
		b.surveyor.replicas = b.surveyor.countReplicas(offline)
		b.publish()
	}
	if log := b.log.String(); b.Last().OfflineReplicas() != 1 || strings.Count(log, "replicas are offline") != 1 {
		t.Errorf("%d offline replicas, want 1; log:\n%s", b.Last().OfflineReplicas(), log)
	}
}

func TestHiddenTopics(t *testing.T) {
	t.Parallel()
	b := newBed(t, sim.Options{Topics: sim.SampleTopics()}, Options{ExcludeTopics: []string{"payments"}})
	b.rounds(1)
	b.wantSeries(map[string]float64{"topics_hidden": absent})
	b.findHidden(t.Context())
	b.wantSeries(map[string]float64{"topics_hidden": 0})

	for _, topic := range []string{"orders", "payments", "sessions"} {
		b.cluster.Kfake().Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: topic, Err: kerr.TopicAuthorizationFailed, Count: -1})
	}
	for range 2 {
		b.clock = b.clock.Add(HiddenEvery)
		_ = b.round(t.Context()) // the hidden topics fail
		b.findHidden(t.Context())
	}
	b.wantSeries(map[string]float64{"topics_hidden": 1}) // sessions has no remote storage
	if log := b.log.String(); strings.Count(log, "topics are not monitored") != 1 || !strings.Contains(log, "first=orders") {
		t.Errorf("log:\n%s", log)
	}
}

func TestSurveysCoverAllTopics(t *testing.T) {
	s := &surveyor{replicas: map[string]topicReplicas{"b": {harmful: map[replicaID]survey.State{{}: survey.Damaged}}}}
	sizes := map[string]int{"a": partitionsPerSurvey - 1, "b": 1, "c": 2 * partitionsPerSurvey, "d": 1}
	for _, want := range [][]string{{"a", "b"}, {"c", "b"}, {"d", "a", "b"}, {"b", "c"}} {
		if got := s.nextTopics(sizes); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
