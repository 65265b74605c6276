// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
)

func TestLeftoversAreNamedAndStay(t *testing.T) {
	w := startWatched(t, 10<<30)
	// The team's own topics have the prefix too, and can end with a UUID or a time.
	own := []string{"team.orders-eu-1", "team.replies-550e8400-e29b-41d4-a716-44665544a000", "team.orders-copy-202601041200", "team.orders-copy-20260104120000"}
	for _, name := range append(own, "team.a", "team.w-direct-9f3c52ab77e10001", "load-w-direct-9f3c52ab77e10001") {
		if err := w.AddTopics(sim.Topic{Name: name, Partitions: []*tierlog.Log{tierlog.New(0)}}); err != nil {
			t.Fatal(err)
		}
	}
	w.Kfake().ControlKey(kmsg.DeleteTopics.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		t.Errorf("the run deletes %+v", req)
		return nil, nil, false
	})
	r, err := w.run(t, Options{Prefix: "team."}, "topics: [{name: a}, {name: b}]\nphases: [{name: p, workloads: [{kind: produce}]}]")
	command := "kafka-topics.sh --bootstrap-server " + w.Addresses()[0] + " --delete --topic "
	if err == nil || !strings.Contains(err.Error(), "TOPIC_ALREADY_EXISTS") || !strings.Contains(err.Error(), command+`'team\.a'`) {
		t.Errorf("error %v, want one with the remedy", err)
	}
	if notes := strings.Join(r.Notes, "\n"); !strings.HasSuffix(notes, command+`'team\.w-direct-9f3c52ab77e10001'`) {
		t.Errorf("the notes lack the remedy:\n%s", notes)
	}
}

func TestNoCommandDeletesATopicWithoutThePrefix(t *testing.T) {
	w := startWatched(t, 10<<30)
	for _, name := range []string{"history", "load-a"} {
		if err := w.AddTopics(sim.Topic{Name: name, Partitions: []*tierlog.Log{tierlog.New(0)}}); err != nil {
			t.Fatal(err)
		}
	}
	for topics, end := range map[string]string{
		"{name: history}":                 "; choose other names with --prefix",
		"{name: history}, {name: load-a}": " --delete --topic 'load-a'",
	} {
		_, err := w.run(t, Options{}, "topics: ["+topics+"]\nphases: [{name: p, workloads: [{kind: produce}]}]")
		if err == nil || !strings.Contains(err.Error(), "cannot create history") || !strings.HasSuffix(err.Error(), end) {
			t.Errorf("%s: error %v, want one that ends with %q", topics, err, end)
		}
	}
}
